# FROM=code TO=code awk -f plant.awk SOURCE...: prints the path of the source file that contains
# FROM, and then that file with FROM replaced by TO. White space in FROM is ignored. The exit status
# is 1 unless FROM occurs exactly once.

# A regular expression for the text, whatever white space is in it.
function loose(text,    i, c, out) {
	gsub(/[ \t\n]/, "", text)
	for (i = 1; i <= length(text); i++) {
		c = substr(text, i, 1)
		out = out (i > 1 ? "[ \t\n]*" : "") \
			(c ~ /[A-Za-z0-9_]/ ? c : c ~ /[\\^]/ ? "\\" c : "[" c "]")
	}
	return out
}
function look(    at) {
	while (match(substr(text, at + 1), from)) {
		found++
		planted = path "\n" substr(text, 1, at + RSTART - 1) ENVIRON["TO"] \
			substr(text, at + RSTART + RLENGTH)
		at += RSTART + RLENGTH - 1
	}
}
BEGIN { from = loose(ENVIRON["FROM"]) }
FNR == 1 { look(); text = ""; path = FILENAME }
{ text = text $0 "\n" }
END {
	look()
	if (found != 1) exit 1
	printf "%s", planted
}
