# shellcheck shell=sh
# --- whether the server can load its files ---------------------------------------------------------------------------------

# These functions change nothing. DATA is a data directory, SERVER the program, APPENDONLY what `start_appendonly` prints.

# Prints damage that shows without reading the data. A server would skip an empty base, and start without most of its keys.
evident_damage() ( # DATA APPENDONLY
    cd "$1" || exit 0
    list=appendonlydir/appendonly.aof.manifest
    if [ -f "$list" ] && [ ! -s "$list" ]; then
        echo "$list is empty"
    elif lacks_manifest . && ! first_rewrite_was_cut . "$2"; then
        echo "$list is missing"
    elif [ "$2" != yes ]; then
        [ ! -f dump.rdb ] || [ -s dump.rdb ] || echo 'dump.rdb is empty'
    elif [ -s "$list" ]; then
        parts=$(aof_files .)
        [ -n "$parts" ] || exec echo "$list names no files"
        for part in $parts; do
            [ -f "$part" ] || exec echo "$part is missing"
            case $part in *.rdb) [ -s "$part" ] || exec echo "$part is empty" ;; esac
        done
    fi
)

# Prints why the server could not load its data; nothing if it could after `repair_aof`, or if that is not known.
data_damage() ( # DATA APPENDONLY SERVER SETTINGS
    cd "$1" || exit 0
    evident_damage . "$2" | grep . && exit 0
    manifest_damage "$3" | grep . && exit 0 # the server reads it in any case
    if [ "$2" != yes ]; then
        [ ! -f dump.rdb ] || snapshot_damage dump.rdb "$3"
        exit 0
    fi
    repairable=''
    ! may_cut "$4" || repairable=$(aof_tail .)
    for part in $(aof_files .); do
        part_damage "$part" "$3" "$repairable" | grep . && break
    done
    exit 0
)

may_cut() { [ "$(value_in "$1" aof-load-truncated)" != no ]; } # SETTINGS

part_damage() { # FILE SERVER REPAIRABLE-FILES
    if [ "${1%.rdb}" != "$1" ] || [ "$(signature_of "$1")" != none ]; then
        snapshot_damage "$1" "$2"
        return
    fi
    ending=$(commands_end "$1" "$2")
    case $ending in
    garbled*) echo "$1: the commands after byte ${ending#* } can't be read" ;;
    torn*) printf '%s\n' "$3" | grep -qxF "$1" || echo "$1: it is cut short after byte ${ending#* }" ;;
    esac
}

# Prints the files that a power cut may have torn: the last one with content, and those after it. A rewrite opens a new file
# before the previous one is synced. A base was synced before the manifest named it, so it counts only if nothing follows it.
aof_tail() ( # DATA
    cd "$1" || exit 0
    files=$(aof_files .) tail=''
    for part in $files; do
        case $part in
        *.incr.aof) ;;
        *) [ "$part" = "$files" ] && [ "${part%.rdb}" = "$part" ] && [ "$(signature_of "$part")" = none ] || continue ;;
        esac
        [ -f "$part" ] || exit 0
        [ "$(content_size "$part")" = 0 ] || tail=''
        tail="$tail $part"
    done
    for part in $tail; do echo "$part"; done
)

# The server is its own checker if its name says so.
run_checker() ( # rdb|aof FILE SERVER
    program=$(command -v "$3") && scratch=$(mktemp -d 2>/dev/null) || exit 0
    checker=$scratch/valkey-check-$1.redis-check-$1
    ln -s "$program" "$checker" && timeout 150 "$checker" "$2" 2>&1 </dev/null
    rm -rf "$scratch"
)

# A file in a newer format is whole: it is the engine that is wrong.
snapshot_damage() { # FILE SERVER
    run_checker rdb "$1" "$2" | awk -v name="$1" -v signature="$(signature_of "$1")" '
        failed && reason == "" { sub(/^\[offset [0-9]*\] /, ""); reason = $0 }
        /RDB ERROR DETECTED/ { failed = 1 }
        END {
            if (reason ~ /format version/ || (signature == "unknown" && reason ~ /signature/)) exit
            if (reason != "") print substr(name ": " reason, 1, 200)
        }'
}

