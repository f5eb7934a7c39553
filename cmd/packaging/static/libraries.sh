#!/bin/bash
# libraries.sh ARCH DIR PARSER: puts the static libraries for a Debian architecture into DIR. PARSER
# is llhttp or http_parser.
#
# All of them come from the Debian release of this machine, through its sources for apt. The script
# installs nothing, and does not repeat a step that it has finished. Remove DIR to get Debian's
# newest fixes. The results are DIR/root with the libraries, and DIR/LIBRARIES with their versions
# and licences.
set -euo pipefail

# Debian has these libraries as .a files. Each line names a package and the licence of its library.
PACKAGES="
libc6-dev          LGPL-2.1-or-later
libcrypt-dev       LGPL-2.1-or-later
libfuse3-dev       LGPL-2.1-only
libgmp-dev         LGPL-3.0-or-later OR GPL-2.0-or-later
lib${3/_/-}-dev    MIT
libjansson-dev     MIT
liblmdb-dev        OLDAP-2.8
libnghttp2-dev     MIT
libprotobuf-c-dev  BSD-2-Clause
libsodium-dev      ISC
libtasn1-6-dev     LGPL-2.1-or-later
libzstd-dev        BSD-3-Clause OR GPL-2.0-only
nettle-dev         LGPL-3.0-or-later OR GPL-2.0-or-later
"
# These source packages are built here, each by the function build_NAME. Debian has no .a files of
# the first three. Its GnuTLS needs p11-kit, which loads modules and can't be linked statically.
SOURCES='
nanomsg    MIT
libisal    BSD-3-Clause
util-linux LGPL-2.1-or-later
gnutls28   LGPL-2.1-or-later AND (LGPL-3.0-or-later OR GPL-2.0-or-later)
'

arch=$1
mkdir -p "$2"
cd "$2"
dir=$PWD
host=$(dpkg-architecture -a"$arch" -qDEB_HOST_GNU_TYPE 2>/dev/null)
lib=$dir/root/usr/lib/$host
jobs=-j$(nproc)
unset MAKEFLAGS MAKELEVEL CPPFLAGS LDFLAGS LIBS
export CC=$host-gcc AR=$host-ar
export CFLAGS="-O2 -fPIE -D_FORTIFY_SOURCE=2 -fstack-protector-strong -fstack-clash-protection \
-ffunction-sections -fdata-sections -ffile-prefix-map=$dir/="

# This apt has its own lists, with the source packages and the binary packages of ARCH.
private_apt() {
	"apt-$1" -qq -o APT::Sandbox::User=root -o Dir::Etc::SourceList="$dir/apt/sources.list" \
		-o Dir::Etc::SourceParts=/dev/null -o Dir::State::Lists="$dir/apt/lists" \
		-o Dir::State::Status=/dev/null -o Dir::Cache="$dir/apt" \
		-o APT::Architecture="$arch" -o APT::Architectures="$arch" \
		-o Acquire::Languages=none "${@:2}"
}

fetch_lists() {
	local key=/usr/share/keyrings/debian-archive-keyring.gpg
	mkdir -p apt/lists/partial
	# shellcheck disable=SC2016
	apt-get indextargets --format '$(REPO_URI) $(RELEASE) main' 'Origin: Debian' \
		'Component: main' | sort -u |
		sed "s|.*|deb [signed-by=$key] &\ndeb-src [signed-by=$key] &|" >apt/sources.list
	[ -s apt/sources.list ] || { echo "apt has no lists: run apt-get update"; false; }
	private_apt get update --error-on=any
}

unpack() {
	private_apt get download "$1"
	dpkg-deb -x "$1"_*.deb root
	# shellcheck disable=SC2016
	dpkg-deb -W --showformat '${source:Package} ${source:Version}\n' "$1"_*.deb >"$1.version"
	# Some packages link to the documents of a package that is not unpacked here.
	if [ -e "root/usr/share/doc/$1/copyright" ]; then
		cp "root/usr/share/doc/$1/copyright" "$1.copyright"
	else
		local other
		other=$(readlink "root/usr/share/doc/$1")
		private_apt get download "$other"
		dpkg-deb --fsys-tarfile "$other"_*.deb |
			tar -xO "./usr/share/doc/$other/copyright" >"$1.copyright"
	fi
}

# Unpacks the newest version that the mirror has in full, with Debian's patches. A mirror can lack
# files that its lists name. If it has only the upstream archive, that archive is built.
fetch_source() {
	local versions version
	versions=$(private_apt cache showsrc --only-source "$1" | sed -n 's/^Version: //p' |
		sort -urV)
	for version in $versions; do
		rm -rf "$1" "$1"_*
		private_apt get source --download-only --only-source "$1=$version" || continue
		dpkg-source -x "$1"_*.dsc "$1"
		cp "$1/debian/copyright" "$1.copyright"
		echo "$1 $version" >"$1.version"
		[ "$version" = "${versions%%$'\n'*}" ] ||
			echo "$1 is outdated: the mirror lacks a newer version." >"$1.warning"
		return
	done
	rm -f "$1"_*
	# apt keeps a file under its name only if its checksum is right.
	private_apt get source --download-only --only-source "$1=$version" || :
	mkdir "$1"
	tar -xf "$1"_*.orig.tar.?z -C "$1" --strip-components=1
	cat "$1"/{COPYING,LICENSE} >"$1.copyright" || [ -s "$1.copyright" ]
	echo "$1 ${version%-*}" >"$1.version"
	echo "$1 is built without Debian's patches, which the mirror lacks." >"$1.warning"
}

