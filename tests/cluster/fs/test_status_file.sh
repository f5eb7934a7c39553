# shellcheck shell=sh
# Tests `revision` and `seconds_since_current` in a member's @status.

race() { python3 -B "$OLDPWD/tests/cluster/fs/status_revision.py" "$@"; }
signal() { kill -$1 $(cut -d' ' -f1 $d2/lock $d3/lock); }
age_is() { awk "/^seconds_since_current: / { found = \$2 $1 } END { exit !found }" $m1/@status; }

# TEST: cluster_up 3 timeout=30s
the_revision_includes_every_completed_save() {
	race linearizable $m1 $m2
	race linearizable $m2 $m3
}

# TEST: cluster_up 3 timeout=30s,consistency=serial
an_open_on_a_serial_mount_is_as_new_as_the_revision() {
	race serial $m1 $m2
}

# TEST: cluster_up 3 timeout=600s
the_file_opens_without_a_quorum_and_shows_the_age() {
	trap 'signal CONT' EXIT
	eventually age_is '< 1'
	signal STOP
	timeout 30 cat $m1/@status >/dev/null
	eventually age_is '> 2'
	grep -q '^tallyfs_seconds_since_current [1-9]' $m1/@metrics
	signal CONT
	eventually age_is '< 1'
}
