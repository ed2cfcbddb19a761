# shellcheck shell=sh disable=SC2034,SC2154
# --- before a primary starts: gather the facts, decide, act ----------------------------------------------------------------

# The file of each mode has `find_members`, `imports`, `look_around`, `judge_outsider`, and the acts: `follow_successor`,
# `promote_best` and `stop_waiting`.

settle_role() { # PORT OWN-COPY: returns when the server may start. Sets `doubt` if another member may have replaced it.
    own_copy=$2 doubt=yes
    way_out="'$0 allow $1' starts it once with the data on this disk, and gives up what only the others have"
    case $own_copy in
    whole | synced) can_connect || return 0 ;;
    none) tell "this server has lost its data files: asking its replicas for newer data before it starts" ;;
    *) tell "this primary may lack its last writes: asking its replicas for newer data before it starts" ;;
    esac
    can_connect || is_allowed ||
        refuse no-tcp-client "this host has no $client: the shard can't be asked for newer data" \
            "install ${client%% *} with the host's package manager, and start this server again; or $way_out"
    read_own_position
    start=$(ticks) told='' best=''
    while :; do
        waited=$((($(ticks) - start) / 100))
        choose_action "$1"
        case $action in
        lead) tell_lead && return 0 ;;
        follow) doubt=yes && follow_successor && return 0 ;;
        elect | promote) promote_best "$action" && return 0 ;;
        esac
        wait_because "waiting before it starts: $waits"
        stop_waiting "$waited" && return 0
        case $standings in *excluded*) nap 2 ;; *) nap 0.2 ;; esac # that may last all night, and the others log each try
        secret=$(login_of "$conf") # a deploy may bring the password that the others have
    done
}

choose_action() { # PORT: looks at all members once, and sets `action`
    [ -z "$best" ] || own_copy=$(overtaken_copy "$own_copy")
    standings='' waits='' best='' heir='' passed_over='' doubt='' alone=no
    look_around "$1"
    drop_used_consent
    # shellcheck disable=SC2086  # a word for each member
    action=$(decide "$own_copy" "$(fact is_allowed)" "$waited" $standings)
}

drop_used_consent() { # after `look_around`
    [ -n "$best" ] && is_allowed && has_run_since "$allowed_at" "$best_heard_at" || return 0
    rm -f "$allowed" || unusable "$allowed can't be removed"
    tell "$best has heard from this server since its start was allowed: that consent is used up"
}

tell_lead() {
    if is_allowed; then
        tell "allowed by the operator: starting with the data on this disk"
    elif [ "$own_copy" != whole ] && [ "$own_copy" != synced ]; then
        tell "no replica has newer data than this disk: starting$passed_over"
    fi
    return 0
}

read_own_copy() { # CRASHED: prints the word of `own_copy` for this disk
    if keeps_all; then
        persistence=always
    elif [ "$appendonly" = yes ]; then
        persistence=aof
    elif keeps_none && ! lacks_aof; then
        persistence=off
    elif skips_last_save; then
        persistence=nosave
    else
        persistence=snapshots
    fi
    files=current
    ! has_stale_aof || files=stale
    [ -z "$empty" ] || files=lost
    own_copy "$persistence" "$files" "$1" "$(fact imports)"
}

read_own_position() { # like `read_disk`; but a whole disk has all writes until the end of its server
    read_history
    [ "$own_copy" = whole ] || return 0
    [ -s "$stopped" ] || complete_at "$data" # the mark that it runs was removed at the end, or later
    written=$complete disk_id=$history
}

add_standing() { # STANDING WHO WHY: adds it to `standings`, and to the texts for the log
    standings="$standings $1"
    if must_wait "$own_copy" "$1" "$waited"; then waits="${waits:+$waits; }$2 $3"; fi
    case $1 in electable) passed_over="$passed_over; older: $2" ;; *) passed_over="$passed_over; $1: $2" ;; esac
}

ask_until() { # COMMAND...: asks one line of `shard` after the other, until the command succeeds for that member
    while read -r member_at flags pong; do
        [ -n "$member_at" ] || continue
        failed_at=-
        case ,$flags, in *,fail,*) failed_at=$((pong / 1000)) ;; esac
        ask_server "${member_at%:*}" "${member_at##*:}"
        ! "$@" || return 0
    done <<EOF
$shard
EOF
    return 1
}

ask_members() { ask_until judge_member || :; } # sets `best` to the newest of the replicas that are newer than the disk

judge_member() { # always fails, so that all are asked
    # A node that nodes.conf lists as a primary without slots is only perhaps a replica.
    case $role,$follows,$flags, in slave,yes,* | *,*,master,*) ;; *) doubt=yes ;; esac
    [ "$heard" != refused ] || words='nobody listens'
    case $heard,$flags, in
    said,*) judge_answer "$member_at" ;;
    *,master,*) ;;
    *) add_standing "$(silent_standing "$own_copy" "$written" "$failed_at" "$heard")" "$member_at" "does not answer${words:+: $words}" ;;
    esac
    return 1
}

judge_answer() { # ADDRESS:PORT, after `ask_server`
    if [ "$holder" != - ] && [ "$holder" != "$me" ]; then
        heir=$holder
        add_standing successor "$1" ''
    elif [ "$loading" = 1 ]; then
        add_standing loading "$1" 'is loading its data'
    elif [ "$role $follows" != 'slave yes' ]; then
        judge_outsider "$1"
    else
        judge_replica "$1"
    fi
}

judge_replica() { # ADDRESS:PORT, after `ask_server`. Offset 1 is no place in a history; a full copy may end at 0.
    heard_at=- saved_at=- offset_lead=- contact_lead=- last_sign=$failed_at has_copy=$filled
    [ "$own_copy $logged" != 'none yes' ] || has_copy=yes # clients have emptied it
    if [ "$age" -ge 0 ] && [ "$offset" != 1 ] && [ "$offset $filled" != '0 no' ]; then
        heard_at=$(($(date +%s) - age)) contact_lead=$(($(date +%s) - age - written))
    elif [ "$mode $has_copy" = 'sentinel yes' ]; then
        saved_at=$(ask_saved_at "$1")
        last_sign=$saved_at
    fi
    case $(measure_for "$own_copy" "${disk_id:--}" "$written" "$replid" "$saved_at" "$(fact test "$age" -ge 0)" "$(date +%s)") in
    offset) offset_lead=$((offset - disk_offset)) ;;
    nothing)
        add_standing silent "$1" "can't be compared with this disk: its last write lies in the future by this host's clock"
        return 0
        ;;
    esac
    if ! is_newer "$own_copy" "$has_copy" "$offset_lead" "$contact_lead" "$(fact was_left_behind "$own_copy" "$written" "$last_sign")"; then
        if [ "$heard_at" = - ]; then add_standing older "$1" ''; else add_standing electable "$1" ''; fi
        return 0
    fi
    add_standing newer "$1" ''
    rank=$(rank_of "$failed_at" "$heard_at" "$saved_at" "$logged" "$filled")
    [ -z "$best" ] || is_ahead "$replid" "$offset" "$rank" "$best_id" "$best_offset" "$best_rank" || return 0
    best=$1 best_id=$replid best_offset=$offset best_rank=$rank best_heard_at=$heard_at
    best_size=$size best_alive=$alive best_gone=$gone doubt=yes
}
