# shellcheck shell=sh disable=SC2034,SC2154
# --- a first deploy that has ended early -----------------------------------------------------------------------------------

# While a run forms a cluster, its servers have a short node timeout, and elections are off. If the run ends then, they would keep
# that. So a server that has started alone returns to its file, once it is a member and its node list has stopped changing.
end_forming() { # SECONDS since the last change of nodes.conf. Fails while it is too early.
    # Primaries go first: with their short timeout, a brief stall would cause an election.
    case $1 in 15) ! is_replica || return 1 ;; 20 | 30 | 60) ;; *) return 1 ;; esac
    is_member || return 1
    [ ! -e "$copy" ] || return 0 # a deploy has proved the cluster
    name=$(setting masteruser)
    [ -z "$name" ] || grep -qi "^user $name .* +@all" "$conf" || return 0 # a run knows that, and leaves elections on
    secret=$(login_of "$conf") patience=10
    timeout=cluster-node-timeout no_elections=cluster-replica-no-failover delay=repl-diskless-sync-delay
    talk "$address" "$asked" "CONFIG GET $timeout $no_elections $delay" || return 1
    # A run changes all three. Somebody who turns elections off by hand does not.
    [ "$(value_of "$no_elections") $(value_of "$delay")" = 'yes 0' ] || return 0
    [ "$(value_of "$timeout") 0" != "$(setting "$timeout") $(setting "$delay")" ] || return 0
    values="$timeout $(setting "$timeout") $no_elections $(setting "$no_elections") $delay $(setting "$delay")"
    talk "$address" "$asked" "CONFIG SET $values"
}
