# shellcheck shell=bash
# podman loads the image, and runs a node and its health check. run.sh starts this script.
for dir in /run /var/lib /var/tmp /dev/shm; do mount -t tmpfs -o mode=755 tmpfs $dir; done
umount -l /sys/fs/cgroup
mount -t cgroup2 -o ro cgroup2 /sys/fs/cgroup
cat >containers.conf <<'END'
[containers]
cgroups = "disabled"
default_ulimits = []
log_driver = "k8s-file"
[engine]
cgroup_manager = "cgroupfs"
events_logger = "none"
END
export CONTAINERS_CONF=$PWD/containers.conf
name=localhost/tallyfs:$VERSION

podman load -i "$IMAGE"
podman run --rm --network none "$name" | grep -i '^usage'
mkdir mnt mnt/shared
mount --make-shared "$PWD"
podman run -d --name n1 --network none --device /dev/fuse --cap-add SYS_ADMIN \
	-v "$PWD/mnt:/mnt:rshared" "$name" tallyfs -f /var/lib/tallyfs /mnt/shared
timeout 60 sh -c 'until mountpoint -q mnt/shared; do sleep 0.1; done'
podman healthcheck run n1
echo green >mnt/shared/colour
[ "$(podman exec n1 tallyctl get /mnt/shared/colour)" = green ]
podman stop n1

# The check fails in a container whose node has another DATA.
podman run -d --name other --network none "$name" tallyfs -f /run/other -o nomount
status=0
podman healthcheck run other || status=$?
[ $status = 1 ]
podman rm -f other
