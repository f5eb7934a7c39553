#!/bin/sh
# The application of podman.sh and compose.yaml. It saves numbered files, and reads each one back.
trap exit TERM
dir=/mnt/shared/app
until [ -d $dir ] || (cd /mnt/shared && [ -e @status ] && mkdir app); do sleep 1; done
run=$(date +%s) count=0
while sleep 0.1; do
	count=$((count + 1))
	name=$run-$count
	# A shell's ">" ignores the errors of close(2), and dd reports them.
	echo $name | dd of=$dir/$name conv=fsync status=none || continue
	echo "saved $name"
	text=$(cat $dir/$name) && echo "read $name: $text"
done
