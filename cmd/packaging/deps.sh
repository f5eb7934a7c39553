#!/bin/sh
# deps.sh [--check] [TASK]: installs the Debian packages that TASK needs and this system lacks.
#
# TASK is build, demo, unit, check, tests (the default), lint, tidy, fuzz, stress, disks, etcd,
# deb, static, dist, check_dist, examples, systems, kernels, model, site or peers. With --check, or
# without apt, the script installs nothing. It then names what is missing in one line, and fails. It
# prints nothing if all is there.
set -eu
PATH=$PATH:/usr/sbin:/sbin
CC=${CC:-gcc} PKG_CONFIG=${PKG_CONFIG:-pkg-config}
top=$(cd "$(dirname "$0")/../.." && pwd)
check=false libraries= headers= programs= packages= servers=
[ "${1:-}" != --check ] || { check=true; shift; }

refuse() { echo "$*" >&2; exit 1; }
has() { command -v "$1" >/dev/null 2>&1; }
# Each of these functions takes the name of what is needed, and then its Debian package.
lacks() { programs="$programs $1" packages="$packages $2"; }
program() { has "$1" || lacks "$1" "${2:-$1}"; }
module() { [ -d "/usr/lib/python3/dist-packages/$1" ] || lacks "$2" "$2"; }
library() {
	$PKG_CONFIG --exists "$1" 2>/dev/null || libraries="$libraries $1" packages="$packages $2"
}
header() {
	echo "#include <$1>" | $CC ${CPPFLAGS:-} -E - >/dev/null 2>&1 ||
		headers="$headers $1" packages="$packages $2"
}
# Installing the package of a server would start that server. So it is unpacked into build-FOLDER.
# The arguments are the program, the folder, and the packages that have the program in some release.
server() {
	if ! has apt-get; then program "$1"
	elif [ ! -x "$top/build-$2/usr/bin/$1" ] && [ ! -x "$top/build-$2/usr/sbin/$1" ]; then
		servers="$servers $1:$2:$3:${4:-}"
	fi
}

refuse_unfit_system() {
	! $CC ${CFLAGS:-} -E -dM - </dev/null 2>/dev/null | grep -q '__SIZEOF_POINTER__ 4' ||
		refuse "tallyfs needs a 64-bit target such as amd64 or arm64, because it maps its" \
			"whole store into memory; $CC builds for 32 bits"
	! $PKG_CONFIG --exists fuse3 2>/dev/null || $PKG_CONFIG --atleast-version=3.14 fuse3 ||
		refuse "tallyfs needs libfuse 3.14 or later, as in Debian 12;" \
			"this system has $($PKG_CONFIG --modversion fuse3)"
	! $PKG_CONFIG --exact-version=1.2.1 nanomsg 2>/dev/null ||
		refuse "tallyfs cannot use nanomsg 1.2.1, which has a bug that aborts the daemon" \
			"in ordinary use; install 1.2.2 or later, or 1.1.5"
	! $PKG_CONFIG --atleast-version=1 lmdb 2>/dev/null ||
		refuse "tallyfs needs LMDB 0.9, because later versions cannot read its files;" \
			"this system has $($PKG_CONFIG --modversion lmdb), so use the static" \
			"programs (docs/install.md)"
}

# Debian has llhttp from version 13 on. Other systems may use its predecessor instead.
need_http_parser() {
	if grep -qsx ID=debian /etc/os-release && ! grep -q bookworm /etc/os-release; then
		library libllhttp libllhttp-dev
	elif ! $PKG_CONFIG --exists libllhttp 2>/dev/null; then
		header http_parser.h libhttp-parser-dev
	fi
}

need_build() {
	refuse_unfit_system
	case $CC in
	gcc | clang) program "$CC" ;;
	*) has "${CC%% *}" || refuse "the compiler ${CC%% *} is missing: install it, or set CC" ;;
	esac
	program "${AR:-ar}" binutils
	program "${PKG_CONFIG%% *}" pkgconf
	program protoc-c protobuf-c-compiler
	header stdio.h libc6-dev
	need_http_parser
	library fuse3 libfuse3-dev
	library lmdb liblmdb-dev
	library libisal libisal-dev
	library nanomsg libnanomsg-dev
	library libsodium libsodium-dev
	library libzstd libzstd-dev
	library mount libmount-dev
	library jansson libjansson-dev
	library smartcols libsmartcols-dev
	library libnghttp2 libnghttp2-dev
	library libprotobuf-c libprotobuf-c-dev
	library gnutls libgnutls28-dev
	library libcrypt libcrypt-dev
}

need_demo() {
	need_build
	program fusermount3 fuse3
	program mount
	program flock util-linux
	program etcdctl etcd-client
}

need_unit() {
	need_build
	library cmocka libcmocka-dev
}

# The tools that the cluster tests of tests/quick.list use. A newcomer's `make check` installs them,
# so this list must not gain an editor, a shell or a server.
need_small_tools() {
	need_demo
	library cmocka libcmocka-dev
	for name in curl openssl python3; do program $name; done
	program ip iproute2
	program nft nftables
	program mkfs.ext4 e2fsprogs
	program inotifywait inotify-tools
	program setfacl acl
	program getfattr attr
	program script bsdutils
}

need_tests() {
	need_small_tools
	for name in dbench git logrotate make nano patch rsync sqlite3 strace stress-ng vim zsh \
		fish; do
		program $name
	done
	program node nodejs
	program pgrep procps
	program man man-db
	program emacs emacs-nox
	program useradd passwd
	program ssh-keygen openssh-client
	program dotlockfile liblockfile-bin
	program lockfile-create lockfile-progs
	program cdb tinycdb
	program tdbtool tdb-tools
	# The tests that use these servers need root.
	[ "$(id -u)" = 0 ] || return 0
	server rsyslogd rsyslog rsyslog
	library libestr libestr-dev # rsyslogd needs these two.
	library libfastjson libfastjson-dev
	server promtool prometheus promtool prometheus
	server etcd etcd etcd-server
}

