#!/bin/bash
# mixed_cluster.sh TREE TREE TREE: three systems with tallyfs form a cluster by the README's
# commands, and share a real /etc. Run the script in new network, mount and PID namespaces.
set -eux
here=$(dirname "$0")
machines=(none)

# on N SCRIPT: runs a script on machine N, which ends at its first failure.
on() {
	nsenter --target "${machines[$1]}" --all env -i HOME=/root LANG=C.UTF-8 \
		PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin bash -eo pipefail -c "$2"
}

# boot N TREE: starts machine N, with the host name nN and the address 10.0.0.N.
boot() {
	local outer
	mkfifo "$2/booted"
	unshare --net --uts "$here/enter.sh" "$2" sh -c 'echo >/booted; exec sleep infinity' &
	outer=$!
	timeout 60 cat "$2/booted"
	machines+=("$(tr -d ' ' <"/proc/$outer/task/$outer/children")")
	ip link add "n$1" up master switch type veth peer name eth0 netns "${machines[$1]}"
	on "$1" "hostname n$1; ip link set lo up; ip link set eth0 up
		ip address add 10.0.0.$1/24 dev eth0; ip route add default dev eth0"
}

# Prints the type, mode, owners, number of names, link target and content of each file in a tree.
describe() {
	on "$1" "cd $2
		find . ! -type d -printf '%p %y %m %U:%G %n %l\n' -o -printf '%p %m %U:%G\n' | sort
		find . -type f -exec sha256sum {} + | sort"
}

ip link add switch up type bridge
boot 1 "$1"
boot 2 "$2"
boot 3 "$3"
join=$(on 1 'tallyctl init /etc/shared' | grep '^tallyctl join ')
on 2 "echo ${join##* } | tallyctl join -"
on 3 "echo ${join##* } | tallyctl join -"
on 3 'timeout 60 sh -c "until tallyctl status; do sleep 0.2; done"'

on 1 'mkdir /copy; tar -C /etc -c --exclude=./shared . | tar -C /copy -xp --numeric-owner
	ln /copy/passwd /copy/passwd.link; cp -a /copy /etc/shared/etc'
original=$(describe 1 /copy)
for n in 1 2 3; do
	[ "$(on $n 'stat -f -c %T /etc/shared')" != "$(on $n 'stat -f -c %T /etc')" ]
	diff <(echo "$original") <(describe $n /etc/shared/etc)
done
echo "note: $(on 1 'find /copy | wc -l') entries of /etc are equal on" \
	"$(for n in 1 2 3; do on $n 'cat /etc/debian_version'; done | xargs)"

on 2 "vim -u DEFAULTS -es -c '%s/root/toor/' -c wq /etc/shared/etc/group"
on 1 'grep ^toor: /etc/shared/etc/group'
on 3 'cd /etc/shared/etc; tallyctl log -p --limit 1 group; tallyctl undo group'
for n in 1 2 3; do diff <(echo "$original") <(describe $n /etc/shared/etc); done
