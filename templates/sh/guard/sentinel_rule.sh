# shellcheck shell=sh
# --- the rule: what only Sentinels add ---------------------------------------------------------------------------------------

# Prints the standing of a server under Sentinels that does not follow this one; or `compare`, if it counts as a replica.
outsider_standing() (
    own=$1 role=$2 link=$3 has_keys=$4 has_copied=$5
    case $own,$role,$link,$has_keys,$has_copied in
    none,slave,down,* | outdated,slave,down,*) echo compare ;; # it has missed a failover, and may still have more than this disk
    none,*,*,yes,*) echo unsettled ;;
    *,master,*,yes) echo silent ;;
    *) echo older ;;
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
