# shellcheck shell=sh
# The scripts of test_exclusive_create.c.

# Makes src and src.tar: 20 directories, each with 8 files and a symbolic link.
make_source_tree() {
	for d in $(seq 20); do
		mkdir -p src/$d
		ln -s 1 src/$d/link
		for f in $(seq 8); do
			echo $d $f >src/$d/$f
		done
	done
	chmod 640 src/1/1
	chmod 755 src/1/2
	tar cf src.tar src
}

modes_and_times() { find $1 -type f -printf '%P %m %Ts\n' | sort; }

assert_copy_of_source() {
	diff -r src $1
	expect_output "$(modes_and_times src)" modes_and_times $1
}
