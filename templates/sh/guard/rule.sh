# shellcheck shell=sh
# --- the rule: which copy of a shard leads ---------------------------------------------------------------------------------

# A primary with intact files leads, unless it was replaced, or a replica is known to have newer data. The more writes its disk
# may lack, the longer it waits for members that it can't see.
#
# These functions read only their arguments, change nothing, and print one word. Facts are yes or no; a number that is not known
# is `-`. tests/unit/guard has the table of states, which also runs through the rule of a deploy.

# Prints what the disk of a primary may lack:
#   whole     nothing: it has ended in order
#   synced    nothing, although it has crashed
#   recent    the last seconds
#   partial   all writes since its last snapshot, if it takes any
#   outdated  all that came with its last full copy, and since
#   none      everything: its files are lost
own_copy() (
    persistence=$1 # always, aof, snapshots, nosave (no snapshot at a stop), off
    files=$2       # current, stale, lost
    crashed=$3 importing=$4
    case $persistence,$files,$crashed,$importing in
    off,*) echo partial ;;
    *,lost,*) echo none ;;
    *,stale,*) echo outdated ;;
    *,yes) echo partial ;; # importing: if it was replaced, it would win its slots back
    nosave,*) echo partial ;;
    snapshots,*,yes,*) echo partial ;;
    aof,*,yes,*) echo recent ;;
    always,*,yes,*) echo synced ;;
    *) echo whole ;;
    esac
)

# Prints what the disk may lack once a newer replica has been seen. If that one falls silent, or has just been promoted, no limit applies.
overtaken_copy() (
    own=$1
    case $own in
    whole | synced | recent) echo partial ;;
    *) echo "$own" ;;
    esac
)

# Succeeds if a replica that answers may have writes that the disk lacks, and has all others.
is_newer() (
    own=$1 has_keys=$2
    offset_lead=$3  # bytes by which it is ahead of the disk, if both count in the same history
    contact_lead=$4 # seconds from the disk's last write to the replica's last word from its primary; unknown after a restart
    left_behind=$5  # it was gone while this primary still wrote to its disk
    if [ "$offset_lead" != - ]; then
        [ "$own" != whole ] || return 1
        [ "$offset_lead" -le 0 ] || return 0
        # With the same data, one that has kept running is ready sooner.
        [ "$offset_lead" = 0 ] || return 1
        [ "$contact_lead" != - ] || return 1
        return 0
    fi
    [ "$own,$has_keys" != none,yes ] || return 0
    [ "$left_behind" = no ] || return 1
    [ "$own,$has_keys,$contact_lead" != outdated,yes,- ] || return 0
    [ "$contact_lead" != - ] || return 1
    # Times are whole seconds. Only a later life of this primary can beat a whole disk, which then is a restored one.
    # A synced disk that was written until the crash may have writes that no replica has. Otherwise it was idle, or is restored.
    case $own in
    whole | synced) [ "$contact_lead" -gt 2 ] ;;
    *) [ "$contact_lead" -ge -2 ] ;;
    esac
)

# Succeeds if a replica has heard from this primary after a consent to its start. Then that consent was for an earlier start.
has_run_since() (
    allowed_at=$1 heard_at=$2
    [ "$heard_at" != - ] || return 1
    [ "$heard_at" -gt $((allowed_at + 2)) ]
)

# Succeeds if one replica has newer data than another. Each has a replication ID, an offset, and a rank from `rank_of`.
is_ahead() (
    history=$1 offset=$2 rank=$3 other_history=$4 other_offset=$5 other_rank=$6
    if [ "$history" = "$other_history" ]; then
        [ "$offset" -gt "$other_offset" ]
    else
        [ "$rank" -gt "$other_rank" ]
    fi
)

