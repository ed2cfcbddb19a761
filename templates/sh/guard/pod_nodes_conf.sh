# shellcheck shell=sh disable=SC2034,SC2154
# --- a pod whose nodes.conf is damaged or lost -----------------------------------------------------------------------------

# A pod has no copy of the file. But the other servers know which node has the address of its Service, and which slots. With their
# list, it starts as that node and keeps its data. The usual questions about newer copies follow.
restore_node_list() { # PORT
    state_of "$nodes"
    ! refused_before || state=damaged
    { [ "$state" = damaged ] || { [ "$state" = lost ] && has_writes; }; } && can_connect || return 0
    start=$(ticks)
    while list=$(ask_pods "$1" | list_of_peers "$1") && consensus=${list%%"$newline"*} && [ "$consensus" = unclear ]; do
        [ $(($(ticks) - start)) -lt $((limit * 100)) ] || break
        tell_once "$nodes is $state; waiting, at most $limit s, until the other servers agree on this node"
        nap 1
    done
    if [ "$consensus" = listed ]; then
        keep_aside "$nodes is $state"
        [ ! -e "$nodes" ] || cp "$nodes" "$nodes.damaged" || unusable "$nodes can't be copied"
        write_as_user "$nodes" "${list#*"$newline"}" || unusable "$nodes can't be written"
        tell "$nodes was $state: it was made again from the lists of the other servers"
    elif [ "$state" = damaged ] && { [ "$consensus" = replaced ] || ! has_writes; }; then
        ! has_writes || set_files_aside || unusable "its files can't be moved aside"
        mv -f "$nodes" "$nodes.damaged" || unusable "$nodes can't be moved"
        tell "$nodes is damaged, and no server expects this node back: starting as a new one; data files stay in $data/aside"
    fi
}

other_pods() { # shard|cluster: prints their addresses
    # shellcheck disable=SC3028  # the container has it in its environment
    pod=$(printf %s "$HOSTNAME" | tr 'a-z-' 'A-Z_')
    if [ "$1" = shard ]; then prefix=${pod%_*}; else prefix="${pod%_*_*}_[0-9]*"; fi
    env | sed -n "/^${pod}_SERVICE_HOST=/d; s/^${prefix}_[0-9]*_SERVICE_HOST=//p"
}

# If the Services were made again, nobody answers at the addresses in nodes.conf. Ask the other pods of the shard.
find_pods() { # PORT
    [ -n "$shard" ] && ! grep myself "$nodes" | grep -qF " $(setting cluster-announce-ip):" || return 0
    shard=$(other_pods shard | sed "s/\$/:$1 slave 0/")
}

ask_pods() { # PORT: prints `pod`, and whether it belongs to this shard, before the answer of each other pod
    other_pods shard | sed 's/^/sibling /'
    for where in $(other_pods cluster); do
        echo pod
        ! talk "$where" "$1" 'CLUSTER NODES' 'CLUSTER INFO' 'CLUSTER MYSHARDID' || printf '%s\n' "$said"
    done
}

# Reads what `ask_pods` prints. Its first line is one of:
#   listed    the lines of nodes.conf follow. Most primaries have answered, so no election is unknown.
#   replaced  nobody knows this address, and another pod of the shard serves its slots
#   unknown   all pods answer, and nobody knows this address
#   unclear   servers are silent or disagree
list_of_peers() { # PORT
    case $("$server" --version) in *' v=7.0.'*) with_shards=0 ;; *) with_shards=1 ;; esac
    awk -v own="$(setting cluster-announce-ip)" -v port="$1" -v exposed="$exposed" -v with_shards="$with_shards" '
        function address(word) { sub(/:[0-9]+@.*/, "", word); return word }
        function slots(   n, found) { for (n = 9; n <= NF; n++) if ($n !~ /^\[/) found = found " " $n; return found }
        function note_me() {
            if (me != "" && me != $1) strangers = 1
            if (!best || $7 + 0 > my_epoch) { best = view; me = $1; my_epoch = $7 + 0; my_slots = slots(); disagree = 0 }
            else if ($7 + 0 == my_epoch && slots() != my_slots) disagree = 1
        }
        function note_peer(   n) {
            peer[view] = $1
            answers++
            if (slots() != "") { voters++; leads[view] = (address($2) in sibling) }
            for (n = 9; n <= NF && $3 ~ /master/; n++) if ($n ~ /^\[/) mark[$n] = $1
        }
        # A slot that is moving is marked on both ends. Without its mark, the target would drop the keys that have arrived.
        function my_marks(   word, found) {
            for (word in mark) if (index(word, me))
                found = found " [" (substr(word, 2) + 0) (index(word, "->-") ? "-<-" : "->-") mark[word] "]"
            return found
        }
        function print_node(   place, leader, flags) {
            leader = $1 == me ? my_primary : $4
            flags = ($1 == me ? "myself," : "") (leader == "-" ? "master" : "slave") ($3 ~ /noaddr/ ? ",noaddr" : "")
            split($2, place, ",")
            if (exposed != "" && address($2) != "") sub(/:[0-9]+@/, ":" port "@", place[1]) # it lists the ports for clients outside
            if (with_shards) place[2] = place[2] ",shard-id=" shard_id(leader == "-" ? $1 : leader)
            print $1, place[1] (place[2] == "" ? "" : "," place[2]), flags, leader, 0, $6, $7, "connected" slots() \
                ($1 == me && leader == "-" ? my_marks() : "")
        }
        function shard_id(leader) { return leader in shard ? shard[leader] : leader } # peers correct a made-up one
        $1 == "sibling" { sibling[$2] = 1 }
        $0 == "pod" { view++ }
        $0 == "cluster_state:ok" && leads[view] { replaced = 1 }
        sub(/^cluster_current_epoch:/, "") && $0 + 0 > epoch { epoch = $0 + 0 }
        length($0) == 40 && !/[^0-9a-f]/ { shard_of[peer[view]] = $0 }
        NF >= 8 && length($1) == 40 && $3 !~ /handshake/ {
            line[view, ++size[view]] = $0
            if ($3 ~ /myself/) note_peer(); else if (address($2) == own) note_me()
        }
        END {
            for (n = 1; n <= size[best]; n++) {
                $0 = line[best, n]
                if ($1 in shard_of) shard[$4 == "-" ? $1 : $4] = shard_of[$1]
                if ($1 == me) my_primary = $4
                if (slots() != "") { owners++; if (address($2) in sibling) heir = $1 }
            }
            if (my_slots == "" && heir != "") my_primary = heir
            if (!best) print replaced ? "replaced" : answers == view ? "unknown" : "unclear"
            else if (strangers || disagree || (owners && 2 * (voters + (my_slots != "")) <= owners)) print "unclear"
            else {
                print "listed"
                for (n = 1; n <= size[best]; n++) { $0 = line[best, n]; print_node() }
                printf "vars currentEpoch %.0f lastVoteEpoch %.0f\n", epoch, epoch
            }
        }'
}
