# shellcheck shell=bash
# roots.sh OLD NEW: a root with busybox alone, and the Debian systems OLD and NEW, install the
# archive. They form a cluster by the README's commands. run.sh starts this script.
machines=(none)

on() {
	nsenter --target "${machines[$1]}" --all /usr/bin/env -i LANG=C.UTF-8 \
		PATH=/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin sh -ec "$2"
}

# boot N TREE: starts machine N, with the host name nN and the address 10.0.0.N.
boot() {
	mkdir "n$1" "upper$1" "work$1"
	mount -t overlay -o "lowerdir=$2,upperdir=upper$1,workdir=work$1" overlay "n$1"
	tar -xf "$ARCHIVE" -C "n$1"
	printf '10.0.0.%d n%d\n' 1 1 2 2 3 3 >"n$1/etc/hosts"
	mkfifo "n$1/booted"
	unshare --net --uts "$HERE/../platforms/enter.sh" "n$1" \
		/bin/sh -c 'echo >/booted; exec /bin/sleep 999' &
	timeout 60 cat "n$1/booted"
	machines+=("$(tr -d ' ' <"/proc/$!/task/$!/children")")
	ip link add "n$1" up master switch type veth peer name eth0 netns "${machines[$1]}"
	nsenter --target "${machines[$1]}" --net --uts sh -ec "hostname n$1
		ip link set lo up; ip link set eth0 up
		ip address add 10.0.0.$1/24 dev eth0; ip route add default dev eth0"
	on "$1" '/tallyfs-*/install.sh'
}

mkdir -p busybox/{bin,dev,etc,proc,sys,tmp,usr}
ln -s ../bin busybox/usr/bin
cp "$(command -v busybox)" busybox/bin
chroot busybox /bin/busybox --install -s /bin

ip link add switch up type bridge
boot 1 busybox
boot 2 "$1"
boot 3 "$2"
# This module of the old glibc would be loaded for each name of a user.
printf 'passwd: compat\ngroup: compat\nhosts: files dns\n' >n2/etc/nsswitch.conf
echo "note: busybox alone, $(on 2 'getconf GNU_LIBC_VERSION'), $(on 3 'getconf GNU_LIBC_VERSION')"

join=$(on 1 'tallyctl init /etc/shared' | grep '^tallyctl join ')
on 2 "echo ${join##* } | tallyctl join -"
on 3 "echo ${join##* } | tallyctl join -"
for writer in 1 2 3; do
	on $writer "echo colour=$writer >/etc/shared/app"
	for reader in 1 2 3; do [ "$(on $reader 'cat /etc/shared/app')" = colour=$writer ]; done
done
on 2 'cd /etc/shared; tallyctl log app | grep " n2 .*root"; tallyctl undo app'
[ "$(on 1 'cat /etc/shared/app')" = colour=2 ]
for machine in 1 2 3; do on $machine 'tallyctl status --health'; done
[ -z "$(grep -E '\.so' $(pgrep '^tallyfs$' | sed 's|.*|/proc/&/maps|'))" ]
[ "$(pgrep -c '^tallyfs$')" = 3 ]
