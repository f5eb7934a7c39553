# Three members and an application. The members are fixed, so they need a key, but no token.
#
#   mkdir -p /srv/tallyfs/n1/shared /srv/tallyfs/n2/shared /srv/tallyfs/n3/shared
#   chattr +i /srv/tallyfs/n?/shared      refuses saves to the host's disk while a member is away
#   (umask 077; head -c 32 /dev/urandom | base64 >shared.key)
#   FIRST=ro docker-compose up -d         makes the cluster; run this only once
#   docker-compose up -d                  run this when all three are healthy, and from then on
#
# Only the first start can make a cluster, and its mounts are read-only. Later starts have the
# option `existing`, so members that have lost their volumes wait for the others.
# See ../install.md.
x-member: &member
  image: localhost/tallyfs
  entrypoint: [tallyfs, -f, /var/lib/tallyfs, /mnt/shared, -o, "listen=*:7701", -o,
               "cluster=n1=n1/n2=n2/n3=n3,secret=/run/secrets/key,${FIRST:-existing}"]
  pid: host
  devices: [/dev/fuse]
  cap_add: [SYS_ADMIN, SYS_PTRACE] # To mount, and to see which readers are servers.
  security_opt: ["apparmor=unconfined"] # The default profile forbids mounts.
  secrets: [key]
  restart: unless-stopped

services:
  n1:
    <<: *member
    hostname: n1
    volumes: ["n1:/var/lib/tallyfs", "/srv/tallyfs/n1:/mnt:rshared"]
  n2:
    <<: *member
    hostname: n2
    volumes: ["n2:/var/lib/tallyfs", "/srv/tallyfs/n2:/mnt:rshared"]
  n3:
    <<: *member
    hostname: n3
    volumes: ["n3:/var/lib/tallyfs", "/srv/tallyfs/n3:/mnt:rshared"]
  app:
    image: localhost/busybox
    command: [sh, /app.sh]
    # The application gets the parent of the mount point, so it sees each new mount.
    volumes: ["/srv/tallyfs/n1:/mnt:rslave", "./app.sh:/app.sh:ro"]
    restart: unless-stopped

volumes: {n1: {}, n2: {}, n3: {}}
secrets:
  key: {file: ./shared.key}
