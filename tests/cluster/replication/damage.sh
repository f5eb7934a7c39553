# shellcheck shell=sh disable=SC2154
# The shell functions of test_damage.c. Each takes the place of a person who reads `status`.

# has_code CTL CODE: that node reports this health code.
has_code() { "$1" status --raw 2>/dev/null | grep -q "^health_code: $2\$"; }

all_are_healthy() { ctl1 status 2>/dev/null | grep -q '^Healthy: 3 members'; }

# advises_to_recover DATA: the status of n1 proposes to recover that data directory.
advises_to_recover() { ctl1 status 2>/dev/null | grep -q "tallyctl recover $1\`"; }

# Stores a file of $1 bytes, and trims the log by an erasure, so that a new member needs a snapshot.
store_large_file() {
	head -c "$1" /dev/urandom | tee large >"$m1/large"
	echo 1 >"$m1/f"
	echo 2 >"$m1/f"
	ctl1 compact now f --yes >told 2>&1
	eventually logs_are_trimmed
}

logs_are_trimmed() { [ -z "$(find "$d1/wal" "$d2/wal" -name '*-0000000000000001.wal')" ]; }

# leave_free KIB DIR fills the disk of DIR, except for that much.
leave_free() { fallocate -l "$(($(df -k --output=avail "$2" | tail -n 1) - $1))K" "$2/ballast"; }
