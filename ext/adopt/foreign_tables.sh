#!/bin/sh
# Usage: foreign_tables.sh FILE. This script is built into tallyctl.
# Fails if nftables has a table or chain that neither FILE nor its includes define. Chains count
# too, because Docker adds its own to tables with common names, such as "ip nat".

# Prints the files after $1 without comments, and follows their includes to the depth $1.
expand() (
	depth=$1
	shift
	[ $# -gt 0 ] && [ "$depth" -gt 0 ] || exit 0
	sed 's/#.*//' -- "$@"
	# shellcheck disable=SC2046 # An include may be a pattern.
	expand $((depth - 1)) $(sed -n 's/^\s*include\s*"\([^"]*\)".*/\1/p' -- "$@")
)

cd "${1%/*}" && loaded=$(nft list chains) || exit
defined=$(expand 8 "$1")
echo "$loaded" | while read -r kind first second _; do
	case "$kind $first" in
	"table ip") pattern="table\s+(ip\s+)?$second" ;;
	table*) pattern="table\s+$first\s+$second" ;;
	chain*) pattern="chain\s+(\S+\s+){0,2}$first" ;;
	*) continue ;;
	esac
	printf '%s\n' "$defined" | grep -Eq "$pattern(\s|[{;]|$)" || exit
done
