# shellcheck shell=sh disable=SC2034,SC2154
# --- before a start: ask the shard for newer data --------------------------------------------------------------------------

is_replica() { grep -qs 'myself,slave' "$nodes"; }

is_member() { [ -s "$nodes" ] && awk '$3 ~ /myself/ && ($3 ~ /slave/ || NF > 8) { found = 1 } END { exit !found }' "$nodes"; }

# Reads nodes.conf. Sets `me`, and `slot`: the first slot of this node. If the node is a primary with slots, prints a line for each
# replica: address:port, flags, and time of its last answer in milliseconds. It also prints nodes without slots and without a primary,
# because a replica that was attached in the last second looks like this. A node without an address has left the cluster.
# A primary that imports its first slot has keys, too. Its replicas are printed, and `slot` is empty.
read_shard() {
    shard=$(awk "$place_of"'
        NF < 8 || $1 == "vars" { next }
        $3 ~ /myself/ { me = $1; if (NF > 8 && $9 !~ /^\[/) { slots = 1; slot = $9 + 0 } else slots = $3 ~ /master/ && /-<-/; next }
        $3 ~ /noaddr|handshake/ || $2 ~ /^:/ || ($3 ~ /master/ && NF > 8) { next }
        { of[++count] = $4; line[count] = place_of($2) " " $3 " " $6 }
        END { print me, slot; if (slots) for (n = 1; n <= count; n++) if (of[n] == me || of[n] == "-") print line[n] }' "$nodes" 2>/dev/null)
    split_shard
}

# The same for a replica: `slot` is the first slot of its primary. The lines are those of its primary, then of the other replicas.
read_shard_of_replica() {
    shard=$(awk "$place_of"'
        NR == FNR { if ($3 ~ /myself/) { me = $1; primary = $4 } next }
        $1 == primary && NF > 8 { slot = $9 + 0 }
        $1 == me || $3 ~ /noaddr|handshake/ || $2 ~ /^:/ { next }
        $1 == primary || $4 == primary { sub(/master/, "slave", $3); line = "\n" place_of($2) " " $3 " " $6 }
        $1 == primary { lines = line lines }
        $1 != primary && $4 == primary { lines = lines line }
        END { print me " " slot (slot == "" ? "" : lines) }' "$nodes" "$nodes")
    split_shard
}

find_members() { # PORT: sets `shard`, whichever role this server has
    if is_replica; then read_shard_of_replica; else read_shard; fi
    [ "$platform" = hosts ] || find_pods "$1"
}

# If the Services were made again, nobody answers at the addresses in nodes.conf. Ask the other pods of the shard.
find_pods() { # PORT
    [ -n "$shard" ] && ! grep myself "$nodes" | grep -qF " $(setting cluster-announce-ip):" || return 0
    # shellcheck disable=SC3028  # the container has it in its environment
    pod=$(printf %s "$HOSTNAME" | tr 'a-z-' 'A-Z_')
    shard=$(env | sed -n "/^${pod}_SERVICE_HOST=/d; s/^${pod%_*}_[0-9]*_SERVICE_HOST=\(.*\)/\1:$1 slave 0/p")
}

split_shard() {
    me=${shard%%"$newline"*}
    slot=${me#* } me=${me% *}
    shard=$(printf '%s\n' "$shard" | sed 1d)
}

# Whether the replica has data that the disk lacks. With the same replication ID, compare the offsets. Otherwise, a replica that
# heard from its primary after the last write on this disk has that write as well (2 s are added, because times are whole seconds).
holds_newer() {
    if [ -n "$whole" ]; then
        knows_later_life
        return
    fi
    [ -z "$empty" ] || [ "$filled" = no ] || [ "$replid" = "$disk_id" ] || return 0
    # This server has copied its shard after the last write to its file. So even a replica that has restarted has more.
    if [ "$filled" = yes ] && [ "$age" -lt 0 ] && has_stale_aof && ! lost_before; then return 0; fi
    [ "$offset" -gt 1 ] || return 1 # it has no complete copy
    if [ "$replid" = "$disk_id" ]; then
        [ "$offset" -gt "$disk_offset" ] || { [ "$offset" -eq "$disk_offset" ] && [ "$age" -ge 0 ]; }
        return
    fi
    [ "$age" -ge 0 ] && { [ "$written" = 0 ] || [ "$age" -le $(($(date +%s) - written + 2)) ]; }
}

# Asks all replicas of the shard once. Sets `owner` (one that knows of another owner of the slots) and `heir` (that owner's ID), `best`
# (the replica with the newest data, if it is newer than the disk's), `waits` (why that is not known yet), `refusing` (where nothing
# listens), `behind` (the others), `doubt` (one does not follow this server, so it may have replaced it).
ask_replicas() {
    owner='' best='' waits='' refusing='' behind='' doubt=''
    while read -r where flags pong; do
        [ -n "$where" ] || continue
        ask_server "${where%:*}" "${where##*:}"
        case $role,$follows,$flags, in slave,yes,* | *,*,master,*) ;; *) doubt=yes ;; esac
        case $heard,$flags, in
        said,*) weigh ;;
        *,master,*) ;;
        *) note_unheard ;;
        esac
    done <<EOF
