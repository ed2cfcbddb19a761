# shellcheck shell=sh disable=SC2034,SC2154
# --- the verbs that a deploy runs on a host, as root -----------------------------------------------------------------------

write_mark() { write_as_user "$data/$marker" "$mark${place:+$newline$place}" || unwritable "$data"; }

# Tests the directory as the user of the server: write, sync, rename, lock, read and remove a file.
check_use() {
    # shellcheck disable=SC2016  # expanded by the inner shell
    said=$(as_user sh -c 'f=$1/.shardwright-probe
        echo probe | cat >"$f.new" && sync -d "$f.new" && mv -f "$f.new" "$f" || exit 1
        ! command -v flock >/dev/null || flock -n "$f" true || { echo "it can not be locked"; exit 1; }
        [ "$(cat "$f")" = probe ] || { echo "it does not read back"; exit 1; }
        rm -f "$f"' sh "$data" 2>&1) && return 0
    unusable "$said"
}

adopt() { # PORT
    check_mark
    check_owner
    check_use
    [ "$found" ] && [ "$was" = "$place" ] || write_mark
    share_copy
    [ -f "$expected" ] || write_file "$expected" "$mark" 022 || unwritable "$config_root" config
}

moved() { # PORT
    check_mark
    read_mark
    [ "$found" != "$mark" ] || write_mark
}

# Servers that an earlier version started have no mark. Without it, a crash would look like a normal end.
mark_running() { # PORT
    check_owner
    server_runs && [ ! -e "$running" ] || return 0
    { write_as_user "$life" "$pid" && write_as_user "$running" "$pid"; } || unwritable "$running"
}

share_copy() { # After a change of the address, `check_whose` reads it as the service's user.
    [ "$switch_by" != nothing ] && [ -f "$copy" ] && [ ! -L "$copy" ] || return 0
    { chgrp "$user" "$copy" && chmod 0640 "$copy"; } ||
        refuse config-dir-unwritable "$copy can't be given to the group $user" "look at its file system, owner and mode"
}

say_nodes() { # PORT
    (read_mark && [ "${was:-$place}" != "$place" ] && printf 'moved\t%s\t%s\t%s\n' "$1" "$was" "${place:-a local disk}")
    second=$copy
    [ -s "$copy" ] || second=/dev/null
    # The empty line also gives a line for a file that can't be read.
    {
        read -r state id
        read -r copied copied_id
        read -r same
    } <<EOF
$({ echo && [ -s "$nodes" ] && as_user cat "$nodes"; } | read_nodes - "$second")
EOF
    [ "$state" = whole ] || [ ! -s "$nodes" ] || as_user head -c 1 "$nodes" >/dev/null 2>&1 || state=unreadable
    ! refused_before || state=damaged id=
    [ "$state" = whole ] || same=
    [ -s "$nodes" ] || state=lost id=
    if [ "$state" != whole ] && list=$(revivable_nodes "$data"); then # its next start needs no help
        state=whole id=$(printf '%s\n' "$list" | awk '$3 ~ /myself/ { print $1 }')
    fi
    [ -s "$copy" ] || copied=lost copied_id=
    printf 'nodes\t%s\t%s\t%s\t%s\t%s\t%s\n' "$1" "$state" "$id" "$copied" "$copied_id" "$same"
    ! watcher_is_gone "$data" || printf 'unwatched\t%s\n' "$1"
}

keep() { # PORT=ID
    state_of "$nodes"
    refuse_missing "${1%%=*}"
    [ "$state $id" = "whole ${1#*=}" ] ||
        refuse nodes-conf-unlike "$nodes is $state and names '$id', wanted ${1#*=}; it was not copied" "deploy again"
    as_user sync -d "$nodes"
    # Read it again: the server may have written it in the meantime.
    list=$(as_user cat "$nodes")
    if [ "$(printf '%s\n' "$list" | read_nodes -)" = "whole ${1#*=}" ] && ! same_as_copy "$list"; then
        write_file "$copy" "$list" || unwritable "$copy" config
    fi
    share_copy
}

same_as_copy() { [ -s "$copy" ] && [ "$(printf '%s\n' "$1" | read_nodes - "$copy" | sed -n 3p)" = same ]; } # LIST

restore() { # PORT [ID]
    check_mark
    check_owner
    ! server_runs || refuse node-running "the server on port $1 runs, pid $pid" "stop it first"
    found=$(read_nodes "$copy" 2>/dev/null)
    case $found in
    "whole ${2:-${found#whole }}") ;;
    *) refuse nodes-conf-unlike "$copy is '${found:-not there}', wanted a whole one${2:+ of $2}" "take one from a backup" ;;
    esac
    aside=$nodes.$(date +%Y%m%dT%H%M%S)
    { { [ ! -e "$nodes" ] || as_user mv "$nodes" "$aside"; } && write_as_user "$nodes" "$(cat "$copy")"; } || unwritable "$nodes"
}
