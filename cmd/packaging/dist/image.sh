#!/bin/sh
# image.sh STATIC VERSION ARCH FILE: writes an OCI image with the programs of the folder STATIC.
# SOURCE_DATE_EPOCH is the date of the image and of its files.
set -eu
umask 022
static=$1 version=$2 arch=$3 file=$4
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root out=$work/out

archive() {
	tar --format=ustar --sort=name --owner=0 --group=0 --numeric-owner \
		--mtime="@$SOURCE_DATE_EPOCH" "$@"
}
digest() { sha256sum <"$1" | cut -d' ' -f1; }

# blob FILE TYPE adds a file to the image, and prints its descriptor.
blob() {
	cp "$1" "$out/blobs/sha256/$(digest "$1")"
	jq -n --arg type "$2" --arg digest "sha256:$(digest "$1")" \
		--argjson size "$(wc -c <"$1")" '{mediaType: $type, $digest, $size}'
}

mkdir -p "$out/blobs/sha256" "$root/etc" "$root/mnt" "$root/run" "$root/var/lib"
mkdir -m 1777 "$root/tmp"
mkdir -m 700 "$root/var/lib/tallyfs"
install -D -m 755 -t "$root/usr/bin" "$static/tallyfs" "$static/tallyctl"
install -D -m 644 -t "$root/usr/share/doc/tallyfs" "$static/LIBRARIES"
echo 'root:x:0:0:root:/:/sbin/nologin' >"$root/etc/passwd"
echo 'root:x:0:' >"$root/etc/group"
archive -cf "$work/layer.tar" -C "$root" etc mnt run tmp usr var
gzip -9nk "$work/layer.tar"

jq -cn --arg arch "$arch" --arg version "$version" \
	--arg layer "sha256:$(digest "$work/layer.tar")" '
	(env.SOURCE_DATE_EPOCH | tonumber | todate) as $created | 1000000000 as $second | {
	$created, architecture: $arch, os: "linux",
	config: {
		Env: ["PATH=/usr/bin"],
		Cmd: ["tallyctl", "--help"],
		Volumes: {"/var/lib/tallyfs": {}},
		Healthcheck: {
			Test: ["CMD", "tallyctl", "--endpoints", "/var/lib/tallyfs",
				"status", "--health"],
			Interval: (10 * $second), Timeout: (10 * $second),
			StartPeriod: (60 * $second), Retries: 3
		},
		Labels: {
			"org.opencontainers.image.title": "tallyfs",
			"org.opencontainers.image.version": $version
		}
	},
	rootfs: {type: "layers", diff_ids: [$layer]},
	history: [{$created, created_by: "make dist"}]
}' >"$work/config"

# OCI has no health checks, so podman 4.3 reads one only from an image with Docker's media types.
docker=application/vnd.docker
manifest=$docker.distribution.manifest.v2+json
config=$(blob "$work/config" $docker.container.image.v1+json)
layer=$(blob "$work/layer.tar.gz" $docker.image.rootfs.diff.tar.gzip)
jq -cn --arg type $manifest --argjson config "$config" --argjson layer "$layer" \
	'{schemaVersion: 2, mediaType: $type, $config, layers: [$layer]}' >"$work/manifest"

name=localhost/tallyfs:$version
blob "$work/manifest" $manifest | jq -c --arg name "$name" --arg arch "$arch" '{
	schemaVersion: 2,
	mediaType: "application/vnd.oci.image.index.v1+json",
	manifests: [. + {
		platform: {architecture: $arch, os: "linux"},
		annotations: {
			"org.opencontainers.image.ref.name": $name,
			"io.containerd.image.name": $name
		}
	}]
}' >"$out/index.json"
echo '{"imageLayoutVersion":"1.0.0"}' >"$out/oci-layout"
# Docker before version 25 reads only this file.
jq -c --arg name "$name" 'def file: "blobs/" + (.digest | sub(":"; "/"));
	[{Config: (.config | file), RepoTags: [$name], Layers: [.layers[] | file]}]' \
	"$work/manifest" >"$out/manifest.json"
archive -cf "$file" -C "$out" blobs index.json manifest.json oci-layout
