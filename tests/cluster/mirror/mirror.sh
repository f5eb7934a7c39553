# shellcheck shell=sh
# The scripts of test_mirror.c. See tests/lib/script.h.

create_mirrored_and_hidden_files() {
	cd $m1
	mkdir -p web/sub tls/web tls/db db
	echo one >web/f
	echo crt >tls/web/crt
	echo HIDDEN >db/HIDDEN
	echo HIDDEN >tls/db/key
	setfattr -n user.a -v HIDDEN tls
	head -c 1000000 /dev/urandom >web/big
	ln -s f web/link
}

corrupt_one_byte_in_the_store_of_n2() {
	at=$(grep -abo NEEDLE $d2/store/data.mdb | sed -n '100s/:.*//p')
	printf X | dd of=$d2/store/data.mdb bs=1 seek=$at conv=notrunc status=none
}
