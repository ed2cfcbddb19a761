# shellcheck shell=sh disable=SC2034,SC2154
# --- a nodes.conf that a power cut has emptied -----------------------------------------------------------------------------

# The server replaces nodes.conf without always syncing it. On XFS, a power cut in the next half minute then leaves it empty.
# The copy of the last deploy may be from before a failover. So a process beside the server syncs the file within a second of
# each change, and keeps a copy. Its first line is the token of this start: see `synced_nodes`.
watch_nodes() { # DATA TOKEN
    [ "$(stat -f -c %T "$1")" != tmpfs ] || return 0 # nothing there survives a power cut
    copy_nodes "$1" "$2"
    (cd / && exec </dev/null >/dev/null 2>&1 && { tend_nodes "$1" "$2" & })
}

tend_nodes() { # DATA TOKEN
    copied_version=''
    while sleep 1 && [ -e "/proc/$$/cwd" ]; do
        version=$(stat -c '%i %s %y' "$1/nodes.conf")
        [ "$version" = "$copied_version" ] || ! copy_nodes "$1" "$2" || copied_version=$version
    done
}

copy_nodes() ( # DATA TOKEN: a copy that can't be kept current is removed
    if [ -s "$1/nodes.conf" ] && list=$(cat "$1/nodes.conf") && is_node_list "$list"; then
        write_file "$1/.shardwright-nodes" "$2$newline$list" && sync -d "$1/nodes.conf" && exit 0
    fi
    rm -f "$1/.shardwright-nodes"
    exit 1
)

is_node_list() { [ "$(printf '%s\n' "$1" | read_nodes -)" != damaged ]; } # TEXT

# Whether a server that starts with this list could take slots from a newer owner. Otherwise, its old epoch loses.
# While slots move, a second is enough for them to change their owner. Of two primaries with one epoch, one takes a new epoch.
may_win_slots() { # LIST
    printf '%s\n' "$1" | awk '
        $3 ~ /myself,master/ && NF > 8 { epoch = $7; moving = /-[<>]-/ }
        $3 ~ /master/ { primaries[$7]++ }
        END { exit !(moving || primaries[epoch] > 1) }'
}

revivable_nodes() ( # DATA: prints the copy if `revive_nodes` would use it
    list=$(synced_nodes "$1") && is_node_list "$list" && ! may_win_slots "$list" && printf '%s\n' "$list"
)

# The copy may lack the last second, in which this server may have been elected. So the other servers get 10 s to say so.
revive_nodes() {
    list=$(revivable_nodes "$data") || return 0
    unheard=$(printf '%s\n' "$list" | awk "$place_of"' NF >= 8 && $3 !~ /myself|noaddr|handshake/ { print place_of($2) }')
    deadline=$(($(ticks) + 1000))
    while [ -n "$unheard" ] && can_connect; do
        round=$unheard unheard=''
        for where in $round; do
            [ "$(ticks)" -lt "$deadline" ] || break 2
            if talk "${where%:*}" "${where##*:}" 'CLUSTER NODES' && says myself; then
                list=$(newer_node_list "$list" "$said")
            else
                unheard="$unheard $where"
            fi
        done
        [ -z "$unheard" ] || nap 1
    done
    # It may have voted in that second, too.
    list=$(printf '%s\n' "$list" | awk '$1 == "vars" { $5 = $3 } { print }')
    { is_node_list "$list" && write_file "$nodes" "$list"; } || unusable "$nodes can't be written"
    tell "$nodes was empty: it was restored from its synced copy"
    keep_aside "the last change of $nodes may be lost"
}

# Prints LIST. If another server knows this one as a primary with a later epoch, roles and slots are those of its VIEW.
newer_node_list() { # LIST VIEW
    printf '%s\n' "$1" view "$2" | awk '
        $0 == "view" { in_view = 1 }
        !in_view { line[++count] = $0; listed[$1] = 1; if ($3 ~ /myself/) { me = $1; my_epoch = $7 + 0 } }
        in_view && NF >= 8 && ($1 in listed) && ($4 == "-" || ($4 in listed)) {
            state[$1] = ($1 == me ? "myself," : "") ($4 == "-" ? "master" : "slave") " " $4 " 0 " $6 " " $7 " connected"
            for (n = 9; n <= NF; n++) if ($n !~ /^\[/) state[$1] = state[$1] " " $n
            if ($1 == me && $3 ~ /master/ && NF > 8 && $7 + 0 > my_epoch) newer = 1
            if ($7 + 0 > epoch + 0) epoch = $7
        }
        END {
            for (n = 1; n <= count; n++) {
                $0 = line[n]
                if (!newer) print
                else if ($1 == "vars") print $1, $2, (epoch + 0 > $3 + 0 ? epoch : $3), $4, $5
                else if ($1 in state) print $1, $2, state[$1]
                else print $1, $2, $3, $4, $5, $6, $7, $8
            }
        }'
}
