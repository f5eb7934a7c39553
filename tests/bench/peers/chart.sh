#!/bin/sh
# Draws docs/speed.svg from speed.tsv, which `make bench-peers` writes. The first line of that file
# is the caption. The chart has a background of its own, so it is legible on light and dark pages.
set -eu
cd "$(dirname "$0")"
svg=$(gnuplot <<'END'
set terminal svg size 760,700 font "Helvetica,Arial,sans-serif,13" noenhanced background "#f6f8fa"
set datafile separator tab
set style fill solid noborder
unset border
unset xtics
set ytics scale 0 nomirror
set xrange [0:1.2 * system("cut -s -f 3- speed.tsv | xargs -n 1 | sort -n | tail -n 1")]
set yrange [5.5:-0.5]

array names[4] = ["tallyfs (default)", "tallyfs (leased)", "GlusterFS", "MooseFS"]
array colors[4] = ["#0b5cad", "#6cb4f5", "#d97706", "#8c959f"]
rows(group) = sprintf("< awk -F '\\t' '$2 == \"%s\"' speed.tsv", group)
y(row, bar) = row + 0.2 * (bar - 2.5)

set multiplot
set tmargin at screen 0.86
set bmargin at screen 0.31
set label 1 "Time in milliseconds (shorter is better)" at screen 0.5,0.97 center font ",16"
set label 2 system("head -n 1 speed.tsv") at screen 0.5,0.02 center textcolor "#57606a"
set key at screen 0.5,0.95 center top vertical maxrows 1 reverse Left samplen 1 width -3
do for [panel = 0:1] {
	group = panel ? "write" : "read"
	set label 3 (panel ? "Changing 100 files (vim: one)" : "Reading 500 to 1,000 files") \
		at graph 0,1.03 font ",14"
	set lmargin at screen (panel ? 0.64 : 0.17)
	set rmargin at screen (panel ? 0.99 : 0.52)
	plot for [i = 1:4] rows(group) \
		using (0):0:(0):(column(i + 2)):(y($0, i) - 0.09):(y($0, i) + 0.09):ytic(1) \
		with boxxyerror linecolor rgb colors[i] title names[i], \
	     for [i = 1:4] rows(group) using (column(i + 2)):(y($0, i)):(strcol(i + 2)) \
		with labels left offset 0.2,0 font ",11" notitle
	unset key
	unset label
}

# The stale reads are a table, because a bar of length 0 would be invisible.
set lmargin at screen 0.36
set rmargin at screen 0.99
set tmargin at screen 0.2
set bmargin at screen 0.06
set xrange [0.5:4.5]
set yrange [3.5:-0.5]
set label 1 "Stale answers in 8 tries, just after another machine's change (0 is best)" \
	at screen 0.5,0.26 center font ",16"
do for [i = 1:4] {
	set label i + 1 names[i] at first i, graph 1.12 center textcolor "#57606a"
}
plot for [i = 1:4] rows("stale") \
	using (i):0:(strcol(i + 2)):(column(i + 2) > 0 ? 0xcf222e : 0x1a7f37):ytic(1) \
	with labels font ",15" textcolor rgb variable
unset multiplot
END
)
# The repository allows neither long lines nor trailing blanks.
echo "$svg" | tr -s '\t ' ' ' | fold -s -w 100 | sed 's/ *$//; /^$/d' >../../../docs/speed.svg
