# shellcheck shell=sh
# The scripts of test_stop.c.

source_tree=$OLDPWD

# Stops the daemon with pid $1 under a busy appender. "accepted" gets the number of its lines.
# The processes with the other pids are paused meanwhile.
append_until_daemon_stops() {
	python3 -c '
import os
lines = 0
try:
    while True:
        lines += os.write(3, b"\n")
except OSError:
    print(lines)' 3>>$m1/log >accepted &
	eventually test -s $m1/log
	daemon=$1
	shift
	for pid; do kill -STOP $pid; done
	kill $daemon
	wait
	for pid; do kill -CONT $pid; done
}

# This stand-in prints the file that has the name of its verb, and counts its calls.
fake_systemctl() {
	printf '#!/bin/sh\necho >>calls; cat $1\n' >systemctl
	chmod +x systemctl
	: >calls
}

stop_service() {
	PATH=$PWD:$PATH MAINPID=1 DATA=$d1 MOUNTPOINT=$m1 \
		sh $source_tree/cmd/packaging/system/service stop
}

stop_keeps_polling() {
	[ ! -e ended ] || wrong "the stop did not wait"
	[ $(wc -l <calls) -ge 5 ]
}

assert_service_stop_keeps_the_keeper() {
	fake_systemctl
	echo running >is-system-running
	stop_service
	test -S $d1/keeper
}

# $1 is the pid of stop_writer.py.
assert_shutdown_waits_for_writer_and_service() {
	fake_systemctl
	echo stopping >is-system-running
	printf '1 tallyfs@a.service stop running\n2 b.service stop waiting\n' >list-jobs
	{
		stop_service
		: >ended
	} &
	eventually stop_keeps_polling

	# The writer finishes its save, but now another service is stopping.
	echo '3 job.service  stop  running' >>list-jobs
	kill -USR1 $1
	eventually grep -qx 'tallyfs_dirty_files 0' $m1/@metrics
	: >calls
	eventually stop_keeps_polling

	sed -i /job/d list-jobs
	wait
	rm ended
}
