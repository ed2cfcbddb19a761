# shellcheck shell=sh disable=SC2034,SC2154
# --- what a pod mends before its start -------------------------------------------------------------------------------------

mend_pod() { # PORT: nobody can repair files in a container that does not start
    read_conf
    read_limit
    choose_aof
    if [ "$mode" = sentinel ]; then
        address=$(setting replica-announce-ip)
        restore_role "$1"
    else
        revive_nodes "$1"
        restore_node_list "$1"
    fi
    replace_refused "$1"
}

# Nobody can move files in a container that does not start. So files that `ask` would refuse go aside if a primary has the data.
replace_refused() { # PORT
    damage=$({ check_aof_parts && check_aof_on; } 2>&1) && return 0
    damage=${damage#*] } empty=''
    damage=${damage%%: the server would*}
    can_connect && find_members "$1" && find_donor master || return 0
    move_damaged
}
