# shellcheck shell=sh disable=SC2034,SC2154
# PORT of this primary, HOST:PORT of a replica: whether the replica failed to run a replicated command, or its keys in a database
# differ by more than the lag explains. A key takes at least 6 bytes of the stream; FLUSHDB names none, so it looks twice.
# In a cluster, Valkey 9 also counts errors when it loads old slot moves. There, a command with data must have failed, too.
differs() { looks_different "$@" && looks_different "$@"; }

looks_different() {
    talk "$address" "$1" 'INFO stats replication keyspace' && primary_info=$said || return 1
    talk "${2%:*}" "${2##*:}" 'INFO stats replication keyspace server cluster commandstats' || return 1
    replicated='[a-z]*(add|claim|decr|del|flush|incr|insert|merge|move|pop|push|rem|rename|set|store|trim)[a-z-]*'
    replicated=$replicated'|append|bitfield|bitop|copy|georadius(bymember)?|h?getex|h?p?expire(at)?|h?persist|select|sort|swapdb|unlink'
    replicated=$replicated'|xack|xgroup.*|function.(delete|flush|load|restore)|.*[.].*'
    printf '%s\n' "$primary_info" replica "$said" | awk -F '[:=,]' -v replicated="^cmdstat_($replicated)\$" '
        $0 == "replica" { replica = 1 }
        $1 == "master_repl_offset" { lag += replica ? -$2 : $2; answers++ }
        $1 ~ /^db[0-9]+$/ { missing[$1] += replica ? -$3 : $3 }
        replica && $1 == "unexpected_error_replies" && $2 > 0 { errors = 1 }
        replica && $1 == "valkey_version" && $2 + 0 >= 9 { loads_moves = 1 }
        replica && $0 == "cluster_enabled:1" { in_cluster = 1 }
        replica && $1 ~ replicated && /failed_calls=[1-9]/ { write_failed = 1 }
        replica && $0 == "slave_read_only:0" { writable = 1 }
        END {
            unequal = errors && (write_failed || !(loads_moves && in_cluster))
            if (lag < 0) lag = -lag
            for (db in missing) if (missing[db] * 6 > lag || (!writable && -missing[db] * 6 > lag)) unequal = 1
            exit !(unequal && answers == 2)
        }'
}

# PORT of this primary, REPLICAS: prints the linked ones with as many search indexes as it has, unless all do. If none does, the stop
# can't wait for a full sync, and an election would choose one of them anyway.
with_all_indexes() (
    talk "$address" "$1" 'INFO modules'
    own_indexes=$(indexes_in_answer) complete='' mixed=''
    [ "$own_indexes" -gt 0 ] || return 0
    for where in $2; do
        talk "${where%:*}" "${where##*:}" 'INFO replication modules' || continue
        case $said in *master_link_status:up*) ;; *) continue ;; esac
        if [ "$(indexes_in_answer)" -ge "$own_indexes" ]; then complete="$complete$where$newline"; else mixed=yes; fi
    done
    [ -z "$mixed" ] || printf '%s' "$complete"
)

indexes_in_answer() { printf '%s\n' "$said" | awk -F : '$1 == "search_number_of_indexes" { n = $2 } END { print n + 0 }'; }

series_in_answer() { # of INFO server. Valkey gives a fixed version of Redis first, and then its own.
    printf '%s\n' "$said" | awk -F '[:.]' '/^(redis|valkey)_version:/ { series = $1 $2 "." $3 } END { print series }'
}
