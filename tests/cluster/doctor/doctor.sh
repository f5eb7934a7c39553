# shellcheck shell=sh
# The scripts of test_doctor.c. See tests/lib/script.h.

save_four_files_larger_than_max_file() {
	for name in "$(printf 'a\nb')" c d e; do
		echo old >"$m1/$name"
		if head -c 2M /dev/zero >"$m1/$name" 2>/dev/null; then wrong "$name was saved"; fi
	done
	expect_output 'tallyfs_dropped_saves_total{reason="refused"} 4' \
		grep 'dropped_saves_total.*[1-9]$' $m1/@metrics
	expect_failure 1 '' grep marked $m1/@status
}

# doctor warns only while the store takes more than half of the quota. The file "large" keeps that
# true, however much history the last cut happens to delete.
exceed_quota_with_versions_of_busy_and_spool() {
	head -c 4200K /dev/urandom >$m1/large
	mkdir $m1/spool
	for i in $(seq 24); do
		head -c 400K /dev/urandom >$m1/busy
		head -c 250K /dev/urandom >$m1/spool/$i
		rm $m1/spool/$i
	done
}
