# shellcheck shell=sh
# The ordinary ways to save a file, for test_ways_to_save.c. These functions run with `set -e`.
#
# Each way has a file of its own name, which holds "old", and tries to make its last line "new".
ways="group redirect append tee cp install mv sed vim flock"

prepare() {
	echo new >new
	for way in $ways; do echo old >$m1/$way; done
}

save_by() {
	f=$2/$1
	case $1 in
	group) sh -c '{ echo "#"; sed s/new/#/ new; echo new; } >$0' $f ;;
	redirect) sh -c 'echo "$(cat new)" >$0' $f ;;
	append) sh -c 'echo "$(cat new)" >>$0' $f ;;
	tee) tee $f <new >/dev/null ;;
	cp) cp new $f ;;
	install) install -m 644 new $f ;;
	mv) cp new $f.new && mv $f.new $f ;;
	sed) sed -i -e 'r new' $f ;;
	vim) vim -Nesn -u NONE -i NONE -c '$r new' -c w -c 'q!' $f </dev/null ;;
	flock) flock $f sh -c 'old=$(cat $0) && echo "$old
$(cat new)" >$0' $f ;;
	esac
}

# try_all MOUNT tries each way there, and records its exit status.
try_all() {
	for way in $ways; do
		[ $way != vim ] || command -v vim >/dev/null || continue
		status=0
		save_by $way $1 2>said.$way || status=$?
		echo $status >status.$way
	done
}

# Prints the ways that have exited with 0.
accepted() { echo $(grep -lx 0 status.* | cut -d. -f2); }

# Once the cluster is healthy again, this prints each way that has broken its promise.
judge() {
	echo later >$m1/later
	for way in $ways; do
		[ -e status.$way ] || continue
		last=$(tail -n 1 $m1/$way 2>&1) || last=missing
		case $(cat status.$way):$last in
		0:new) echo "$way: saved" >>table ;;
		[1-9]*:old) echo "$way: refused" >>table ;;
		*) echo "$way: status $(cat status.$way), and $last" | tee -a table ;;
		esac
	done
}

# Leaves about 2,500 bytes free. The new content has 2,000 bytes, which take a page of 4 KiB.
fill_quota() {
	head -c 2000 /dev/zero | tr '\0' '#' >new
	printf '\nnew\n' >>new
	for i in 1 2 3 4 5 6 7 8 9; do echo >$m1/fill-gap$i; done
	for size in 100000 5000 1; do
		head -c $size /dev/zero >piece
		while i=$((i + 1)) && cp piece $m1/fill$i; do :; done
	done 2>/dev/null
	rm $m1/fill-gap*
}
