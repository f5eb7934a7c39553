#!/bin/bash
# shellcheck disable=SC2054 # The options of qemu and mkfs contain commas.
# qemu.sh KERNEL LOGS --run COMMAND...: runs a command as root in a virtual machine.
# qemu.sh KERNEL LOGS --boot TREE: boots a copy of the system in TREE, until that powers off.
#
# KERNEL is a directory of fetch-kernel.sh. The directory LOGS gets the output of the console.
# A command sees the files of this machine, but changes only a disk that is then thrown away. It can
# keep files in /run/logs, which is LOGS. The machine has no network card.
#
# The script prints what the machine writes to /dev/ttyS1. Its exit status is the number that the
# machine writes to /dev/ttyS2. For a command, these are its output and its exit status.
set -eu -o pipefail
kernel=$(realpath "$1") logs=$2 mode=$3
shift 3
work=$(mktemp -d "${TMPDIR:-/tmp}/tally-vm.XXXXXX")
trap 'kill $(jobs -p) 2>/dev/null || :; wait; rm -rf "$work"' EXIT
trap 'exit 130' INT TERM

cp -a "$kernel/early" "$work"
cp "$(dirname "$0")/init.sh" "$work/early/init"
disk=(-q -E lazy_itable_init=0,lazy_journal_init=1)
machine=()
if [ "$mode" = --boot ]; then
	disk+=(-d "$1")
else
	pwd -P >"$work/early/source"
	echo "$kernel" >"$work/early/kernel"
	{ printf 'cd %q &&' "$(pwd -P)"; printf ' %q' "$@"; } >"$work/early/command"
	machine=(-no-reboot -virtfs "local,path=$logs,mount_tag=logs,security_model=none"
		-virtfs local,path=/,mount_tag=host,security_model=none,readonly=on,multidevs=remap)
fi
mkfs.ext4 "${disk[@]}" "$work/disk" 16G >/dev/null
(cd "$work/early" && find . | busybox cpio -o -H newc 2>/dev/null) >"$work/initrd"

# Without KVM, one plain processor and fixed addresses save much translating.
if [ -w /dev/kvm ] && grep -qwE 'vmx|svm' /proc/cpuinfo; then machine+=(-accel kvm -cpu host)
else machine+=(-accel tcg,tb-size=256 -cpu Nehalem)
fi
options="console=ttyS0 quiet panic=-1 mitigations=off norandmaps tsc=reliable no_timer_check"
options+=" cryptomgr.notests init_on_alloc=0 nowatchdog"
timeout --foreground 1800 qemu-system-x86_64 "${machine[@]}" -m 2G -nodefaults -nic none \
	-display none -kernel "$kernel/vmlinuz" -initrd "$work/initrd" -append "$options" \
	-drive "file=$work/disk,format=raw,if=virtio,cache=unsafe" \
	-serial "file:$logs/console" -serial stdio -serial "file:$work/status" </dev/null &
wait $!
status=$(tr -dc 0-9 <"$work/status")
[ -n "$status" ] || { tail -n 20 "$logs/console"; echo "the machine has stopped early"; exit 1; }
exit "$status"
