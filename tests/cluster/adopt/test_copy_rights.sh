# shellcheck shell=sh
# Tests that an adopted copy gives no user more rights, on this machine or on another. copy.sh
# explains the variables and helpers.
#
# $user and $group are ordinary ids. Shared files belong to root. Their owner in the copies is
# stored with each (stored_owner), or in the "record" .tallyfs-owners~, as 0.8.0 did.
#
# - $m1 is the mount of node n1, and ctl1 runs tallyctl on it.
# - The line above a test gives its setup, its number of nodes, and any mount options.
# - A copy is a local path that tallyctl keeps equal to shared files: here $copy, for $m1/app.
# - `pull OPTION... -- RELOAD` updates it once, and start_service keeps doing so. Their output goes
#   to the files "said" and "log".
# - expect_words compares output with its lines joined by spaces.
# - expect_failure takes an exit status and a part of the message.
. "$OLDPWD/tests/cluster/adopt/copy.sh"

# The user gets write access through an ACL, then as the owner, and then through the group.
# TEST: cluster_up 1
pull_refuses_a_shared_file_that_a_user_can_write() {
	echo 1 >$m1/app
	chmod 664 $m1/app
	pull
	setfacl -m u:$user:rw $m1/app
	echo 2 >$m1/app
	expect_pull_fails
	setfacl -b $m1/app
	chown $user $m1/app
	expect_pull_fails
	chown 0:72 $m1/app
	expect_pull_fails
	expect_file $copy 1
}

# $name is the copy's shared path. Each directory above it becomes world-writable in turn.
# TEST: cluster_up 1
pull_refuses_shared_files_below_a_directory_that_a_user_can_write() {
	mkdir -p $m1/a/b
	echo 1 >$m1/a/b/f
	name=a/b/f
	for directory in / a a/b; do
		chmod o+w $m1/$directory
		expect_pull_fails
		expect_output "$directory: users other than root" \
			grep -o '[ab/]*: users other than root' said
		chmod +t $m1/$directory # The sticky bit protects root's entries.
		pull
	done
	chown $user $m1/a
	expect_pull_fails
}

# ACLs are not shared, so on other machines the mode alone decides who can read the file. Once the
# shared mode is as wide as the ACL's mask, the publish is accepted.
# TEST: cluster_up 1
publish_refuses_a_file_that_only_its_acl_protects() {
	echo secret >$copy
	setfacl -m u:$user:- $copy
	expect_refusal 'its ACL' ctl1 adopt $copy --name app
	rm -f $m1/app
	setfacl -b $copy
	chmod 600 $copy
	ctl1 adopt $copy --name app >said 2>&1
	setfacl -m u:$user:r $copy
	expect_refusal 'its ACL' ctl1 publish $copy
	expect_output 600 stat -c %a $m1/app
	chmod 640 $m1/app
	ctl1 pull $copy 2>said
	echo new >$copy
	ctl1 publish --no-wait $copy >said
}

# .tallyfs-owners~ has a line "PATH UID:GID" for each file. A user creates names that look like such
# lines, and a record of their own. Neither may affect the copy on another machine.
# TEST: cluster_up 1
owners_are_shared_and_no_file_name_forges_one() {
	mkdir -p $copy/home
	(cd $copy/home && touch a .tallyfs-owners~ "$(printf 'b\n')x 0:0" 'c 0:0')
	chown -R $user:$group $copy/home
	ctl1 adopt $copy --name app >said
	touch $m1/app/home/new $m1/app/new
	TALLYCTL_STATE=$PWD/other ctl1 adopt etc/other --name app >said 2>&1
	# The user owns home and its four files. Root owns the top and its file "new".
	expect_equal 5 $(find etc/other -uid $user -gid $group -printf x | wc -c)
	expect_equal 2 $(find etc/other -uid 0 -printf x | wc -c)
	expect_output '' find $m1/app ! -uid 0 -o -path '*/home/.tallyfs-owners~'
	echo /new no-such-user:0 >>$m1/app/.tallyfs-owners~
	expect_refusal no-such-user ctl1 pull $copy
}

