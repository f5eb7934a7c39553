# shellcheck shell=sh
# Makes certificates in the working directory, with the lines that docs/etcd.md shows.
sed -n '/^    NAMES=/,/^$/p' "$(dirname "$0")/../../../docs/etcd.md" | sh -e 2>openssl.out ||
	{ cat openssl.out; exit 1; }
# Python checks as strictly as this from version 3.13 on.
openssl verify -x509_strict -CAfile ca.crt server.crt client.crt >/dev/null || exit 1
