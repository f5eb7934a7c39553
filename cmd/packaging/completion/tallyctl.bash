# bash completion for tallyctl(1). The helpers use the local variables of _tallyctl.

_tallyctl_words() {
	mapfile -t -O "${#COMPREPLY[@]}" COMPREPLY < <(compgen -W "$1" -- "$cur")
}

# -f: files, -d: directories, -c: commands
_tallyctl_local() {
	compopt -o filenames 2>/dev/null
	mapfile -t -O "${#COMPREPLY[@]}" COMPREPLY < <(compgen "$1" -- "$cur")
}

_tallyctl_ask() {
	"${words[0]}" "${reach[@]}" --timeout 1s "$@" 2>/dev/null
}

# Completes key names. Any user of the cluster can choose these names, so they must never reach
# compgen -W, which expands its words.
_tallyctl_keys() {
	local key rest typed=${cur//\\/}
	while IFS= read -r key; do
		[[ $key == "$typed"* ]] || continue
		rest=${key#"$typed"}
		[[ $rest == */* ]] && key=$typed${rest%%/*}/
		printf -v key %q "$key"
		COMPREPLY+=("${key#"$kept"}")
	done < <(_tallyctl_ask get --prefix --keys-only --consistency serial --limit 10000 \
		-- "$typed")
	[[ ${COMPREPLY[0]-} == */ ]] && compopt -o nospace 2>/dev/null
}

# Completes a PATH. Inside a mount, and after / or a dot, a PATH is a file name of the shell.
_tallyctl_paths() {
	if [[ $cur == [/.]* || $(findmnt -nfo FSTYPE -T . 2>/dev/null) == fuse.tallyfs ]]; then
		_tallyctl_local -f
	else
		_tallyctl_keys
	fi
}

_tallyctl_members() {
	local name _
	while read -r _ name _; do
		[[ $name == "$cur"* ]] && printf -v name %q "$name" && COMPREPLY+=("$name")
	done < <(_tallyctl_ask member list)
}

_tallyctl_options() {
	_tallyctl_words '--endpoints --secret --balance --timeout --output --json --help --version'
	case ${args[0]-} in
	init)
		_tallyctl_words '--name --address --data --config --options --no-service
			--foreground --from'
		;;
	join)
		_tallyctl_words '--name --address --data --config --options --no-service
			--foreground --replace --witness'
		;;
	token) _tallyctl_words '--ttl --once --mirror --only' ;;
	mirror) _tallyctl_words '--only --missing' ;;
	get) _tallyctl_words '--prefix --rev --consistency --limit --keys-only --count-only' ;;
	del) _tallyctl_words --recursive ;;
	log) _tallyctl_words '--patch --all --since --limit' ;;
	diff) _tallyctl_words --keys-only ;;
	rollback | undo) _tallyctl_words --dry-run ;;
	adopt) _tallyctl_words '--dry-run --force' ;;
	publish) _tallyctl_words '--chown --chmod --dry-run --confirm --exclude --wait' ;;
	watch) _tallyctl_words '--prefix --rev' ;;
	on-change)
		_tallyctl_words '--settle --test --verify --rolling --max-time --ttl
			--initial --exclude'
		;;
	status) _tallyctl_words --watch ;;
	member) _tallyctl_words --learner ;;
	recover) _tallyctl_words '--address --before' ;;
	backup) _tallyctl_words --consistency ;;
	snapshot) _tallyctl_words '--consistency --etcd-root --quota' ;;
	esac
}

_tallyctl_value() {
	case $option in
	--endpoints) _tallyctl_local -d ;;
	--secret | --from) _tallyctl_local -f ;;
	--data | --config) _tallyctl_local -d ;;
	--only) if [[ $cur == /* ]]; then _tallyctl_local -f; else _tallyctl_keys; fi ;;
	--test | --verify) _tallyctl_local -c ;;
	--balance) _tallyctl_words 'round_robin random least_connections weighted' ;;
	--output) _tallyctl_words 'text json' ;;
	--consistency) _tallyctl_words 'serial linearizable' ;;
	esac
}

_tallyctl_argument() {
	case ${#args[@]}:${args[0]-}:${args[1]-} in
	0:*) _tallyctl_words 'init token join leave show blame undo
		get put del log diff rollback publish adopt watch on-change status
		member mirror doctor move-leader lease compact endpoint
		backup snapshot renumber recover etcd-auth' ;;
	1:init: | 2:join:*) _tallyctl_local -d ;;
	1:token:) _tallyctl_words 'list revoke' ;;
	1:member:) _tallyctl_words 'list add update promote remove' ;;
	1:mirror:) _tallyctl_words 'key list revoke forget reset' ;;
	1:etcd-auth:) _tallyctl_words disable ;;
	1:lease:) _tallyctl_words 'list revoke' ;;
	1:endpoint:) _tallyctl_words 'status health hash' ;;
	1:snapshot:) _tallyctl_words 'save restore status' ;;
	1:publish:) _tallyctl_words confirm && _tallyctl_local -d ;;
	2:publish:confirm) ;;
	1:adopt:) _tallyctl_local -d ;;
	2:adopt:*) _tallyctl_keys ;;
	1:get: | 1:put: | 1:del: | 1:watch:)
		if [[ $cur == /* ]]; then _tallyctl_local -f; else _tallyctl_keys; fi
		;;
	1:log: | 1:blame: | 1:undo: | 1:rollback: | 1:on-change: | [23]:diff:* | 2:publish:*)
		_tallyctl_paths
		;;
	1:move-leader: | 2:member:update | 2:member:promote | 2:member:remove) _tallyctl_members ;;
	1:recover: | 1:renumber: | 3:snapshot:restore) _tallyctl_local -d ;;
	2:on-change:*) _tallyctl_local -c ;;
	1:backup: | 2:snapshot:* | *:on-change:?*) _tallyctl_local -f ;;
	esac
}

_tallyctl() {
	local words=() args=() reach=() word cur kept option= ended= glue=
	COMPREPLY=()
	# bash has split the words at "=" and ":". It replaces only the last part.
	for word in "${COMP_WORDS[@]:0:COMP_CWORD+1}"; do
		if [[ $glue || $word == [=:] ]]; then words[-1]+=$word; else words+=("$word"); fi
		if [[ $word == [=:] ]]; then glue=yes; else glue=; fi
	done
	cur=${words[-1]}
	kept=${cur%"${cur##*[=:]}"}
	for word in "${words[@]:1:${#words[@]}-2}"; do
		case $ended${option:+$option=}$word in
		--endpoints=* | --secret=*) reach+=($option "${word/#\~\//$HOME/}") ;;
		--endpoints | --secret | --balance | --timeout | --output | --rev | \
			--consistency | --limit | --before | \
			--address | --name | --data | --config | \
			--options | -o | --replace | --mirror | --only | --ttl | --from | \
			--etcd-root | --quota | --chown | --chmod | \
			--since | --confirm | --exclude | --settle | --verify | --max-time | --test)
			option=$word
			continue
			;;
		--) ended=yes ;;
		-?*) ;;
		*) args+=("$word") ;;
		esac
		option=
	done
	[[ $ended$cur == --*=* ]] && option=${cur%%=*} cur=${cur#*=}
	if [[ $option ]]; then
		_tallyctl_value
	elif [[ $ended$cur == -* ]]; then
		_tallyctl_options
	else
		_tallyctl_argument
	fi
	return 0
}

complete -F _tallyctl tallyctl
