#!/bin/bash
# steps.sh STEP: runs one function of this file inside a fresh system, whose /src has the source.
set -euxo pipefail
cd /src
export WERROR=-Werror DEBIAN_FRONTEND=noninteractive

fails() { ! "$@"; }
unmount() { umount /conf && flock -w 20 /data/lock true; }
installed() {
	dpkg-query -Wf '${Installed-Size}\n' | awk '{ k += $1 } END { print NR, int(k / 1024) }'
}

# Runs `make TARGET`, and reports what that has installed.
make_and_report() {
	local packages mib
	read -r packages mib < <(installed)
	make "$1" | tee /log
	installed | awk -v target="$1" -v p="$packages" -v m="$mib" \
		'{ print "note: make", target, "installed", $1 - p, "packages,", $2 - m, "MiB" }'
	sed -n 's/^installing:/note: it asked for/p' /log
}

demo() {
	make_and_report demo
	[ -z "$(find /usr/local -type f)" ]
	echo "note: libfuse $(pkg-config --modversion fuse3), gcc $(gcc -dumpfullversion)"
}

# A newcomer's `make check` must pass without installing an editor, a shell or a server.
check() {
	local name
	MUST_MOUNT=1 make_and_report check
	echo "note: $(tail -n 1 /log)"
	for name in vim emacs nano zsh fish dbench rsyslogd etcd; do fails command -v $name; done
	[ "$(echo build-*)" = build-quick ]
}

fstab() {
	make -j"$(nproc)" install
	mkdir /conf
	echo "/data /conf tallyfs defaults 0 0" >/etc/fstab
	mount /conf
	echo one >/conf/f
	mount -o remount,ro /conf
	fails touch /conf/g
	mount -o remount,rw /conf
	echo two >/conf/f
	[ "$(cat /conf/f@-1 /conf/f)" = $'one\ntwo' ]
	unmount
	: >/etc/fstab
}

# These tests depend on how libfuse mounts, what it tells the kernel, or what mount(8) passes.
libfuse_tests() {
	local name programs=(build/tests/unit/fs/test_workers)
	for name in mounting lifecycle keep_mount cache slow_pages atomic_saves posix_modes locks \
		etcd_server http; do
		name=$(echo tests/cluster/*/test_$name.c)
		programs+=("build/${name%.c}")
	done
	make deps
	make -j"$(nproc)" "${programs[@]}"
	TEST_SCALE=4 tests/scripts/run.sh "${programs[@]}"
}

# The two builds differ in their directory, their time and their umask.
package() {
	make deb
	(umask 077 && make deb BUILD=build-again)
	cmp build/tallyfs_*.deb build-again/tallyfs_*.deb
	apt-get install -y --no-install-recommends ./build/tallyfs_*.deb
	/usr/bin/tallyfs --version
	# What the package's build leaves behind must not disturb a later make.
	make help
}

cross_build() {
	local libraries
	libraries=$(grep -oE 'lib[a-z0-9.+-]+-dev' cmd/packaging/debian/control |
		grep -v http-parser | sed 's/$/:arm64/')
	dpkg --add-architecture arm64
	apt-get update -qq
	# shellcheck disable=SC2086
	apt-get install -y -qq --no-install-recommends gcc-aarch64-linux-gnu libc6-dev:arm64 \
		pkgconf:arm64 protobuf-c-compiler qemu-user $libraries
	make -j"$(nproc)" CC=aarch64-linux-gnu-gcc AR=aarch64-linux-gnu-ar \
		PKG_CONFIG=aarch64-linux-gnu-pkg-config
}

emulate() {
	mkdir /conf
	qemu-aarch64 build/tallyfs /data /conf
	cp -a /etc /usr/share/doc build/tallyfs /conf
	unmount
	qemu-aarch64 build/tallyfs /data /conf
	diff -r --no-dereference /etc /conf/etc
	cmp build/tallyfs /conf/tallyfs
	qemu-aarch64 build/tallyctl --endpoints /data snapshot save /snapshot
	unmount
}

"$1"
