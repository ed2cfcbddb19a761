# shellcheck shell=sh disable=SC2034,SC2154
# --- a nodes.conf that a power cut has emptied -----------------------------------------------------------------------------

# The server replaces nodes.conf without always syncing it. On XFS, a power cut in the next half minute then leaves it empty.
# The copy of the last deploy may be from before a failover. So a process beside the server syncs the file within a second of
# each change, and keeps a copy. Its first line is the token of this start: see `synced_nodes`.
watch_nodes() { # DATA TOKEN
    file_system=$(stat -f -c %T "$1")
    needs_tending || return 0
    copy_nodes "$1" "$2"
    (cd / && exec </dev/null >/dev/null 2>&1 && { tend_nodes "$1" "$2" & })
}

# Nothing on tmpfs survives a power cut. There, only `end_forming` needs the process, until a deploy has proved the cluster.
needs_tending() { [ "$file_system" != tmpfs ] || { [ "${hold_kind-}" = stranger ] && [ ! -e "$copy" ]; }; }

tend_nodes() { # DATA TOKEN
    copied_version='' rounds=0 changed_in=0
    while nap 1 && [ -e "/proc/$$/cwd" ] && needs_tending; do
        version=$(stat -c '%i %s %y' "$1/nodes.conf")
        [ "$version" = "$copied_version" ] || ! copy_nodes "$1" "$2" || copied_version=$version changed_in=$rounds
        if [ "${hold_kind-}" = stranger ] && end_forming $((rounds - changed_in)); then hold_kind=free; fi
        [ $(((rounds += 1) % 5)) != 0 ] || touch -c "$1/.shardwright-nodes" # see `watcher_is_gone`
    done
}

copy_nodes() ( # DATA TOKEN: a copy that can't be kept current is removed
    [ "$file_system" != tmpfs ] || exit 0
    if [ -s "$1/nodes.conf" ] && list=$(cat "$1/nodes.conf") && is_node_list "$list"; then
        write_file "$1/.shardwright-nodes" "$2$newline$list" && sync -d "$1/nodes.conf" && exit 0
    fi
    rm -f "$1/.shardwright-nodes"
    exit 1
)

# Whether a server that starts with this list could take slots from a newer owner. Otherwise, its old epoch loses.
# While slots move, a second is enough for them to change their owner. Of two primaries with one epoch, one takes a new epoch.
may_win_slots() { # LIST
    printf '%s\n' "$1" | awk '
        $3 ~ /myself,master/ && NF > 8 { epoch = $7; moving = /-[<>]-/ }
        $3 ~ /master/ { primaries[$7]++ }
        END { exit !(moving || primaries[epoch] > 1) }'
}

# The copy may lack the last second, in which this server may have been elected, or got slots. The other servers know.
# If its watcher was gone, it may lack any number of changes.
revive_nodes() { # PORT
    list=$(revivable_nodes "$data") || return 0
    if { may_win_slots "$list" || watcher_is_gone "$data"; } && ! is_allowed; then
        wait_because "$nodes is empty, and slots may have moved since its copy was made: asking the other servers"
        correct_list "${SHARDWRIGHT_ASK_SECONDS:-30}"
        [ -n "$witness" ] ||
            refuse nodes-conf-lost "$nodes is empty, slots may have moved since its copy was made, and no other server answers" \
                "start the other servers, and deploy again; or '$0 allow $1' lets it start with that copy"
    else
        correct_list 10
    fi
    # It may have voted in that second, too.
    list=$(printf '%s\n' "$list" | awk '$1 == "vars" { $5 = $3 } { print }')
    { is_node_list "$list" && write_file "$nodes" "$list"; } || unusable "$nodes can't be written"
    tell "$nodes was empty: it was restored from its synced copy"
    keep_aside "the last change of $nodes may be lost"
}

