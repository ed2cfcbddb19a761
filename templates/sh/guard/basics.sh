# shellcheck shell=sh disable=SC2034,SC2154
# --- messages, paths and settings -----------------------------------------------------------------------------------------

patience=2 # seconds for a server's answer
newline='
'
marker=.shardwright-node

refuse() { # CODE WHAT-IS HINT
    printf 'shardwright-guard: [%s] %s; hint: %s\n' "$1" "$2" "$3" >&2
    exit 78
}

unwritable() { refuse "${2:-data}-dir-unwritable" "$1 can't be written" "look at its file system, owner and mode"; } # PATH [config]

tell() { printf 'shardwright-guard: %s\n' "$1" >&2; }

tell_once() { # MESSAGE: prints it, unless it repeats the previous one
    [ "$1" = "${told-}" ] || tell "$1"
    told=$1
}

wait_because() { # MESSAGE: prints it once, and keeps it for `status` until the server starts
    [ "$1" = "${told-}" ] || { printf '%s\n' "$1" >"$waiting"; } 2>/dev/null
    tell_once "$1"
}

fact() { if "$@"; then echo yes; else echo no; fi; } # COMMAND...

in_primary_zone() { case " $primary_zone " in *" $1 "*) ;; *) false ;; esac } # ADDRESS:PORT

nap() { sleep "$1" 2>/dev/null || sleep 1; }

ticks() { cut -d' ' -f22 /proc/self/stat; } # hundredths of a second since the boot, even where /proc shows only processes

# For awk: the address:port of a node in nodes.conf. Newer servers write a TLS port in a field of its own, and 0 for the other port.
place_of='function place_of(word,   port) {
    port = match(word, /tls-port=[0-9]+/) ? substr(word, RSTART + 9, RLENGTH - 9) : 0
    sub(/@.*/, "", word)
    if (port > 0) sub(/:[0-9]+$/, ":" port, word)
    return word
}'

setting() { # NAME: the last value that the configuration gives it, without quotes
    awk -v name="$1" '
        { directive = tolower($1); sub(/slave/, "replica", directive) }
        directive == name { value = tolower($2) }
        END { gsub(/"/, "", value); print value }' "$conf"
}

paths() { # PORT
    case $1 in '' | *[!0-9]*) refuse bad-port "'$1' is not a port" "give a port such as 7000" ;; esac
    conf=$config_root/$1.conf
    expected=$config_root/$1.expected
    data=$data_root/$1
    run=$run_root/$1
    nodes=$data/nodes.conf
    copy=$config_root/$1.nodes.conf
    manifest=$data/appendonlydir/appendonly.aof.manifest
    mark="shardwright $cluster $host $1"
    asked=$(($1 + tls_offset)) # the client port for queries
    pidfile=$run/server.pid
    life=$run/life
    running=$data/.shardwright-running
    rdb=$data/dump.rdb
    started=$data/.shardwright-started
    stopped=$data/.shardwright-stopped
    allowed=$data/.shardwright-allowed
    waiting=$data/.shardwright-waiting
    unreadable=$data/.shardwright-unreadable
    unsynced=$data/.shardwright-unsynced
    cut_off=$data/.shardwright-cut-off
    suspect=$data/.shardwright-suspect
}

read_conf() { # reads where the server listens, and how to connect
    [ -r "$conf" ] || refuse config-unreadable "$conf is not there or can't be read" "deploy again"
    address=${outside:-$(setting bind)}
    case "$platform $address" in 'hosts 0.0.0.0' | 'hosts ::') # peers know it by another address than its wildcard
        address=$(awk '/^(cluster-|replica-|sentinel )announce-ip / { gsub(/"/, ""); print $NF; exit }' "$conf") ;;
    esac
    secret=$(login_of "$conf")
}
