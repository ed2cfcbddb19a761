# shellcheck shell=sh
# A server answers nobody during its last save. Only the kernel shows how far that has come.

# DIRECTORY: for each data file below it that is being saved or loaded, prints the port, saves or loads, the bytes so far, and the
# bytes in all. For a save, these are the bytes of the last snapshot.
file_work() {
    work_root=$(cd "$1" 2>/dev/null && pwd -P) || return 0
    # shellcheck disable=SC2012  # names under /proc are plain
    ls -l /proc/[0-9]*/cwd 2>/dev/null | root=$work_root/ awk '
        index($0, " -> " ENVIRON["root"]) && match($0, /\/proc\/[0-9]+/) {
            process = substr($0, RSTART, RLENGTH); sub(/.*\//, ""); print process, $0
        }' | while read -r work_process work_port; do
        open_data_files "$work_process" "$work_port"
    done
}

open_data_files() { # /proc/PID PORT
    # shellcheck disable=SC2012
    ls -l "$1/fd" 2>/dev/null | awk '
        { fd = $0; sub(/ -> .*/, "", fd); sub(/.* /, "", fd) }
        /^l-w.*\/temp-(rewriteaof-)?[0-9]+\.(rdb|aof)$/ { print "saves", fd }
        /^lr-.*\.(rdb|aof)$/ { print "loads", fd }' | while read -r work_verb work_fd; do
        read -r _ work_done <"$1/fdinfo/$work_fd" || continue
        if [ "$work_verb" = loads ]; then
            work_total=$(stat -L -c %s "$1/fd/$work_fd")
        else
            work_total=$(stat -c %s "$1/cwd/dump.rdb")
        fi
        echo "$2 $work_verb $work_done ${work_total:-0}"
    done 2>/dev/null
}