correct_list() { # SECONDS: asks until all nodes of `list` have answered, and corrects it. Sets `witness` to one that has.
    unheard=$(printf '%s\n' "$list" | awk "$place_of"' NF >= 8 && $3 !~ /myself|noaddr|handshake/ { print place_of($2) }')
    deadline=$(($(ticks) + $1 * 100)) witness=''
    while [ -n "$unheard" ] && can_connect; do
        round=$unheard unheard=''
        for where in $round; do
            [ "$(ticks)" -lt "$deadline" ] || return 0
            if talk "${where%:*}" "${where##*:}" 'CLUSTER NODES' && says myself; then
                list=$(newer_node_list "$list" "$said") witness=$where
            else
                unheard="$unheard $where"
            fi
        done
        [ -z "$unheard" ] || nap 1
    done
}

# Prints LIST with what the VIEW of another server adds. If that knows this node as a primary with a later epoch, all roles and
# slots are taken from it. Otherwise only slots that this node has got: those that it has lost have a later epoch anyway.
# A slot that moves is marked on both ends. Without its mark, the target would drop the keys that have arrived.
newer_node_list() { # LIST VIEW
    printf '%s\n' "$1" view "$2" | awk '
        function note_slots(owners,   n, ends, range, slot) {
            for (n = 9; n <= NF; n++) if ($n !~ /^\[/) {
                ends = split($n, range, "-")
                for (slot = range[1] + 0; slot <= range[ends] + 0; slot++) owners[slot] = $1
            }
        }
        function note_marks(   n, slot, other) {
            for (n = 9; n <= NF; n++) if ($n ~ /^\[/) {
                slot = substr($n, 2) + 0
                other = substr($n, length($n) - 40, 40)
                if ($1 != me && other != me) continue
                partner = $1 == me ? other : $1
                if (($n ~ /-<-/) == ($1 == me)) { source[slot] = partner; gives[partner] = 1 } else target[slot] = partner
            }
        }
        function has_got(slot,   former) {
            former = owner[slot]
            if (seen_owner[slot] != me || !leads) return 0
            return epoch[former] < epoch[me] || (former == viewer && (former in gives))
        }
        $0 == "view" { in_view = 1 }
        !in_view { line[++count] = $0 }
        !in_view && NF >= 8 {
            listed[$1] = 1
            epoch[$1] = $7 + 0
            note_slots(owner)
            if ($3 ~ /myself/) { me = $1; leads = $3 ~ /master/; note_marks() }
        }
        in_view && NF >= 8 && ($1 in listed) && ($4 == "-" || ($4 in listed)) {
            seen[$1] = ($1 == me ? "myself," : "") ($4 == "-" ? "master" : "slave") " " $4 " 0 " $6 " " $7 " connected"
            note_slots(seen_owner)
            if ($3 ~ /myself,master/) { viewer = $1; note_marks() }
            if ($1 == me && $3 ~ /master/ && NF > 8 && $7 + 0 > epoch[me]) newer = leads = 1
            if ($7 + 0 > latest + 0) latest = $7
        }
        END {
            for (slot = 0; slot < 16384; slot++) {
                if (newer || has_got(slot)) owner[slot] = seen_owner[slot]
                if ((slot in source) && owner[slot] != me) marks = marks " [" slot "-<-" source[slot] "]"
                if ((slot in target) && owner[slot] == me) marks = marks " [" slot "->-" target[slot] "]"
            }
            for (slot = first = 0; slot < 16384; slot++) if (owner[slot] != owner[slot + 1]) {
                ranges[owner[slot]] = ranges[owner[slot]] " " (first == slot ? slot : first "-" slot)
                first = slot + 1
            }
            for (n = 1; n <= count; n++) {
                $0 = line[n]
                slots = ranges[$1] ($1 == me && leads ? marks : "")
                if ($1 == "vars") print $1, $2, (latest + 0 > $3 + 0 ? latest : $3), $4, $5
                else if (newer && ($1 in seen)) print $1, $2, seen[$1] slots
                else if (NF) print $1, $2, $3, $4, $5, $6, $7, $8 slots
            }
        }'
}