# Prints a number that is higher for newer data. Replicas that this primary had marked as failed come last.
rank_of() (
    failed_at=$1 heard_at=$2 saved_at=$3
    case $failed_at,$heard_at,$saved_at in
    -,-,-) echo 0 ;;
    -,-,*) echo "$saved_at" ;;
    -,*) echo "$heard_at" ;;
    *) echo $((failed_at - 9000000000)) ;;
    esac
)

# Prints what the Sentinels say about this primary: confirmed, or a standing for `decide`.
sentinels_verdict() (
    total=$1 for_me=$2 for_another=$3 for_nobody=$4
    if [ $((for_me * 2)) -gt "$total" ]; then
        echo confirmed
    elif [ $(((for_another + for_nobody) * 2)) -le "$total" ]; then
        echo unsettled
    elif [ "$for_another" -gt 0 ]; then
        echo successor
    else
        echo unwatched
    fi
)

# Succeeds while a primary has to wait for a member with this standing.
must_wait() (
    own=$1 standing=$2 waited=$3
    case $standing in stopped | silent | loading | unsettled) ;; *) return 1 ;; esac
    case $own,$standing in
    whole,*) return 1 ;;
    *,unsettled) return 0 ;; # it may have been replaced long ago, and Sentinels would elect it like a replica
    synced,*) return 1 ;;
    recent,silent) [ "$waited" -lt 20 ] ;;
    recent,*) return 1 ;;
    partial,stopped) [ "$waited" -lt 3 ] ;;   # it may be about to start with a newer snapshot
    outdated,stopped) [ "$waited" -lt 60 ] ;; # after that, old data is better than none
    esac # in all other cases it waits
)

# Prints what a primary does now: lead, follow, wait, elect (the newest replica, only by a vote), or promote (also without one).
# Each member has one of these standings, and so have the Sentinels as a whole:
#   successor  knows of another primary            stopped    nothing listens
#   newer      see `is_newer`                      silent     no answer, or one that can't be judged
#   older      has nothing that the disk lacks     loading    still reads its data
#   electable  older, but it may win an election   unsettled  the Sentinels have not decided
#                                                  unwatched  most Sentinels know no primary
decide() (
    own=$1 allowed=$2 waited=$3
    shift 3
    successor=no newer=no electable=no unwatched=no unseen=no pending=no
    for standing in "$@"; do
        case $allowed,$standing in
        yes,silent | yes,stopped) continue ;; # the operator has given up their data
        *,successor) successor=yes ;;
        *,newer) newer=yes ;;
        *,electable) electable=yes ;;
        *,unwatched) unwatched=yes ;;
        *,silent) unseen=yes ;;
        esac
        if must_wait "$own" "$standing" "$waited"; then pending=yes; fi
    done
    if [ "$allowed" = yes ] && [ "$own" != none ]; then
        echo lead
    elif [ "$successor" = yes ]; then
        echo follow
    elif [ "$unwatched" = yes ] && { [ "$own" = none ] || [ "$newer" = yes ]; }; then
        echo follow # nobody: only a deploy can promote a replica
    elif [ "$newer" = yes ]; then
        case $own,$pending,$unseen in
        none,yes,*) echo wait ;; # the one that answers may be the older one
        whole,*) echo promote ;;
        *,no,no) echo promote ;;
        *) echo elect ;; # one that we can't see may have been elected
        esac
    elif [ "$own,$electable" = recent,yes ]; then
        echo lead # waiting would let the older copy win
    elif [ "$pending" = yes ]; then
        echo wait
    else
        echo lead
    fi
)

# Prints how a server is held until it has synced: empty, unsynced, stranger (it only feeds nobody), or free.
hold_for() (
    role=$1 # replica, primary, or stranger: a node without slots and without a primary
    has_data=$2
    elects_unsynced=$3 # whether the others would elect a replica that has had no link since its start
    case $role,$has_data,$elects_unsynced in
    stranger,*) echo stranger ;; # it may stand where a lost primary stood
    replica,no,*) echo empty ;;
    replica,yes,yes) echo unsynced ;;
    *) echo free ;;
    esac
)
