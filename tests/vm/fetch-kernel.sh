#!/bin/bash
# fetch-kernel.sh SUITE DIRECTORY: unpacks the amd64 kernel of a Debian suite, for qemu.sh.
# DIRECTORY gets vmlinuz, the modules in tree/, and the files of an initramfs in early/.
# The file `version` comes last. If it is there already, the script does nothing.
# MIRROR  where Debian comes from; by default, where apt on this machine has it from
set -eu -o pipefail
suite=$1
[ ! -e "$2/version" ] || exit 0
mirror=$("$(dirname "$0")/../system/debian-mirror.sh")
rm -rf "$2"
mkdir -p "$2"/{apt/lists/partial,tree/usr/lib,early/bin}
cd "$2"

# apt gets lists of its own, so those of this machine stay as they are.
apt=(-qq -o Dir::Etc::SourceList="$PWD/apt/list" -o Dir::Etc::SourceParts=-
	-o Dir::State="$PWD/apt" -o Dir::State::status=/dev/null -o Dir::Cache="$PWD/apt"
	-o Acquire::Check-Valid-Until=false -o Acquire::Languages=none -o APT::Sandbox::User=root)
keyring=/usr/share/keyrings/debian-archive-keyring.gpg
echo "deb [arch=amd64 signed-by=$keyring] $mirror $suite main" >apt/list
apt-get "${apt[@]}" update
package=$(apt-cache "${apt[@]}" depends linux-image-amd64 | grep -o 'linux-image-[0-9].*')
apt-get "${apt[@]}" download "$package"

ln -s usr/lib tree/lib
dpkg-deb --fsys-tarfile ./*.deb | tar -x -C tree --keep-directory-symlink --exclude=kernel/sound \
	--exclude=drivers/{gpu,iio,infiniband,media,net/ethernet,net/wireless,scsi,staging,usb}
version=$(ls tree/lib/modules)
depmod -b tree "$version"
cp "tree/boot/vmlinuz-$version" vmlinuz

# The names of the modules give the order in which to load them.
number=10
for module in $(modprobe -d tree -S "$version" -qa --show-depends virtio_pci virtio_blk \
	crc32c_generic ext4 9pnet_virtio 9p overlay fuse |
	awk '$1 == "insmod" && !seen[$2]++ { print $2 }'); do
	xz -dcf "$module" >early/$number.ko
	number=$((number + 1))
done
cp /bin/busybox early/bin
rm -r apt ./*.deb
echo "$version" >version
