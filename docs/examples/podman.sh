#!/bin/sh
# Three members and an application under podman. Run this as root. See ../install.md.
#
#   podman.sh create            makes the cluster, and starts n1, n2, n3 and app; run it only once
#   podman.sh start NAME [OPT]  replaces the container of a member, for a new image or new options
#   podman.sh join NAME OTHER   brings back a member that has lost its volume; OTHER must run
#
# After a reboot, run `podman start n1-keeper n2-keeper n3-keeper; podman start --all`.
# Only `create` runs `tallyctl init`. All lasting containers run `join`, which can't make a cluster.
set -eu

# node NAME ARGUMENT...: replaces the container NAME by one that runs tallyctl, and waits for it.
node() {
	name=$1
	shift
	podman stop --ignore "$name" >/dev/null
	podman rm --ignore "$name" >/dev/null
	# The name is the address, because each container gets a new IP address. The default profile
	# of AppArmor forbids mounts. SYS_PTRACE shows the node which readers are servers.
	podman run -d --name "$name" --network tallyfs --pid host \
		--device /dev/fuse --cap-add SYS_ADMIN,SYS_PTRACE \
		--security-opt apparmor=unconfined \
		-v "$name:/var/lib/tallyfs" -v "/srv/tallyfs/$name:/mnt:rshared" \
		-e TALLYCTL_NAME="$name" -e TALLYCTL_ADDRESS="$name" -e TALLYCTL_TOKEN \
		--entrypoint tallyctl localhost/tallyfs "$@" --foreground >/dev/null
	for _ in $(seq 120); do
		! podman exec "$name" tallyctl status --health >/dev/null 2>&1 || return 0
		[ "$(podman inspect -f '{{.State.Running}}' "$name")" = true ] || break
		sleep 1
	done
	podman logs "$name" >&2
	return 1
}

# The keeper holds the mount while the member's container is replaced.
keeper() {
	podman run -d --name "$1-keeper" --network none --pid host -v "$1:/var/lib/tallyfs" \
		--no-healthcheck --entrypoint tallyfs localhost/tallyfs \
		--keeper /var/lib/tallyfs -f >/dev/null
}

start() {
	# The node stops first, because a new keeper would end together with the old node.
	podman stop --ignore "$1" >/dev/null
	[ "$(podman inspect -f '{{.State.Running}}' "$1-keeper" 2>/dev/null)" = true ] ||
		{ podman rm --ignore "$1-keeper" >/dev/null; keeper "$1"; }
	node "$1" join -o "keep_mount=30s${2:+,$2}"
}

join() {
	export TALLYCTL_TOKEN
	TALLYCTL_TOKEN=$(podman exec "$2" tallyctl token --once --ttl 10m)
	node "$1" join --replace "$1"
	unset TALLYCTL_TOKEN
	start "$1"
}

create() {
	podman network create tallyfs >/dev/null # This fails if the cluster was made before.
	# An immutable mount point refuses saves to the host's disk while its member is away.
	mkdir -p /srv/tallyfs/n1/shared /srv/tallyfs/n2/shared /srv/tallyfs/n3/shared
	chattr +i /srv/tallyfs/n[123]/shared
	node n1 init /mnt/shared
	start n1
	join n2 n1
	join n3 n1
	# The application gets the parent of the mount point, so it sees each new mount.
	podman run -d --name app --network none -v /srv/tallyfs/n1:/mnt:rslave \
		-v "$(realpath "$(dirname "$0")")/app.sh:/app.sh:ro" \
		localhost/busybox sh /app.sh >/dev/null
}

case ${1:-}:$# in
create:1 | start:[23] | join:3) "$@" ;;
*) echo "usage: podman.sh create | start NAME [OPTIONS] | join NAME OTHER" >&2; exit 2 ;;
esac
