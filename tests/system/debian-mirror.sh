#!/bin/sh
# debian-mirror.sh: prints MIRROR, or else the address from which apt on this machine gets Debian.
set -eu
known_mirror() {
	apt-get indextargets --format '$(REPO_URI)' 'Origin: Debian' 'Label: Debian' | head -n 1
}
[ -n "${MIRROR:-$(known_mirror)}" ] || apt-get update -qq >&2
mirror=${MIRROR:-$(known_mirror)}
[ -n "$mirror" ] || { echo "apt knows no source of Debian: set MIRROR=URL" >&2; exit 1; }
echo "$mirror"
