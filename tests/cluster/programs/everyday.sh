# shellcheck shell=sh
# The shell functions of test_everyday.c.
# They start in $HERE. $THERE is the same directory on another node, and $BESIDE a local one.

# Binds c to $BESIDE/t, and then replaces it through the directory $1.
bind_mount_keeps_file_replaced_in() {
	echo old >c
	touch $BESIDE/t
	expect_output "$(printf 'old\nnew\nold')" unshare -m sh -ec '
		mount --bind c $BESIDE/t
		cat $BESIDE/t
		until grep -q old $0/c; do sleep 0.01; done
		sed -i s/old/new/ $0/c
		until grep new c; do sleep 0.01; done
		cat $BESIDE/t' $1
}

bind_mount_shows_writes_in_place() {
	expect_output "$(printf 'here\nthere')" unshare -m sh -ec '
		mount --bind c $BESIDE/t
		echo here >c
		cat $BESIDE/t
		echo there >$THERE/c
		until grep there $BESIDE/t; do sleep 0.01; done'
}

make_etc_with_only_root() {
	mkdir etc
	echo 'root:x:0:0:root:/root:/bin/sh' >etc/passwd
	echo 'root:*:1::::::' >etc/shadow
	echo 'root:x:0:' >etc/group
	echo 'root:*::' >etc/gshadow
}

make_known_hosts() {
	ssh-keygen -q -t ed25519 -N '' -f $BESIDE/key
	for host; do
		echo $host $(cut -d' ' -f1,2 $BESIDE/key.pub)
	done >known_hosts
}

# Builds version $1 of the package "thing", with a conffile and a data file.
build_package() {
	p=$BESIDE/$1
	mkdir -p $p/DEBIAN $p/etc $p/usr/share/thing
	cat >$p/DEBIAN/control <<-END
		Package: thing
		Version: $1
		Architecture: all
		Maintainer: me <me@here>
		Description: a thing
	END
	echo /etc/thing.conf >$p/DEBIAN/conffiles
	echo setting $1 >$p/etc/thing.conf
	echo data $1 >$p/usr/share/thing/data
	dpkg-deb -b $p $BESIDE/thing$1.deb >/dev/null
}

make_empty_dpkg_root() {
	mkdir -p root/var/log root/var/lib/dpkg/info root/var/lib/dpkg/updates
	: >root/var/lib/dpkg/status
}
