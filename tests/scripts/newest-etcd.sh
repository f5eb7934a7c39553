#!/bin/sh
# newest-etcd.sh DIRECTORY: unpacks the etcd of Debian unstable there, unless it is there already.
# The script installs nothing.
set -eu
[ ! -x "$1/usr/bin/etcd" ] || exit 0
mkdir -p "$1/lists/partial"
cd "$1"

unstable() {
	apt-get -o Dir::Etc::SourceList="$PWD/sources.list" -o Dir::Etc::SourceParts=/dev/null \
		-o Dir::State::Lists="$PWD/lists" -o Dir::State::status="$PWD/status" \
		-o Dir::Cache="$PWD" -qq "$@"
}

: >status
archive=$(apt-get indextargets --format '$(REPO_URI)' 'Component: main' 'Label: Debian')
echo "deb $(echo "$archive" | head -1) sid main" >sources.list
unstable update
unstable download etcd-server
dpkg -x etcd-server_*.deb .
