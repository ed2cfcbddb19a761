# shellcheck shell=sh disable=SC2034,SC2154
# --- the planned stop of a server with much data -----------------------------------------------------------------------

# For hosts and pods, in all modes. They define `tell`, and set `secret`. None of these functions prevents a stop.

stall_seconds=30

# Prints those lines of the last answer that change while a server saves, receives or loads.
progress_lines() {
    printf '%s\n' "$said" | grep -E '^(current_save_keys_processed|master_sync_read_bytes|loading_loaded_bytes):'
}

is_rewriting() {
    case $said in *aof_enabled:1*) ;; *) return 1 ;; esac
    case $said in *aof_rewrite_in_progress:1* | *aof_rewrite_scheduled:1*) ;; *) return 1 ;; esac
}

# WHAT CHECK...: repeats the check while it succeeds. It sets `progress`, which must change, and `longest` in seconds.
while_advancing() {
    awaited=$1 wait_began='' last_progress=''
    shift
    while "$@"; do
        moment=$(date +%s) # the sandbox of the service hides /proc/uptime
        if [ -z "$wait_began" ]; then
            wait_began=$moment advanced=$moment
            tell "waiting for $awaited"
        fi
        [ "$progress" = "$last_progress" ] || last_progress=$progress advanced=$moment
        if [ $((moment - advanced)) -ge "$stall_seconds" ] || [ $((moment - wait_began)) -ge "$longest" ]; then
            tell "no longer waiting for $awaited: $((moment - wait_began)) s have passed, $((moment - advanced)) s without progress"
            return 0
        fi
        sleep 1
    done
}

# CHOOSER HOST PORT REPLICA...: lets a primary serve on until a replica is ready: in step, and with that copy on its disk.
# CHOOSER is guard or sentinel. A Sentinel may choose any replica, even one whose copy ends just then: so all must be ready.
await_successor() {
    workers=''
    (while_advancing 'a replica that has its copy on disk' lacks_successor "$@")
}

lacks_successor() {
    talk "$2" "$3" 'INFO replication' 'INFO persistence' || return 1
    case $said in *role:master*) ;; *) return 1 ;; esac
    # A stop has 15 minutes in all. Without an append-only file, the last save may need most of them.
    case $said in *aof_enabled:1*) longest=600 ;; *) longest=120 ;; esac
    chooser=$1 progress='' in_step=''
    case $said in *state=wait_bgsave*_in_progress:1*) progress=$(progress_lines) ;; esac
    shift 3
    for replica in "$@"; do look_at_successor "$replica"; done
    [ "$chooser" = sentinel ] || [ -z "$in_step" ] || return 1
    [ -n "$progress" ]
}

look_at_successor() { # HOST:PORT
    talk "${1%:*}" "${1##*:}" 'INFO replication' 'INFO persistence'
    case $?:$said in
    0:*master_link_status:up*) is_rewriting || { in_step=yes && return; } ;;
    0:*master_sync_in_progress:1* | 0:*loading:1*) ;;
    2:*) case $workers in *" $1 "*) ;; *) return ;; esac ;; # one that frees its old keys answers nobody
    *) return ;;
    esac
    workers="$workers $1 " progress="$progress $(progress_lines)"
}

# HOST PORT DIRECTORY: a server ignores SIGTERM while it writes the append-only file of a new copy.
await_own_copy() {
    longest=3600
    (while_advancing 'this server to write its append-only file' saves_own_copy "$@")
}

saves_own_copy() {
    [ -e "$3/appendonlydir/temp-appendonly.aof.incr" ] && talk "$1" "$2" 'INFO persistence' && is_rewriting || return 1
    progress="$(progress_lines) $(stat -c %s "$3"/temp-rewriteaof-* 2>/dev/null)"
}

# HOST PORT FILE: during its last save, a server accepts connections and answers none. So a replica first closes its port and its
# connections, and clients turn to the primary at once. FILE exists while the server runs.
dismiss_clients() {
    talk "$1" "$2" 'INFO replication' 'INFO memory' 'INFO keyspace' && is_large_replica || return 0
    talk "$1" "$2" 'CONFIG GET bind' || return 0
    addresses=$(printf '%s\n' "$said" | awk 'found && !/^\$/ { print; exit } $0 == "bind" { found = 1 }')
    [ -n "$addresses" ] || return 0 # the user of the replicas may not do this
    usual_patience=$patience patience=15
    (cd / && close_and_reopen "$3" | connect "$1" "$2") </dev/null >/dev/null 2>&1 &
    patience=$usual_patience tries=20
    while [ $((tries -= 1)) -gt 0 ] && talk "$1" "$2" PING; do sleep 0.1; done
}

is_large_replica() { # less is saved within milliseconds
    printf '%s\n' "$said" | awk -F '[:=,]' '
        $0 == "role:slave" { replica = 1 }
        $1 == "used_memory_dataset" { bytes = $2 }
        $2 == "keys" { keys += $3 }
        END { exit !(replica && (keys >= 500 || bytes >= 16777216)) }'
}

# A server that can't save keeps running. Only such a server gets to read the last command.
close_and_reopen() { # FILE
    [ -z "$secret" ] || printf 'AUTH %s\r\n' "$secret"
    printf '%s\r\n' 'CONFIG SET bind ""' 'CLIENT KILL TYPE normal' 'CLIENT KILL TYPE pubsub'
    tries=50
    while [ $((tries -= 1)) -gt 0 ] && [ -e "$1" ]; do sleep 0.1; done
    printf '%s\r\n' "CONFIG SET bind \"$addresses\"" QUIT
}