$shard
EOF
    [ -z "$owner$best" ] || doubt=yes
}

note_unheard() {
    if [ -n "$empty" ]; then # any replica has more than this disk, even one that is stopped or failed long ago
        [ -e "$allowed" ] || waits="$where does not answer${words:+: $words}"
    elif [ "$heard" = refused ]; then
        refusing="$refusing $where"
    elif ! lost_before; then
        waits="$where does not answer${words:+: $words}"
    fi
}

# If a replica was marked as failed while this server still wrote, it can't have newer data than the disk.
lost_before() {
    case ,$flags, in *,fail,*) ;; *) return 1 ;; esac
    { [ "$appendonly" = yes ] && ! has_stale_aof; } || [ "${pong%???}" -lt "$written" ]
}

weigh() {
    if [ "$holder" != - ] && [ "$holder" != "$me" ]; then
        owner=$where heir=$holder
    elif [ "$loading" = 1 ] && { [ -n "$empty" ] || [ "$appendonly" != yes ] || has_stale_aof; }; then
        waits="$where is loading its data"
    elif [ "$role $follows" != 'slave yes' ]; then
        behind="$behind $where"
    elif [ "$written" -gt $(($(date +%s) + 1)) ] && [ "$replid" != "$disk_id" ] && [ "$age" -ge 0 ]; then
        waits="$where can't be compared with this disk: its last write lies in the future by this host's clock"
    elif ! holds_newer; then
        behind="$behind $where"
    elif is_best; then
        best=$where best_id=$replid best_offset=$offset best_age=$age
        best_size=$size best_alive=$alive best_gone=$gone
    fi
}

# Whether the replica has newer data than `best`. One that has restarted does not know its age: it comes after those that do. Last come
# those that this server had marked as failed, by the time of their last answer.
is_best() {
    if [ -n "$empty" ] || has_stale_aof; then
        [ "$age" -ge 0 ] || age=1000000000
        case ,$flags, in *,fail,*) age=$((9000000000 - pong / 1000)) ;; esac
    fi
    [ -n "$best" ] || return 0
    if [ "$replid" = "$best_id" ]; then [ "$offset" -gt "$best_offset" ]; else [ "$age" -lt "$best_age" ]; fi
}

# Promotes the best replica. If a majority of primaries is alive, they vote (FORCE: the old primary is not needed).
# Otherwise the replica takes the slots without a vote (TAKEOVER), but not if another replica is silent: that one may be elected.
# Redis holds no election in a shard without slots.
take_over() { # [alone]: without a vote in any case
    [ -z "$empty" ] || [ -z "$waits" ] || return 1
    how=FORCE
    if [ -z "$slot" ] || [ "${1-}" = alone ] || ! majority; then
        [ -z "$waits" ] || return 1
        how=TAKEOVER
    fi
    tell_once "$best has newer data than this disk: CLUSTER FAILOVER $how"
    talk "${best%:*}" "${best##*:}" "CLUSTER FAILOVER $how"
    answer=$(printf '%s\n' "$said" | grep '^-' | head -n 1)
    tries=40
    while [ $((tries -= 1)) -gt 0 ]; do
        if ask_server "${best%:*}" "${best##*:}" && [ "$role" = master ] && { [ "$own" = yes ] || [ -z "$slot" ]; }; then
            heir=$(printf '%s\n' "$said" | awk '$3 ~ /myself/ { print $1 }')
            if [ -z "$slot" ] || [ -n "$empty" ]; then follow "$heir"; fi
            tell "$best has taken over: this server starts as its replica"
            return 0
        fi
        nap 0.05
    done
    waits="$best has newer data and does not become primary${answer:+: $answer}"
    return 1
}

