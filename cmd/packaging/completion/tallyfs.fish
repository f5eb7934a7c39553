# fish completion for tallyfs(8) and tallyctl(1). The programs find the candidates themselves.

function __tallyfs_complete
    set -l line (commandline -opc | string replace -r '^~/' $HOME/)
    set -l word (commandline -ct | string unescape)
    set -l answer ($line[1] --complete $line[2..] "$word" 2>/dev/null)
    set -l typed "$answer[2]"
    set -l found $answer[3..]
    set -l quoted (string escape -n -- $typed | string replace -r '^\\\\~' '~')
    switch "$answer[1]"
        case files
            set -a found (complete -C "__tallyfs_any_file $quoted")
        case directories
            set -a found (complete -C "__tallyfs_any_file $quoted" | string match '*/')
        case commands
            set -a found (complete -C "$quoted")
    end
    set -l size (math (string length -- "$word") - (string length -- $typed))
    set -l head (string sub -l $size -- "$word")
    string join \n -- "$head"$found
end

complete -c tallyfs -c tallyctl -e
complete -c tallyfs -c tallyctl -f -a '(__tallyfs_complete)'
