# Turns the pages of the manual into the rows of `topics` (topics.h), with one row per heading.
FNR == 1 {
	file = FILENAME
	sub(/^.*\//, "", file)
	page = substr(file, 1, length(file) - length(".md"))
}
/^```/ { fenced = !fenced }
!fenced && /^#+ / {
	# GitHub forms this anchor for the heading.
	anchor = tolower(substr($0, length($1) + 2))
	gsub(/[^a-z0-9_ -]/, "", anchor)
	gsub(/ /, "-", anchor)
	words = "-" anchor
	gsub(/-(a|an|the)-/, "-", words)
	words = substr(words, 2)
	if (NR > 1) print "NULL}},"
	printf "{\"docs/%s\", \"%s\", ", FNR == 1 ? page : words, words
	printf "\"%s\", \"%s\", %d, (const char *const[]){\n", file, anchor, length($1)
}
{
	gsub(/[\\"?]/, "\\\\&")
	print "\"" $0 "\","
}
END { print "NULL}}," }