# Swaps the roles in nodes.conf. A Redis primary becomes a replica only when it loses its last slot, so one without slots never would.
# One without data must not be a primary even until the others have corrected it.
follow() { # ID
    grep -q "^$1 " "$nodes" || return 0
    swapped=$(awk -v me="$me" -v heir="$1" '
        NR == FNR { if ($1 == me) for (n = 9; n <= NF; n++) if ($n !~ /^\[/) slots = slots " " $n; next }
        $1 == me { print $1, $2, "myself,slave", heir, $5, $6, $7, $8; next }
        $1 == heir { $3 = "master"; $4 = "-"; print $0 slots; next }
        $4 == me { $4 = heir }
        { print }' "$nodes" "$nodes") && printf '%s\n' "$swapped" | write_nodes && return 0
    refuse data-dir-unwritable "$nodes can't be written" "look at its file system, owner and mode"
}

imports() { grep -qs 'myself,master.*-<-' "$nodes"; }

# For a primary that has been replaced. If the move was finished meanwhile, Valkey would take the slots that it was importing, and a
# new epoch. With that epoch, it would win back all its old slots, and its successor would drop the newer data.
stop_importing() {
    imports || return 0
    unmarked=$(sed 's/ \[[0-9]*-<-[0-9a-f]*]//g' "$nodes") && printf '%s\n' "$unmarked" | write_nodes && return 0
    refuse data-dir-unwritable "$nodes can't be written" "look at its file system, owner and mode"
}

majority() {
    needed=$((best_size / 2 + 1))
    for peer in $best_gone; do
        [ "$best_alive" -lt "$needed" ] || return 0
        if talk "${peer%:*}" "${peer##*:}" PING; then best_alive=$((best_alive + 1)); fi
    done
    [ "$best_alive" -ge "$needed" ]
}

# A primary that was importing slots waits even after a normal end, because it may have been replaced since.
ask_shard() { # PORT
    if [ -z "$empty" ] && is_replica; then
        keep_unless_covered "$1"
        return 0
    fi
    # A nodes.conf without its data may be an old copy, from before this server became a primary.
    if is_replica; then former=replica members=shard; else former=primary members=replicas; fi
    [ "$former" = primary ] || can_connect || return 0
    find_members "$1"
    if [ -z "$shard" ]; then
        [ -z "$empty" ] || [ -z "$slot" ] || tell "this server has lost its data files, and knows no other copy: starting"
        return 0
    fi
    doubt=yes whole=''
    if may_lack_writes || imports; then await_shard "$1"; else ask_once; fi
    [ -z "$doubt" ] || keep_aside "another member may have replaced this primary"
}

# A primary that has lost no write waits for nobody. But its disk may be an older one.
ask_once() {
    [ ! -e "$allowed" ] && can_connect || return 0
    whole=yes
    read_history
    ask_replicas
    [ -z "$owner" ] && [ -n "$best" ] || return 0
    waits='' # a silent replica is no reason to replace the data of this one
    take_over || { waits='' && take_over alone; } || tell "$waits; starting with the data on this disk"
}

# A primary that crashed, has lost its data (`empty`) or keeps nothing on disk, starts once no replica has newer data.
await_shard() { # PORT
    once="'$0 allow $1' starts it once with the data on this disk and gives up what only that replica has"
    loss='a start with the data on this disk would lose every write that only that replica has'
    if [ -f "$running" ]; then ending='did not end in order'; else ending='may have been replaced'; fi
    if [ -n "$empty" ]; then
        once="'$0 allow $1' starts it once without waiting, and gives up what only that replica has"
        loss="this server has lost its data files, so that replica may have the last copy of the shard's keys"
        ending='has lost its data files'
    fi
    can_connect ||
        refuse no-tcp-client "this host has no $client: the shard can't be asked for newer data" "install it; or $once"
    tell "this server was a $former and $ending: asking its $members for newer data before it starts"
    ! talk "$address" "$asked" PING || refuse node-running "a server answers at $address:$asked already" "stop it first"
    read_disk
    start=$(ticks) told=''
    until settled; do
        # Its primary may wait for it in turn. It is held, so it can start.
        [ "$former" = primary ] || [ -n "$best" ] || [ $(($(ticks) - start)) -lt 500 ] || return 0
        [ $(($(ticks) - start)) -lt $((limit * 100)) ] ||
            refuse shard-silent "asked for $limit s: $waits; $loss" "bring that replica back, then start this server; or $once"
        nap 0.2
    done
}

settled() {
    if [ -e "$allowed" ] && [ -z "$empty" ]; then
        tell "allowed by the operator: starting with the data on this disk"
        return 0
    fi
    ask_replicas
    if [ -n "$owner" ]; then
        tell "$owner says that another node owns the slots: this server starts as a replica"
        [ -z "$empty" ] || follow "$heir"
        stop_importing
        return 0
    fi
    if [ -n "$best" ] && take_over; then
        stop_importing
        return 0
    fi
    # A replica that is starting may have a newer snapshot: wait 3 s for its answer.
    if [ -z "$best$waits" ] && [ -n "$refusing" ] && [ -n "$disk_id" ] && [ $(($(ticks) - start)) -lt 300 ]; then
        waits="nobody listens at$refusing"
    fi
    # The former primary may be restarting. If it stays away for most of the limit, old data is better than none.
    if [ -z "$best$waits" ] && [ -n "$refusing" ] && has_stale_aof && [ $(($(ticks) - start)) -lt $((limit * 70)) ]; then
        waits="this append-only file is older than the last full copy, and nobody listens at$refusing"
    fi
    if [ -n "$waits" ]; then
        tell_once "waiting, at most $limit s: $waits"
        return 1
    fi
    tell "no replica has newer data than this disk: starting${behind:+; older:$behind}${refusing:+; nobody listens at$refusing}"
}
