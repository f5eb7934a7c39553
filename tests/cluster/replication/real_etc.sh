# shellcheck shell=sh
# The shell functions of test_real_etc.c.

# Prints the attributes and the checksum of each file in a tree.
describe() (
	cd $1
	find . -type f -exec sha256sum {} + | sort
	find . -type d -printf '%p %m %U:%G %T@\n' -o -printf '%p %y %m %U:%G %T@ %n %l\n' | sort
)

assert_all_trees_equal_the_original() {
	describe original >expected
	for m in $m1 $m2 $m3; do
		describe $m/etc | diff expected -
	done
}

assert_history_is_equal_complete_and_readable() {
	ctl1 log etc --all >history
	ctl2 log etc --all | diff history -
	ctl3 log etc --all | diff history -
	ctl1 log etc --json >saves
	find original -type f -printf 'etc/%P\n' | grep -x '[A-Za-z0-9/._-]*' >files
	expect_equal "" "$(tr '"' '\n' <saves | grep -vxFf - files)"
	first=$(ctl1 log etc/passwd --all | awk 'END { print $1 }')
	for m in $m1 $m2 $m3; do
		cmp $m/etc/passwd@$first original/passwd
	done
}

# Prints what publish preserves of a tree, which excludes times and hard links.
describe_published() (
	cd $1
	find . -type f -exec cksum {} + | sort
	find . -printf '%p %y %m %U:%G %l\n' | sort
)

# publish_as_revision REV: the members take turns. The tree is described first, so that nothing
# delays a power cut after the publish.
publish_as_revision() {
	describe_published original >expected.$1
	ctl$(($1 % 3 + 1)) publish original --to etc --no-wait --yes >/dev/null
}

# publish sends neither .git nor special files.
publish_copy_of_etc() {
	cp -a /etc original
	find original \( -name .git -o ! -type f,d,l \) -prune -exec rm -r {} +
	publish_as_revision $1
}

print_size_of_original() {
	find original -printf '%y %s\n' | awk '{ count[$1]++ } $1 == "f" { bytes += $2 } END {
		printf "%d files with %d bytes, %d directories, %d symbolic links",
			count["f"], bytes, count["d"], count["l"] }'
}

# edit_as_revision REV: changes one thing, and publishes the tree. It picks only regular files,
# because a symbolic link in the copy can lead to the machine's own files.
edit_as_revision() {
	file=$(find original -type f | sort | awk -v n=$1 '{ all[NR] = $0 } END {
		print all[n * 37 % NR + 1] }')
	case $(($1 % 10)) in
	0) rm "$file" ;;
	1) mv "$file" "$file.$1" ;;
	2) chmod "$(printf %o $((0$(stat -c %a "$file") ^ 020)))" "$file" ;;
	3) mkdir original/new$1.d && echo "option = $1" >original/new$1.d/conf ;;
	4) ln -s "${file#original/}" original/link$1 ;;
	5) echo "option = $1" >"$file" ;;
	6) # The five largest files grow by a line.
		find original -type f -printf '%s %p\n' | sort -rn | sed -n '1,5s/[0-9]* //p' |
			while read -r large; do echo "# edit $1" >>"$large"; done
		;;
	*) echo "# edit $1" >>"$file" ;;
	esac
	publish_as_revision $1
}

assert_all_members_show() {
	for m in $m1 $m2 $m3; do
		describe_published $m/@$1/etc | diff expected.$1 -
	done
}
