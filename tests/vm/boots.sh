#!/bin/bash
# boots.sh: runs at each boot of a virtual machine with systemd and AppArmor, and takes the package
# through init, adopt, a reboot with open files and a reset. The first failure ends the machine.
set -eu
cd /test
shared=/etc/shared sources=/etc/chrony/sources.d

power_off() {
	local status=$? command=$BASH_COMMAND
	set +e
	[ $status = 0 ] || { journalctl -q -n 80 --no-pager; echo "FAIL at: $command"; }
	exec >/dev/null 2>&1 # The close of a serial port waits until all is sent.
	echo $status >/dev/ttyS2
	echo o >/proc/sysrq-trigger
}
trap power_off EXIT

# expect WHAT FOUND WANTED
expect() {
	[ "$2" = "$3" ] || { echo "FAIL $1: \"$2\" instead of \"$3\""; exit 1; }
	echo "PASS $1"
}
await() {
	local end=$((SECONDS + 120))
	until "$@" >/dev/null 2>&1; do
		[ $SECONDS -lt $end ] || { echo "FAIL waited too long for: $*"; exit 1; }
		sleep 0.5
	done
}
chrony_has() { chronyc -n sources -a | grep -wF "$1"; }
change_server() {
	echo "server $1" >$shared/chrony/site.sources
	await chrony_has "$1"
}

# Debian's profile for chronyd allows no file of the mount.
adopt_confined_service() {
	echo "server 127.0.0.8" >$sources/site.sources
	tallyctl adopt $sources --name chrony --reload chrony >/dev/null
	change_server 127.0.0.9
	expect "a service under AppArmor gets a change of its adopted directory" \
		"$(cat "/proc/$(systemctl show -P MainPID chrony)/attr/current")" \
		"/usr/sbin/chronyd (enforce)"
}

# The app is ordered after the node, and writes when it stops. The logger and the job have no order.
# The job is in the middle of a save, and needs three seconds to end.
open_files() {
	echo green >$shared/colour
	cat >app <<-END
		exec 3>>$shared/app.log
		trap 'echo end >&3; echo stopped >$shared/state; exit 0' TERM
		cat $shared/colour /etc/motto >/run/app.saw 2>&1
		touch /run/app.ready; sleep infinity & wait
	END
	cat >job <<-END
		exec >$shared/report
		trap 'sleep 3; echo second; exit 0' TERM
		echo first; touch /run/job.ready; sleep infinity & wait
	END
	echo "cd $shared; exec >>log; echo line; touch /run/logger.ready; exec sleep inf" >./logger
	printf '%s\n' '[Unit]' {Wants,After}=tallyfs@shared.service \
		'[Service]' 'ExecStart=sh /test/app' '[Install]' WantedBy=multi-user.target \
		>/etc/systemd/system/app.service
	systemctl -q enable --now app
	systemd-run -q -u job sh /test/job
	systemd-run -q -u logger sh /test/logger
	await ls /run/{app,job,logger}.ready
}

boot_1() {
	echo "Linux $(uname -r)"
	dpkg -i tallyfs.deb >/dev/null
	tallyctl init $shared --address 127.0.0.1 >/dev/null
	expect "init mounts" "$(findmnt -no FSTYPE $shared)" fuse.tallyfs
	adopt_confined_service
	# A bad change makes this command hang, so that the reset can come before its verdict.
	echo good >/etc/motto
	tallyctl adopt /etc/motto -- \
		sh -c 'grep -q good /etc/motto || { touch /run/hangs; sleep 999; }' >/dev/null
	open_files
	trap - EXIT
	systemctl reboot
}

boot_2() {
	await ls /run/app.ready
	expect "the mount is back before its service" "$(xargs </run/app.saw)" "green good"
	expect "the reboot has kept all that was written to open files" \
		"$(cat $shared/{app.log,state,log,report} | xargs)" "end stopped line first second"
	journalctl -q -b -1 -o cat _PID=1 >journal
	grep -q 'Stopped tallyfs@shared' journal
	expect "no unit has failed or timed out" "$(grep -E 'Failed with|timed out' journal)" ""
	change_server 127.0.0.10
	echo "PASS the copy follows after the reboot"
	# Nothing syncs after this line but tallyfs itself.
	sync
	echo bad >$shared/motto
	await ls /run/hangs
	echo "good again" >$shared/motto
	echo blue >$shared/colour
	echo b >/proc/sysrq-trigger
}

boot_3() {
	await ls /run/app.ready
	expect "a save outlasts a reset" "$(head -n 1 /run/app.saw)" blue
	expect "no service sees the bad change that the reset has interrupted" \
		"$(sed -n '2s/ again//; 2p' /run/app.saw)" good
	await grep "good again" /etc/motto
	await chrony_has 127.0.0.10
	change_server 127.0.0.11
	echo "PASS the copies follow after the reset"
	expect "AppArmor has denied nothing" "$(journalctl -q | grep 'apparmor="DENIED"')" ""
	expect "all units run" "$(systemctl is-system-running --wait)" running
}

echo >>boots
"boot_$(wc -l <boots)"
