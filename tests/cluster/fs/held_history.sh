# shellcheck shell=sh
# The scripts of test_held_history.c. All but has_files run in the mount of the second node.

keep() { :; }
overwrite() { printf later >d/f; }
replace() { printf later >d/t && mv d/t d/f; }
move_file() { mv d/f d/g && printf later >d/g; }
move_dir() { mv d e && printf later >e/f; }
rename_file() { mv d/f d/g; }
narrow() { chmod 600 d/f; }
# The new content has the size and the mtime of the old one.
disguise() { touch -r d/f d/t && printf public >d/f && touch -r d/t d/f && rm d/t; }
delete() { rm d/f; }
delete_dir() { rm -r d; }

# The name of each directory begins with that of its change.
change_all() {
	for dir in t/*; do
		change=${dir#t/}
		(cd "$dir" && grep -q secret d/f && "${change%%-*}")
	done
}

erase() { $ctl compact now "$1" --yes; }

erase_another_file() {
	echo 1 >other
	echo 2 >other
	erase other
}

change_continued_files() {
	for file in overwritten replaced erased deleted; do grep -q secret $file; done
	printf later >overwritten
	for file in replaced erased; do
		printf later >new
		mv new $file
	done
	rm deleted
	erase erased
}

# has_files DIR 'NAME:CONTENT ...' compares a directory on both mounts.
has_files() {
	for mount in "$m1" "$m2"; do
		found=$(cd "$mount/$1" && grep -r . | sort | xargs)
		echo "$mount/$1 has '$found'"
		test "$found" = "$2" || return 1
	done
}