# In tests/quick.list, only tests that mount use other programs.
need_check() {
	if has mount && ! "$top/tests/scripts/can-mount.sh" >/dev/null; then need_unit
	else need_small_tools
	fi
}

need_lint() { for name in clang-format shellcheck pyflakes3; do program $name; done; }

need_tidy() {
	need_unit
	program "${CLANG_TIDY:-clang-tidy}"
}

need_model() {
	program spin
	program gcc
	header stdio.h libc6-dev
}

need_site() {
	program mkdocs
	program groff groff-base
}

need_peers() {
	need_tests
	program gnuplot gnuplot-nox
}

need_stress() {
	need_tests
	program fio
	program fuser psmisc
}

need_disks() {
	need_tests
	program mkfs.btrfs btrfs-progs
	program mkfs.xfs xfsprogs
}

need_etcd() {
	need_tests
	module patroni patroni
	module etcd python3-etcd
	module etcd3 python3-etcd3
	module etcd3gw python3-etcd3gw
	ls /usr/lib/postgresql/*/bin/postgres >/dev/null 2>&1 || lacks postgres postgresql
}

# Installing containerd would start it, and Debian has no kubelet. So their test skips without them.
need_examples() {
	need_demo
	need_systems
	for name in podman runc iptables docker-compose git; do program $name; done
	program ansible-playbook ansible-core
	program pgrep procps
	for name in netavark aardvark-dns; do
		[ -x /usr/lib/podman/$name ] || lacks $name $name
	done
	[ -d /usr/share/doc/busybox-static ] || lacks busybox busybox-static
}

need_fuzz() {
	need_tests
	program clang
	runtime=$(clang --print-file-name="libclang_rt.fuzzer-$(uname -m).a" 2>/dev/null || true)
	[ -e "$runtime" ] || lacks libFuzzer libclang-rt-dev
}

need_deb() {
	need_build
	program dh debhelper
	program lintian
	[ -e /usr/share/build-essential ] || lacks build-essential build-essential
}

# ARCH and GNU_ARCH name the target. Debian's cross compilers have a hyphen in x86-64.
need_static() {
	need_build
	program cmake
	program dpkg-source dpkg-dev
	program xz xz-utils
	program autoreconf autoconf
	program automake
	program autopoint
	program libtoolize libtool
	[ "$ARCH" != amd64 ] || program nasm
	[ "$ARCH" != "$(dpkg --print-architecture)" ] || return 0
	program "$GNU_ARCH-gcc" "gcc-$(echo "$GNU_ARCH" | tr _ -)"
	[ -e "/usr/$GNU_ARCH/include/stdio.h" ] || lacks libc "libc6-dev-$ARCH-cross"
}

need_dist() {
	program jq
	program rpmbuild rpm
}

need_check_dist() {
	need_systems
	program podman
	program pgrep procps
	[ -e /usr/share/doc/busybox-static ] || lacks busybox busybox-static
	program strace
	program curl
	program qemu-aarch64 qemu-user
}

need_systems() {
	program mmdebstrap
	program openssl
	program ip iproute2
	program python3
}

need_kernels() {
	need_tests
	need_systems
	program qemu-system-x86_64 qemu-system-x86
	program depmod kmod
	program xz xz-utils
	[ -e /usr/share/doc/busybox-static ] || lacks busybox busybox-static
}

# Runs a command. If it fails, fetches the lists of packages, and runs it again.
with_lists() {
	"$@" >/dev/null 2>&1 && return
	$root apt-get update -qq
	"$@"
}

install_packages() {
	# Without this setting, installing PostgreSQL would create a database and start its server.
	# Patroni's service does not start, because it has no configuration.
	case $packages in *postgresql*)
		setting=/etc/postgresql-common/createcluster.d/tallyfs-tests.conf
		trap '$root rm -f $setting' EXIT
		echo 'create_main_cluster = false' | $root install -D -m 644 /dev/stdin $setting
	esac
	echo "installing:$packages"
	with_lists $root apt-get install -y -qq --no-install-recommends $packages
}

download() { apt-get download -qq -o APT::Sandbox::User=root "$1"; }
download_either() { download "$1" 2>/dev/null || download "${2:-$1}"; }

# unpack PROGRAM FOLDER PACKAGE [PACKAGE]
unpack() (
	echo "unpacking: $1, into build-$2/"
	mkdir -p "$top/build-$2"
	cd "$top/build-$2"
	with_lists download_either "$3" "${4:-}"
	dpkg-deb --extract ./*.deb .
	rm ./*.deb
)

"need_${1:-tests}"
[ -n "$packages$servers" ] || exit 0
if ! has apt-get; then
	names=${libraries:+"; libraries, by their pkg-config names:$libraries"}
	names=$names${headers:+"; headers:$headers"}${programs:+"; programs:$programs"}
	refuse "install what is missing$names"
fi
! $check || refuse "install these Debian packages first: apt-get install$packages"

root=
[ "$(id -u)" = 0 ] || root=sudo
[ -z "$root" ] || has sudo || refuse "run this as root first: apt-get install$packages"
export DEBIAN_FRONTEND=noninteractive
[ -z "$packages" ] || install_packages
for entry in $servers; do
	# shellcheck disable=SC2046
	unpack $(echo "$entry" | tr : ' ')
done
