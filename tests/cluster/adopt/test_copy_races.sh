# shellcheck shell=sh
# Tests an adopted copy against busy processes. Each run interleaves differently. copy.sh explains
# the variables and helpers.
#
# - $m1 is the mount of node n1.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - A copy is a local path that tallyctl keeps equal to shared files: here $copy, for $m1/app.
# - `pull OPTION... -- RELOAD` updates it once, and start_service keeps doing so. Their output goes
#   to the files "said" and "log".
# - install_good_conf_and_other installs the files conf and other, both "good".
. "$OLDPWD/tests/cluster/adopt/copy.sh"

# A user owns the copy, and swaps its names and the temporary file for links. swap() is renameat2(2)
# with AT_FDCWD (-100) and RENAME_EXCHANGE (2). A pull may fail, but must neither change nor read
# the directory "outside".
# TEST: cluster_up 1
user_who_swaps_in_symlinks_reaches_nothing_outside_the_copy() {
	mkdir -p new/sub outside
	echo secret >outside/f
	chmod 700 outside outside/f
	echo 0 | tee new/f >new/sub/f
	publish_tree new
	install -d -o $user -g $user $copy
	pull
	before=$(find outside -printf '%p %M %U %C@\n')
	python3 - $copy $PWD/outside <<-'END' &
		import ctypes, hashlib, os, sys
		swap = ctypes.CDLL(None).renameat2
		os.chdir(sys.argv[1])
		os.setuid(4321)
		def temporary(name):  # The name has a hash of the path that is installed.
		    digest = hashlib.blake2b(f"{sys.argv[1]}/{name}".encode(), digest_size=16)
		    return f".tallyfs-new-{digest.hexdigest()}~".encode()
		ways = {b"sub": "", b"f": "/f", temporary("f"): "/f", temporary("sub"): ""}
		for count in range(10**6):
		    for name, below in ways.items():
		        link = b"%s-%d~" % (name, count)
		        os.symlink(sys.argv[2] + below, link)
		        for _ in range(200):
		            swap(-100, link, -100, name, 2)
		        if os.path.islink(link):
		            os.unlink(link)
	END
	pids=$!
	eventually test -L $copy/sub
	for n in $(seq 30); do
		echo $n | tee $m1/app/sub/$n >$m1/app/$n
		pull --force || [ $? = 1 ]
	done
	kill $pids
	wait $pids 2>said || :
	# This swap comes for certain between the comparison and the install.
	pull --force
	echo last >$m1/app/sub/last
	real=/proc/$$/root$copy
	expect_pull_fails --test "rm -r $real/sub; ln -s $PWD/outside $real/sub"
	[ "$(find outside -printf '%p %M %U %C@\n')" = "$before" ] || wrong "$(ls -lR outside)"
	! grep -rx secret etc state
}

# What a user keeps in the copy must neither block a change nor cause endless reloads. The obstacles
# are a file of 10 GiB, a path longer than PATH_MAX, and a file that changes all the time.
# TEST: cluster_up 1
huge_deep_and_busy_local_files_block_no_install() {
	install_good_conf_and_other --edits revert
	mkdir $copy/big
	truncate -s 10G $copy/big/file
	python3 - $copy <<-'END'
		import os, sys
		os.chdir(sys.argv[1])
		for _ in range(18):
		    os.mkdir("x" * 250)
		    os.chdir("x" * 250)
	END
	pull --edits revert -- touch ran
	[ ! -e ran ] || wrong "the command ran without a change"
	rm -r $copy/x*
	while :; do echo $((n = n + 1)) >$copy/conf; done &
	writer=$!
	start_service --edits revert --test 'sleep 0.1'
	pids="$pids $writer"
	echo revoked >$m1/app/other
	eventually file_is $copy/other revoked
}