# Root takes a directory away from a user, and later creates a file that the user once had. The new
# files must belong to root. Only "kept", which was never deleted, stays the user's.
# TEST: cluster_up 1
former_owner_of_a_directory_gets_no_later_file() {
	mkdir -p $copy/home
	touch $copy/home/early $copy/home/late $copy/home/kept
	chown -R $user:$user $copy/home
	ctl1 adopt $copy --name app >said
	rm $copy/home/early
	ctl1 publish --no-wait $copy >said
	rm $copy/home/late
	chown 0:0 $copy/home
	ctl1 publish --no-wait $copy >said
	echo secret | tee $m1/app/home/early >$m1/app/home/late
	ctl1 pull $copy 2>said
	expect_words '0 0' stat -c %u $copy/home/early $copy/home/late
	expect_output $user stat -c %u $copy/home/kept
	expect_words 'early kept late' ls $copy/home
}

# Root takes over the user's directory "kept", and deletes and recreates the directory "gone". The
# takeover happens on a second machine (etc/other). On the first, the pull must drop the user's ACL,
# and give the new gone/hook to root.
# TEST: cluster_up 1
former_owner_of_a_directory_keeps_no_acl_or_recorded_file() {
	mkdir -p $copy/kept $copy/gone
	touch $copy/gone/hook
	chown -R $user:$user $copy/kept $copy/gone
	ctl1 adopt $copy --name app >said
	setfacl -m u:$user:rx,d:u:$user:r $copy/kept
	TALLYCTL_STATE=$PWD/other ctl1 adopt etc/other --name app >said 2>&1
	chown 0:0 etc/other/kept
	TALLYCTL_STATE=$PWD/other ctl1 publish --no-wait etc/other >said
	ctl1 pull $copy 2>said
	rm -r $copy/gone
	ctl1 publish --no-wait $copy --yes >said
	mkdir $copy/gone
	ctl1 publish --no-wait $copy >said
	touch $m1/app/gone/hook
	ctl1 pull $copy 2>said
	expect_output '' getfacl -ps $copy/kept
	expect_output 0 stat -c %u $copy/gone/hook
}

# A user renames root's private directory to the name of his own shared one. The revert must not
# give the directory the owner and mode of the name that it now has.
# TEST: cluster_up 1
user_cannot_get_a_directory_of_root_by_renaming_it() {
	mkdir -p $copy/home/open $copy/home/closed.key
	chown $user $copy/home $copy/home/open
	chmod 700 $copy/home/closed.key
	echo secret >$copy/home/closed.key/host.key
	ctl1 adopt $copy --name app --exclude '*.key' --edits revert >said
	mv -T $copy/home/closed.key $copy/home/open
	expect_failure 1 '' ctl1 pull $copy
	expect_output '0 700' stat -c '%u %a' $copy/home/open
}

# The owner of a directory replaces root's secret in it, in order to read the next version. The
# service must hold back both a replaced and a recreated secret. The chown of tls.key, which only
# root can have done, is published.
# TEST: cluster_up 1
service_does_not_publish_a_new_reader_of_a_secret() {
	mkdir -p $copy/home
	chown $user $copy/home
	(umask 077 && echo old | tee $copy/home/key >$copy/home/gone && echo 1 >$copy/tls.key)
	ctl1 adopt $copy --name app --private --edits publish >said
	start_service --private yes --edits publish
	rm $copy/home/gone
	chown $user $copy/tls.key
	eventually test ! -e $m1/app/home/gone
	for file in key gone; do
		install -o $user -m 600 /dev/null $copy/home/$file
		eventually eval "ctl1 status | grep -q 'not published: .*home/$file'"
		[ $file = gone ] || install -m 600 $m1/app/home/key $copy/home/key
	done
	test ! -e $m1/app/home/gone
	expect_output root:root stored_owner app/home/key
	expect_output $user:root stored_owner app/tls.key
	# Root can still publish the change by hand.
	ctl1 publish --no-wait $copy >said
	expect_output $user:root stored_owner app/home/gone
}

# Shares the directory "home" as 0.8.0 did. The record gives it and these names in it to the user.
adopt_home_with_an_old_record() {
	mkdir -p $m1/app/home
	touch $m1/app/home/f
	for file in '' "$@"; do echo "/home$file $user:$user"; done >$m1/app/.tallyfs-owners~
	ctl1 adopt $copy --name app >said 2>&1
}