# The checker gets a copy of the manifest without its files, so it reads nothing else. It knows a manifest by its first line.
manifest_damage() ( # SERVER, in the data directory
    list=appendonlydir/appendonly.aof.manifest
    [ -s "$list" ] && folder=$(mktemp -d 2>/dev/null) || exit 0
    if { echo 'file none seq 1 type h' && cat "$list"; } >"$folder/manifest"; then
        ! run_checker aof "$folder/manifest" "$1" | grep -q 'FATAL AOF MANIFEST' || echo "$list is cut short or garbled"
    fi
    rm -rf "$folder"
)

# Prints how a file of commands ends, and how many of its bytes are complete commands: `whole N`; `torn N` if only a part of a
# command or transaction, or zeros, follow; otherwise `garbled N`. Prints nothing if the file can't be read in time.
# The checker is fast, but does not tell the last two apart. So `read_commands` continues where it stops.
commands_end() ( # FILE SERVER
    size=$(stat -c %s "$1") && content=$(content_size "$1") || exit 0
    checked=0
    [ "$content" = 0 ] || checked=$(run_checker aof "$1" "$2" | sed -n 's/^AOF analyzed.* ok_up_to=\([0-9]*\),.*/\1/p')
    # It takes a torn annotation for complete, also with zeros after it.
    if [ "${checked:=0}" -gt 0 ] && [ "$(byte_at "$1" $((checked - 1)))" != 10 ]; then
        checked=$((content - $(tail -c $((size - content + 1024)) "$1" | tail -n 1 | tr -d '\000' | wc -c)))
    fi
    tail -c "+$((checked + 1))" "$1" 2>/dev/null | head -c $((content - checked)) 2>/dev/null |
        read_commands "$checked" "$content" "$size"
)

# Reads commands as a server does when it loads them. awk needs short lines of text, so `;` stands for a newline.
read_commands() { # OFFSET-OF-STDIN SIZE-WITHOUT-ZEROS SIZE
    # shellcheck disable=SC2016  # for awk
    tr -c 'a-zA-Z0-9*$#\n' . 2>/dev/null | tr '\n' ';' 2>/dev/null | fold -b -w 1024 2>/dev/null |
        timeout 150 awk -v at="$1" -v content="$2" -v size="$3" '
        function finish(verdict) { printf "%s %.0f\n", verdict, complete; exit }
        function read_more(   chunk) {
            if ((getline chunk) > 0) { buffer = buffer chunk; return }
            if (at + length(buffer) != content) exit # a program before this one has failed
            finish(complete == size ? "whole" : "torn")
        }
        function skip(count) {
            while (length(buffer) < count) { count -= length(buffer); at += length(buffer); buffer = ""; read_more() }
            buffer = substr(buffer, count + 1)
            at += count
        }
        function read_line(prefixes,   line) {
            if (buffer == "") read_more()
            if (!index(prefixes, substr(buffer, 1, 1))) finish("garbled")
            while (!index(buffer, ";")) { if (length(buffer) > 1024) finish("garbled"); read_more() }
            line = substr(buffer, 1, index(buffer, ";"))
            skip(length(line))
            return line
        }
        function number_in(line) { return match(line, /^.[0-9]+/) ? substr(line, 2, RLENGTH - 1) + 0 : 0 }
        function read_command(words,   word, bytes) {
            if (words < 1) finish("garbled")
            for (word = 1; word <= words; word++) {
                bytes = number_in(read_line("$"))
                if (word == 1 && bytes <= 5) {
                    while (length(buffer) < bytes) read_more()
                    if (toupper(substr(buffer, 1, bytes)) == "MULTI") in_transaction = 1
                    if (toupper(substr(buffer, 1, bytes)) == "EXEC") in_transaction = 0
                }
                skip(bytes + 2)
            }
        }
        BEGIN {
            while (1) {
                if (!in_transaction) complete = at + 0
                header = read_line("*#")
                if (header !~ /^#/) read_command(number_in(header))
            }
        }'
}
