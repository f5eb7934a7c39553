#!/bin/sh
# build.sh BUILD: `make site`. Collects the pages in BUILD/site-source, and builds BUILD/site.
# The pages keep their paths from the source tree, so relative links between them stay valid.
set -eu
cd "$(dirname "$0")/../../.."
mkdir -p "$1"
build=$(realpath "$1")
export SITE_SOURCE="$build/site-source"
rm -rf "$SITE_SOURCE"
mkdir "$SITE_SOURCE"
cp -R ./*.md docs "$SITE_SOURCE"

# Each man page becomes a page of preformatted text, such as docs/man/tallyctl.1.md.
for page in docs/man/*.[1-8]; do
	name=${page##*/}
	{
		printf '# %s(%s)\n\n```\n' "${name%.*}" "${name##*.}"
		groff -t -man -Tascii -P-cbou -rHY=0 "$page"
		echo '```'
	} >"$SITE_SOURCE/$page.md"
	rm "$SITE_SOURCE/$page"
done

PYTHONDONTWRITEBYTECODE=1 mkdocs build --strict -f cmd/packaging/site/mkdocs.yml -d "$build/site"
echo "Open file://$build/site/index.html in a browser."
