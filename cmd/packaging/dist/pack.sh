#!/bin/sh
# pack.sh STATIC VERSION ARCH DIR: packs the programs of the folder STATIC as an archive, an RPM and
# an image in DIR. Run it from the top of the source. Files of the same version for other
# architectures stay in DIR, and SHA256SUMS lists them too.
set -eu
umask 022
static=$1 version=$2 arch=$3
mkdir -p "$4"
out=$(realpath "$4") here=$PWD/cmd/packaging name=tallyfs-$version-$arch
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
: "${SOURCE_DATE_EPOCH:=$(git log -1 --format=%ct 2>/dev/null || date +%s)}"
export SOURCE_DATE_EPOCH
unset MAKEFLAGS UNITDIR ZSHDIR

# stage DESTDIR PREFIX
stage() {
	make -s -o all install BUILD="$static" DESTDIR="$1" PREFIX="$2" SBINDIR="$2/sbin"
	install -m 644 "$static/LIBRARIES" "$1$2/share/doc/tallyfs"
	install -D -m 644 "$here/debian/needrestart.conf" "$1/etc/needrestart/conf.d/tallyfs.conf"
}

pack_archive() {
	stage "$work/archive" /usr/local
	mv "$work/archive/usr/local" "$work/$name"
	mv "$work/archive/etc" "$work/$name"
	install -m 755 "$here/dist/install.sh" "$work/$name"
	install -m 644 "$here/system/hooks.sh" "$work/$name/libexec/tallyfs"
	ln -s share/doc/tallyfs/LIBRARIES share/doc/tallyfs/README.md "$work/$name"
	tar --sort=name --owner=0 --group=0 --numeric-owner --mtime="@$SOURCE_DATE_EPOCH" \
		-I 'gzip -9n' -cf "$out/$name.tar.gz" -C "$work" "$name"
}

pack_rpm() {
	stage "$work/stage" /usr
	cpu=$(dpkg-architecture -a"$arch" -qDEB_HOST_GNU_CPU 2>/dev/null)
	rpmbuild -bb --quiet --target "$cpu-linux" \
		-D "_topdir $work/rpm" -D "_buildhost localhost" -D "stage $work/stage" \
		-D "tallyfs_version $version" -D "hooks $here/system/hooks.sh" \
		-D "use_source_date_epoch_as_buildtime 1" -D "clamp_mtime_to_source_date_epoch 1" \
		"$here/dist/tallyfs.spec" >/dev/null
	mv "$work"/rpm/RPMS/*/*.rpm "$out"
}

find "$out" -maxdepth 1 -name 'tallyfs-*' ! -name "tallyfs-$version-*" -delete
pack_archive
pack_rpm
"$here/dist/image.sh" "$static" "$version" "$arch" "$out/$name.oci.tar"
cd "$out"
sha256sum tallyfs-* >SHA256SUMS
du -k tallyfs-*
