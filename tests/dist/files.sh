# shellcheck shell=bash
# The three files have the same programs, and list the libraries inside. run.sh starts this script.
(cd "$DIST"; sha256sum --check SHA256SUMS)
for file in "$ARCHIVE" "$RPM" "$IMAGE"; do grep -F " ${file##*/}" "$DIST/SHA256SUMS"; done

mkdir archive rpm oci image
tar -xf "$ARCHIVE" -C archive --strip-components=1
rpm2archive - <"$RPM" | tar -xz -C rpm
tar -xf "$IMAGE" -C oci
for blob in oci/blobs/sha256/*; do echo "${blob##*/}  $blob"; done | sha256sum --check
tar -xf "oci/$(jq -r '.[0].Layers[0]' oci/manifest.json)" -C image
for usr in archive rpm/usr image/usr; do
	cmp $usr/bin/tallyfs "$STATIC/tallyfs"
	cmp $usr/bin/tallyctl "$STATIC/tallyctl"
	cmp $usr/share/doc/tallyfs/LIBRARIES "$STATIC/LIBRARIES"
done
[ "$(rpm -qp --qf '%{ARCH}' "$RPM")" = "$CPU" ]
[ "$(jq -r .architecture "oci/$(jq -r '.[0].Config' oci/manifest.json)")" = "$ARCH" ]

# Each archive that the linker has read is ours, or comes from the libraries that are listed.
# GCC 16 always adds libatomic_asneeded.a, which is a part of its runtime like libgcc.
strangers=$(sed -n 's/^LOAD \(.*\.a\)$/\1/p' "$STATIC"/*.map |
	awk '!/\/(libtally|libcmd|libgcc|libgcc_eh|libatomic_asneeded)\.a$/ &&
		!/\/root\/usr\/lib\//')
[ -z "$strangers" ]
for name in glibc fuse3 gnutls28 libzstd lmdb nanomsg util-linux libgcc; do
	grep -E "^$name +[0-9][^ ]* +[A-Z]" "$STATIC/LIBRARIES"
done

unpacked=$(du -sb image | cut -f1)
echo "note: the image has $(wc -c <"$IMAGE") bytes, and $unpacked when it is unpacked"
[ "$unpacked" -le 15000000 ]
