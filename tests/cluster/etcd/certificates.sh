# Makes certificates in the working directory, with the lines that docs/etcd.md shows.
sed -n '/^    NAMES=/,/^$/p' "$(dirname "$0")/../../../docs/etcd.md" | sh -e 2>openssl.out ||
	{ cat openssl.out; exit 1; }
