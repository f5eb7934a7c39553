#!/bin/sh
# The mv of uutils deletes its source and succeeds, although close(2) of the target has failed.
#
# Expected: as with GNU's programs, a failed close(2) is reported, and mv keeps the source.
#
# Seen: sshfs learns only after write(2) that the server's disk is full, so for a small file it is
# close(2) that fails. The cp, install, tee and mv of uutils print nothing, and exit with 0. The
# target is empty, so after mv the content is nowhere.
#
# Why it matters: a network file system may have no earlier call in which to report a lost write.
# For tallyfs, docs/semantics.md says when that is so.
#
# Version: rust-coreutils 0.12.0-1, coreutils 9.10-1 and sshfs 3.7.3-1.2 (Debian sid).
#
# Needs root, FUSE and mmdebstrap. Fails if the output differs from that at the end of this file.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf --one-file-system "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
"$(dirname "$0")/../tests/system/bootstrap.sh" sid "$tmp/tree" rust-coreutils=0.12.0-1 \
	coreutils=9.10-1 sshfs=3.7.3-1.2 openssh-sftp-server mount
cd "$tmp"

# This takes the place of ssh.
printf '%s\n' '#!/bin/sh' 'exec /usr/lib/openssh/sftp-server' >tree/server
chmod +x tree/server
cat >tree/try <<'END'
mount -t proc proc /proc
[ -e /dev/fuse ] || mknod /dev/fuse c 10 229
mount -t tmpfs -o nr_blocks=1 none /srv
echo >/srv/filler
sshfs -o ssh_command=/server server:/srv /mnt
for programs in /usr/bin /usr/lib/cargo/bin/coreutils; do
	echo "$programs:"
	for name in cp install tee mv; do
		echo text >source
		status=0 source=kept
		case $name in
		tee) $programs/tee /mnt/$name <source >/dev/null ;;
		*) $programs/$name source /mnt/$name ;;
		esac 2>&1 || status=$?
		[ -e source ] || source=deleted
		echo "$name exits with $status, source $source, target $(wc -c </srv/$name) bytes"
		rm /mnt/$name
	done
done
END
LC_ALL=C timeout 60 unshare --net --pid --kill-child --mount chroot tree sh -e /try >seen
cat seen
diff - seen <<'END'
/usr/bin:
cp: failed to close '/mnt/cp': Input/output error
cp exits with 1, source kept, target 0 bytes
install: failed to close '/mnt/install': Input/output error
install exits with 1, source kept, target 0 bytes
tee: /mnt/tee: Input/output error
tee exits with 1, source kept, target 0 bytes
mv: failed to close '/mnt/mv': Input/output error
mv exits with 1, source kept, target 0 bytes
/usr/lib/cargo/bin/coreutils:
cp exits with 0, source kept, target 0 bytes
install exits with 0, source kept, target 0 bytes
tee exits with 0, source kept, target 0 bytes
mv exits with 0, source deleted, target 0 bytes
END