# A publish stores the new owner with the file, which overrides the record. After the undo, the
# record applies again. It never changes, and never shows in the history.
# TEST: cluster_up 1
old_record_counts_again_after_an_undo_and_is_not_rewritten() {
	adopt_home_with_an_old_record /f
	record=$(cat $m1/app/.tallyfs-owners~)
	chown 0:$group $copy/home/f
	ctl1 publish --no-wait $copy >said
	revision=$(sed -n 's/^Revision \([0-9]*\).*/\1/p' said)
	touch $copy/later
	ctl1 publish --no-wait $copy >said
	ctl1 pull $copy 2>said
	expect_output 0:$group stat -c %u:%g $copy/home/f
	ctl1 undo --no-wait $revision >said
	ctl1 pull $copy 2>said
	expect_output $user:$user stat -c %u:%g $copy/home/f
	expect_file $m1/app/.tallyfs-owners~ "$record"
	{ ctl1 log -p app; ctl1 diff 1 now app; } >said
	expect_output '' sed -n /tallyfs-owners/p said
}

# The file was made in the mount, so it stores no owner, like each single file that 0.8.0 shared.
# TEST: cluster_up 1
undo_reverts_the_first_chown_of_a_file_without_an_owner() {
	echo old >$m1/app
	ctl1 adopt $copy --name app >said 2>&1
	echo new >$copy
	chown $user:$group $copy
	ctl1 publish --no-wait $copy >said
	ctl1 pull $copy 2>said
	ctl1 undo --no-wait app >said
	ctl1 pull $copy 2>said
	expect_file $copy old
	expect_output 0:0 stat -c %u:%g $copy
}

# Only this machine's file was the user's. The others must not give it to that user for a moment.
# TEST: cluster_up 1
first_chown_does_not_share_a_local_users_ownership() {
	echo 1 | tee $m1/app >$copy
	chown $user $copy
	ctl1 adopt $copy --name app >said 2>&1
	chown 0 $copy
	ctl1 publish --no-wait $copy >said
	ctl1 log --all -p app >said
	expect_output '' sed -n "/$user:/p" said
}

# Root takes f over, and then a new secret replaces it in the mount. The record's old line must not
# apply to that.
# TEST: cluster_up 1
old_record_gives_the_former_owner_of_a_secret_no_later_file() {
	adopt_home_with_an_old_record /f
	chown 0:0 $copy/home/f
	chmod 600 $copy/home/f
	ctl1 publish --no-wait $copy >said
	(umask 077 && echo secret >$m1/new)
	ln -f $m1/new $m1/app/home/f
	ctl1 pull $copy 2>said
	expect_file $copy/home/f secret
	expect_output 0 stat -c %u $copy/home/f
}

# The record still lists home/deleted, which is gone. Once root owns home, a new file of that name
# must be root's.
# TEST: cluster_up 1
old_record_gives_the_former_owner_of_a_directory_no_later_file() {
	adopt_home_with_an_old_record /f /deleted
	chown 0:0 $copy/home
	ctl1 publish --no-wait $copy >said
	echo secret >$m1/app/home/deleted
	ctl1 pull $copy 2>said
	expect_words "0 $user" stat -c %u $copy/home/deleted $copy/home/f
}

# The owner is stored in a hidden xattr. A copy of the file does not get it, but a save that
# replaces the file keeps it.
# TEST: cluster_up 1
mount_neither_shows_nor_changes_the_owner() {
	mkdir $copy
	echo 1 >$copy/f
	chown $user:$group $copy/f
	ctl1 adopt $copy --name app >said
	expect_output f ls -A $m1/app
	python3 - $m1/app $m1/app/f $m1/app/f@$(sed -n 's/^revision[: ]*//p' $m1/@status) <<'END'
import errno, os, sys
for path in sys.argv[1:]:
    assert os.listxattr(path) == []
    for call, *value in (os.getxattr,), (os.setxattr, b"ann:ann"), (os.removexattr,):
        try:
            call(path, "trusted.tallyfs.owner", *value)
            sys.exit(f"{call.__name__} works on {path}")
        except OSError as e:
            assert e.errno in (errno.EOPNOTSUPP, errno.EROFS), e
END
	cp -a --preserve=xattr $m1/app/f $m1/app/copied
	expect_output None stored_owner app/copied
	sed -i s/1/2/ $m1/app/f
	expect_output $user:$group stored_owner app/f
}
