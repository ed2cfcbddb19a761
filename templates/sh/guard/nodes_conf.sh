# shellcheck shell=sh disable=SC2034,SC2154
# --- nodes.conf and its copy ----------------------------------------------------------------------------------------------

# If nodes.conf is cut short or garbled, the server does not start, or forgets slots. So every line must have the right form, one
# line must be the node itself, and the epochs must be at the end. With two files, compares the first with the second.
read_nodes() { # FILE...: prints state, id, and whether two files match, ignoring times and transient flags
    awk '
        function is_id(word) { return length(word) == 40 && word !~ /[^0-9a-f]/ }
        function is_slots(word,   range, ends) {
            if (word ~ /^\[[0-9]+-[<>]-.*\]$/) return is_id(substr(word, index(word, "-") + 3, length(word) - index(word, "-") - 3))
            ends = split(word, range, "-")
            return word ~ /^[0-9]+(-[0-9]+)?$/ && range[1] + 0 <= range[ends] + 0 && range[ends] < 16384
        }
        function is_line(   n, words, flag, place) {
            if (NF < 8 || !is_id($1) || ($4 != "-" && !is_id($4)) || ($1, file) in listed) return 0
            for (n = split($3, flag, ","); n; n--)
                if (flag[n] !~ /^(myself|master|slave|fail\??|handshake|noaddr|nofailover|noflags)$/) return 0
            words = split($2, place, ",")
            if (place[1] !~ /:[0-9]+(@[0-9]+)?$/) return 0
            for (n = 2; n <= words; n++) if (place[n] ~ /^shard-id=/ && !is_id(substr(place[n], 10))) return 0
            for (n = 9; n <= NF; n++) if (!is_slots($n)) return 0
            return 1
        }
        FNR == 1 { file++ }
        /^[ \t]*$/ { next }
        { last[file] = $1 == "vars" && NF == 5 }
        $1 == "vars" { next }
        !is_line() { bad[file] = 1; next }
        { listed[$1, file] = 1 }
        $3 ~ /myself/ { id[file] = $1; selves[file]++ }
        $3 !~ /handshake/ {
            split($2, place, ",")
            fact = $1 " " place[1] " " ($3 ~ /master/) " " $4
            for (n = 9; n <= NF; n++) if ($n !~ /^\[/) fact = fact " " $n
            facts[file]++
            if (file == 1) first[fact] = 1; else if (fact in first) same++
        }
        END {
            for (n = 1; n < ARGC; n++)
                if (bad[n] || !last[n] || selves[n] != 1) print "damaged"; else print "whole " id[n]
            if (ARGC == 3 && same == facts[1] && same == facts[2]) print "same"
        }' "$@"
}

state_of() { # FILE, read as the service's user: sets state and id
    state=lost id=
    [ -s "$1" ] || return 0
    error=$(as_user head -c 1 "$1" 2>&1 >/dev/null) || unusable "$error"
    # shellcheck disable=SC2046  # two words without blanks
    set -- $(as_user cat "$1" | read_nodes -)
    state=${1:-damaged} id=${2-}
}

is_node_list() { [ "$(printf '%s\n' "$1" | read_nodes -)" != damaged ]; } # TEXT

revivable_nodes() ( # DATA: prints the copy if `revive_nodes` would use it
    list=$(synced_nodes "$1") && is_node_list "$list" && printf '%s\n' "$list"
)

# A server may save nodes.conf while a replica still has another shard ID than its primary. Valkey 8.1.1 then crashes at every
# start (valkey issue 2171). Newer versions give the replica the ID of its primary, and so does this. Nodes that are saved as each
# other's replicas get the shard ID of the one with the smallest node ID.
aligned_nodes() { # prints nodes.conf with these IDs; fails if no ID changes, or if the result is incomplete
    aligned=$(as_user cat "$nodes" | awk '
        { line[NR] = $0 }
        match($2, /,shard-id=[0-9a-f]+/) { node[NR] = $1; primary[$1] = $4; shard[$1] = substr($2, RSTART, RLENGTH) }
        END {
            for (n in node) {
                id = top = node[n]
                for (hops = 0; hops < NR && (primary[top] in shard); hops++) top = primary[top]
                for (at = primary[top]; hops-- > 0 && (at in shard); at = primary[at]) if (at "" < top "") top = at
                if (shard[top] != shard[id]) changed += sub(shard[id], shard[top], line[n])
            }
            if (changed) for (n = 1; n <= NR; n++) print line[n]
        }')
    [ "$aligned" ] && is_node_list "$aligned" && printf '%s\n' "$aligned"
}

align_shard_ids() {
    [ -s "$nodes" ] && aligned=$(aligned_nodes) || return 0
    tell "giving replicas the shard ID of their primary in $nodes"
    write_as_user "$nodes" "$aligned" || tell "$nodes can't be written: starting with it as it is"
}

# If a directory or machine image was copied, nodes.conf belongs to another node. The server would claim to be that node, and
# replace its own data by a copy of that node's. The port in the file shows this, if it has one. The address may have changed, or
# the identity (by a reset), but not both.
check_whose() { # PORT
    place=$(as_user cat "$nodes" | awk "$place_of"' $3 ~ /myself/ { bus = $2; sub(/.*@/, "", bus); print bus + 0, place_of($2) }')
    bus=${place%% *} place=${place#* }
    other=
    case ${place##*:} in "$1" | 0 | '') ;; *) [ "$bus" = $(($1 + bus_offset)) ] || other=$place ;; esac
    if [ -s "$copy" ] && [ "${place%:*}" ] && [ "${place%:*}" != "$(setting cluster-announce-ip)" ]; then
        [ -r "$copy" ] ||
            refuse config-unreadable "$nodes has the address $place, and $copy, which says whose it is, can't be read" "deploy again"
        saved=$(read_nodes "$copy")
        [ "$saved" = "whole $id" ] || [ "$saved" = damaged ] || other=$place
    fi
    [ -z "$other" ] ||
        refuse nodes-conf-of-another "$nodes is the list of the node at $other: the server would be that node a second time" \
            "stop this server's service; mv $nodes $nodes.other; then $hint"
}

# Without nodes.conf, a server with data starts as a new node, and claims all slots that it has keys for.
check_nodes() { # PORT
    ! revivable_nodes "$data" >/dev/null || return 0
    state_of "$nodes"
    ! refused_before || state=damaged
    hint="put $nodes back from a backup; or, if another member of its shard has the data: stop this server's service, move all of \
$data but $marker away, then deploy again"
    [ "$platform" = hosts ] ||
        hint="let the other pods run: the file is made again from their lists; see shardwright explain nodes-conf-damaged"
    [ ! -s "$copy" ] || hint="deploy again: it puts the saved copy back where the other nodes prove that it is this node's"
    case $state in
    whole) check_whose "$1" ;;
    damaged)
        refuse nodes-conf-damaged "$nodes is cut short or garbled: the server would end at once${why:+ ($why)}" "$hint"
        ;;
    lost)
        has_data && had_nodes &&
            refuse nodes-conf-lost "$data has data and no nodes.conf: the server would come back as a stranger" "$hint"
        ;;
    esac
    return 0
}

had_nodes() { # whether a copy shows that this server was a node. A pod has asked the other servers instead.
    [ ! -s "$copy" ] || return 0
    [ "$platform" = hosts ] && [ -f "$nodes" ] && [ -s "$data/.shardwright-nodes" ]
}

refuse_missing() { # PORT: fails if a running server has no nodes.conf, even if a copy exists
    [ -s "$nodes" ] ||
        refuse nodes-conf-missing "$nodes is not there, and the server runs: after a restart it would not know its cluster" \
            "let the server write it: CLUSTER SAVECONFIG on port $1"
}