build() {
	rm -f "$1.warning"
	fetch_source "$1"
	(cd "$1"; "build_$1")
	rm -rf "$1"
}

configure() {
	[ -e configure ] || autoreconf -i
	./configure --host="$host" --prefix=/usr --sysconfdir=/etc --localstatedir=/var \
		--disable-shared --enable-static --disable-nls --disable-dependency-tracking "$@"
}

# CMake 4 no longer has the old policies that nanomsg asks for.
build_nanomsg() {
	cmake -B out -DCMAKE_SYSTEM_NAME=Linux -DCMAKE_BUILD_TYPE=None -DNN_STATIC_LIB=ON \
		-DNN_TESTS=OFF -DNN_TOOLS=OFF -DNN_ENABLE_DOC=OFF -DCMAKE_POLICY_VERSION_MINIMUM=3.5
	make -C out "$jobs"
	cp out/libnanomsg.a "$lib"
}

build_libisal() {
	local cpu=${host%%-*} cross=()
	[ "$cpu" = x86_64 ] || cross=(arch="$cpu" AS="$CC -D__ASSEMBLY__")
	make -f Makefile.unx "$jobs" host_cpu="$cpu" CC="$CC" "${cross[@]}" units=crc lib
	cp bin/isa-l.a "$lib/libisal.a"
}

build_util-linux() {
	configure --disable-all-programs --enable-libblkid --enable-libmount --enable-libsmartcols \
		--without-{python,selinux,udev,systemd,cryptsetup,econf,tinfo,ncursesw}
	# Debian's patches change the input of automake, but not for these libraries.
	make "$jobs" -o Makefile libmount.la libsmartcols.la
	cp .libs/lib{mount,blkid,smartcols}.a "$lib"
}

build_gnutls28() {
	export CPPFLAGS="-I$dir/root/usr/include/$host -idirafter $dir/root/usr/include"
	export PKG_CONFIG_LIBDIR=$lib/pkgconfig
	# The folder has only these libraries, so that configure does not find the unpacked glibc.
	mkdir needed
	cp "$lib"/lib{nettle,hogweed,gmp,tasn1}.a needed
	LDFLAGS=-L$PWD/needed LIBS="-lnettle -lgmp" configure --with-included-unistring \
		--without-{p11-kit,idn,tpm,tpm2,zlib,brotli,zstd,leancrypto} \
		--disable-{maintainer-mode,doc,tests,tools,cxx,guile,libdane,gost,gcc-warnings} \
		--disable-{srp-authentication,dtls-srtp-support,heartbeat-support,ssl2-support}
	make "$jobs" -C gl
	make "$jobs" -C lib
	cp lib/.libs/libgnutls.a "$lib"
	# Debian's patches add files to gl/, which only a new run of automake would list.
	# shellcheck disable=SC2044
	for file in $(find .pc -path '.pc/*/gl/*.c' -empty -printf '%f\n'); do
		$CC $CFLAGS -I. -Igl -c -o "${file%.c}.o" "gl/$file"
		$AR rs "$lib/libgnutls.a" "${file%.c}.o"
	done
}

# once NAME COMMAND... runs the command, unless it has succeeded before.
once() {
	[ ! -e "$1.done" ] || return 0
	echo "  LIB  $1 for $arch"
	log=$dir/$1.log
	("${@:2}") >"$log" 2>&1 </dev/null
	touch "$1.done"
}

summary() {
	local name licence
	while read -r name licence; do
		# shellcheck disable=SC2183 # The file has two words.
		[ -z "$name" ] || printf '%-12s %-28s %s\n' $(cat "$name.version") "$licence"
	done <<<"$PACKAGES$SOURCES"
	printf '%-12s %-28s %s\n' libgcc "$($CC -dumpfullversion)" \
		'GPL-3.0-or-later WITH GCC-exception-3.1'
}

names() { cut -d' ' -f1 <<<"$1"; }

trap '[ $? = 0 ] || { tail -n 20 "${log:-/dev/null}"; echo "see ${log:-}"; } >&2' EXIT
once lists fetch_lists
for name in $(names "$PACKAGES"); do once "$name" unpack "$name"; done
for name in $(names "$SOURCES"); do once "$name" build "$name"; done

{
	echo "tallyfs and tallyctl contain these libraries. The names and versions are those of"
	echo "Debian's source packages, which https://snapshot.debian.org keeps."
	echo
	summary | sort
	find . -maxdepth 1 -name '*.warning' | sort | xargs -r cat | tee >(sed 's/^/warning: /' >&2)
	for name in $(names "$PACKAGES$SOURCES"); do
		printf '\n======== %s\n\n' "$(cat "$name.version")"
		cat "$name.copyright"
	done
	for name in LGPL-2.1 LGPL-3 GPL-2 GPL-3 Apache-2.0; do
		printf '\n======== /usr/share/common-licenses/%s\n\n' $name
		cat /usr/share/common-licenses/$name
	done
} >LIBRARIES.new
# An unchanged file keeps its date, so that make links nothing again.
cmp -s LIBRARIES.new LIBRARIES || cp LIBRARIES.new LIBRARIES
