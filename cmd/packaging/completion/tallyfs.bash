# bash completion for tallyfs(8)

_tallyfs() {
	local line=${COMP_LINE:0:COMP_POINT} how=(-d) kept=
	local cur=${line##* }
	if [[ $line =~ \ -[fd]*o\ *([^ ]*)$ ]]; then
		local option=${BASH_REMATCH[1]##*,}
		# bash replaces what follows the last "=" or ":", which can include earlier options.
		kept=${cur##*[=:]}
		cur=${option#*=}
		kept=${kept%"$cur"}
		compopt -o nospace 2>/dev/null
		case $option in
		consistency=*) how=(-W 'linearizable leased serial') ;;
		degraded=*) how=(-W 'fail serial') ;;
		secret=*) how=(-f) ;;
		etcd_tls=*) how=(-d -W off) ;;
		etcd_client_certs=*) how=(-W 'required optional') ;;
		*=*) how=(-W '') ;;
		*) how=(-W 'consistency= degraded= name= cluster= mirror= listen= client= metrics=
			secret= timeout= heartbeat= election= lock_ttl= publish_idle= max_file=
			quota= retain= rev_mark= inotify snapshot_rate= existing nomount
			ro rw remount allow_other allow_suid allow_dev acl noacl auto_unmount
			keep_mount= noallow_other context= fscontext= defcontext= rootcontext=
			etcd= etcd_tls= etcd_client_certs= etcd_root= fsname=
			max_threads= max_read=') ;;
		esac
	elif [[ $cur == -* ]]; then
		how=(-W '-o -f -d -V -h --version --help')
	fi
	[[ ${how[0]} == -W ]] || compopt -o filenames 2>/dev/null
	mapfile -t COMPREPLY < <(compgen -P "$kept" "${how[@]}" -- "$cur")
}

complete -F _tallyfs tallyfs
