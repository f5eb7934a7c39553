#!/bin/sh
# deps.sh: installs the missing Debian packages that the build and the tests need.
# deps.sh lint|fuzz|stress|peers|etcd|deb|check-deb: installs the missing packages for that task.
# deps.sh build: installs nothing. If the programs or the unit tests need a missing package, the
# script names it and fails.
# The script prints nothing if no package is missing.
set -eu

missing=
need_command() { command -v "$1" >/dev/null 2>&1 || missing="$missing $2"; }
need_library() { pkg-config --exists "$1" 2>/dev/null || missing="$missing $2"; }
need_module() { [ -d "/usr/lib/python3/dist-packages/$1" ] || missing="$missing $2"; }
need_to_build() {
	compiler=${CC:-gcc}
	need_command "${compiler%% *}" "${compiler%% *}"
	need_command ar binutils
	[ -e /usr/include/stdio.h ] || missing="$missing libc6-dev"
	need_command pkg-config pkg-config
	need_library fuse3 libfuse3-dev
	need_library lmdb liblmdb-dev
	need_library libisal libisal-dev
	need_library nanomsg libnanomsg-dev
	need_library libsodium libsodium-dev
	need_library libmicrohttpd libmicrohttpd-dev
	need_library mount libmount-dev
	need_library jansson libjansson-dev
	need_library smartcols libsmartcols-dev
	need_library libnghttp2 libnghttp2-dev
	need_library libprotobuf-c libprotobuf-c-dev
	need_command protoc-c protobuf-c-compiler
	need_library gnutls libgnutls28-dev
	[ -e /usr/include/http_parser.h ] || missing="$missing libhttp-parser-dev"
	need_library cmocka libcmocka-dev
}

if [ "${1:-}" = lint ]; then
	need_command clang-format clang-format
elif [ "${1:-}" = stress ]; then
	need_command fio fio
	need_command fuser psmisc
elif [ "${1:-}" = peers ]; then
	"$0"
elif [ "${1:-}" = etcd ]; then
	"$0"
	need_module patroni patroni
	need_module etcd python3-etcd
	need_module etcd3 python3-etcd3
	need_module etcd3gw python3-etcd3gw
	[ -x /usr/lib/postgresql/15/bin/postgres ] || missing="$missing postgresql-15"
elif [ "${1:-}" = fuzz ]; then
	"$0"
	need_command clang clang
	runtime=$(clang --print-file-name=libclang_rt.fuzzer-$(uname -m).a 2>/dev/null || true)
	[ -e "$runtime" ] || missing="$missing libclang-rt-14-dev"
elif [ "${1:-}" = deb ]; then
	need_to_build
	need_command dh debhelper
	need_command lintian lintian
	[ -e /usr/share/build-essential ] || missing="$missing build-essential"
elif [ "${1:-}" = check-deb ]; then
	"$0"
	need_command debootstrap debootstrap
elif [ "${1:-}" = build ]; then
	need_to_build
	[ -z "$missing" ] ||
		{ echo "install these Debian packages first: apt-get install$missing"; exit 1; }
else
	need_to_build
	need_command fusermount3 fuse3
	need_command ip iproute2
	need_command nft nftables
	need_command mkfs.ext4 e2fsprogs
	need_command mount mount
	need_command stress-ng stress-ng
	need_command dbench dbench
	need_command curl curl
	need_command etcdctl etcd-client
	need_command openssl openssl
	need_command pgrep procps
	need_command git git
	need_command inotifywait inotify-tools
	need_command python3 python3
	need_command vim vim
	need_command man man-db
	need_command zsh zsh
	need_command emacs emacs-nox
	need_command nano nano
	need_command rsync rsync
	need_command setfacl acl
	need_command getfattr attr
	need_command logrotate logrotate
	need_command sqlite3 sqlite3
	need_command make make
	need_command flock util-linux
	need_command useradd passwd
	need_command ssh-keygen openssh-client
	need_command dotlockfile liblockfile-bin
	need_command lockfile-create lockfile-progs
	need_command cdb tinycdb
	need_command tdbtool tdb-tools
fi

etcd=$(cd "$(dirname "$0")/../.." && pwd)/build-etcd
root=
[ "$(id -u)" = 0 ] || root=sudo
export DEBIAN_FRONTEND=noninteractive
# Runs a command. If it fails, fetches the lists of packages, and runs it again.
with_lists() {
	"$@" >/dev/null 2>&1 && return
	$root apt-get update -qq
	"$@"
}

# Without this setting, installing PostgreSQL would create a database and start its server.
# Patroni's service does not start, because it has no configuration.
case $missing in *postgresql*)
	setting=/etc/postgresql-common/createcluster.d/tallyfs-tests.conf
	trap '$root rm -f $setting' EXIT
	echo 'create_main_cluster = false' | $root install -D -m 644 /dev/stdin $setting
esac

if [ -n "$missing" ]; then
	echo "installing:$missing"
	with_lists $root apt-get install -y -qq --no-install-recommends $missing
fi

# Debian has promtool in the package of the Prometheus server, which would start when it is
# installed. So the script unpacks only this one file.
if [ -z "${1:-}" ] && ! command -v promtool >/dev/null 2>&1; then
	echo "installing: /usr/local/bin/promtool, out of the package prometheus"
	scratch=$(mktemp -d)
	trap 'rm -rf "$scratch"' EXIT
	cd "$scratch"
	with_lists apt-get download -qq prometheus
	dpkg-deb --fsys-tarfile prometheus_*.deb | tar -x ./usr/bin/promtool
	$root install -D usr/bin/promtool /usr/local/bin/promtool
fi

# Installing etcd-server would start a server too. The tests compare tallyfs with this unpacked
# copy.
if [ -z "${1:-}" ] && [ ! -x "$etcd/usr/bin/etcd" ]; then
	echo "unpacking: etcd-server, into build-etcd/"
	mkdir -p "$etcd"
	cd "$etcd"
	with_lists apt-get download -qq -o APT::Sandbox::User=root etcd-server
	dpkg -x etcd-server_*.deb .
fi
