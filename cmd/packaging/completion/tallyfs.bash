# bash completion for tallyfs(8) and tallyctl(1). The programs find the candidates themselves.

_tallyfs() {
	local words answer word quote=
	# Without -r, read removes the backslashes. The dot keeps an empty last word.
	IFS=$' \t\n' read -a words <<<"${COMP_LINE:0:COMP_POINT}."
	words[-1]=${words[-1]%.}
	words=("${words[@]/#\~\//$HOME/}")
	# bash replaces only $2, which begins after the last "=" or ":", or after an open quote.
	if [[ ${words[-1]} == [\"\']* ]]; then
		words[-1]=${words[-1]:1}
		quote=open
	fi
	mapfile -t answer < <("${words[0]}" --complete "${words[@]:1}" 2>/dev/null)
	local typed=${answer[1]-} found=("${answer[@]:2}") replaced=${2//\\/} kind=
	local head=${words[-1]%"$typed"} kept=${words[-1]%"${replaced/#\~\//$HOME/}"}
	case ${answer[0]-} in files) kind=-f ;; directories) kind=-d ;; commands) kind=-c ;; esac
	if [[ $kind ]]; then
		compopt -o filenames
		mapfile -t -O "${#found[@]}" found < <(compgen "$kind" -- "$typed")
	fi
	COMPREPLY=()
	# The quoting below does not hold inside quotes.
	[[ $quote && ! $kind ]] && return
	for word in "${found[@]}"; do
		[[ $word == *[/=] || ($1 == *tallyfs && $word != -*) ]] && compopt -o nospace
		word=$head$word
		word=${word#"$kept"}
		# Any user of the cluster can choose the name of a key, so it must be quoted.
		[[ $kind ]] || { printf -v word %q "$word" && word=${word//\\,/,}; }
		COMPREPLY+=("$word")
	done
}

complete -F _tallyfs tallyfs tallyctl
