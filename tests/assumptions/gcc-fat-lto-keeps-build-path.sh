#!/bin/sh
# With -ffat-lto-objects, -ffile-prefix-map leaves the build directory in an object's line table.
#
# Expected: -ffile-prefix-map=$PWD=. removes the build directory from all debugging information.
#
# Seen: for a fat object, gcc writes the directive ".file 1" before ".file 0". If the source lies in
# a subdirectory, the assembler has by then put its own working directory into the table. A source
# in the build directory itself hides this.
#
# Why it matters: a program that is linked from such objects without -flto gets a build ID that
# depends on the directory. Its Debian package is then not reproducible, although it is stripped.
#
# Versions: gcc 12.2.0 and binutils 2.40 (Debian 12, amd64). gcc 14.2 and 16.2 do the same. Output:
#
#   a.c, plain: mapped
#   a.c, fat: mapped
#   sub/a.c, plain: mapped
#   sub/a.c, fat: has the build directory
#
# Needs the libraries of gcc 12, and Debian 12's package source. Fails if the output differs.
set -eu
tmp=$(mktemp -d)
trap 'rm -rf "$tmp"' EXIT
trap 'exit 1' HUP INT TERM
cd "$tmp"
apt-get -qq -o APT::Sandbox::User=root download gcc-12=12.2.0-14+deb12u1 cpp-12=12.2.0-14+deb12u1 \
	binutils-x86-64-linux-gnu=2.40-2
for package in *.deb; do dpkg -x "$package" tools; done
bin=$tmp/tools/usr/bin
ln -s x86_64-linux-gnu-as "$bin/as"
mkdir sub
echo 'int main(void) { return 0; }' | tee a.c >sub/a.c

# try SOURCE NAME FLAG...
try() {
	source=$1 name=$2
	shift 2
	PATH=$bin:$PATH x86_64-linux-gnu-gcc-12 -g -O2 "$@" -ffile-prefix-map="$tmp"=. -c "$source"
	"$bin/x86_64-linux-gnu-readelf" -p .debug_line_str a.o >./strings
	if grep -qF "$tmp" strings; then
		echo "$source, $name: has the build directory"
	else
		echo "$source, $name: mapped"
	fi
}

for file in a.c sub/a.c; do
	try $file plain
	try $file fat -flto -ffat-lto-objects
done >seen
cat seen
diff - seen <<'END'
a.c, plain: mapped
a.c, fat: mapped
sub/a.c, plain: mapped
sub/a.c, fat: has the build directory
END
