#!/bin/sh
# Written by shardwright for cluster cache: change cluster.yml, then deploy.
#
# Starts a server, unless the start would lose data. Service managers run this script instead of the server, so every start is
# checked. It runs as the user of the server. Each deploy runs it, too: as root, it opens that user's files only as that user.
#
#   start PORT            run `ready`, then `become`
#   ready PORT            check; wait for the address; let the Sentinels replace a primary that may lack writes; keep files aside
#   become PORT           mark that the server runs, and replace this process by it; hold one without data
#   allow PORT            let the next start, or one that waits, continue with the data on this disk
#   handover PORT         before a planned stop: if the server is a primary, have the best replica take over
#   prepare PORT          wait for a Sentinel's address, and copy its configuration, which it rewrites
#   ended PORT            end what the server has left behind; after a normal end, remove the mark that it runs
#   running PORT...       mark servers that were started without the guard
#   check PORT            refuse the start (exit 78), or save the sha256 of the configuration that the server will read
#   ask PORT              make the checks of `check` that are possible while the server runs
#   adopt PORT...         mark the data directories as those of this host; refuse if one has lost its mark or can't be used
#   moved PORT...         note that the data directories were moved to another NFS export, or away from one
#   nodes PORT...         print whether nodes.conf and its copy are complete
#   keep PORT=ID...       copy nodes.conf beside the configuration, if it is complete and belongs to the node ID
#   restore PORT [ID]     restore that copy; the damaged file is kept under another name
# shellcheck disable=SC2034  # functions set variables that only a cluster, or a script that loads them, reads
set -u
umask 077
export LC_ALL=C

cluster=cache
host=h1
config_root=/etc/shardwright/cache
data_root=/var/lib/shardwright/cache
run_root=/run/shardwright/cache
server=/usr/bin/valkey-server
user=shardwright
sentinels='192.0.2.1:26379 192.0.2.2:26379 192.0.2.3:26379' # address:port
servers='192.0.2.1:6379 192.0.2.2:6379 192.0.2.3:6379'
primary_name=cache
patience=2 # seconds for a server's answer
newline='
'
marker=.shardwright-node

refuse() { # CODE WHAT-IS HINT
    printf 'shardwright-guard: [%s] %s; hint: %s\n' "$1" "$2" "$3" >&2
    exit 78
}

tell() { printf 'shardwright-guard: %s\n' "$1" >&2; }

tell_once() { # MESSAGE: prints it, unless it repeats the previous one
    [ "$1" = "${told-}" ] || tell "$1"
    told=$1
}

nap() { sleep "$1" 2>/dev/null || sleep 1; }

ticks() { cut -d' ' -f22 /proc/self/stat; } # hundredths of a second since the boot, even where /proc shows only processes

# For awk: the address:port of a node in nodes.conf. Newer servers write a TLS port in a field of its own, and 0 for the other port.
place_of='function place_of(word,   port) {
    port = match(word, /tls-port=[0-9]+/) ? substr(word, RSTART + 9, RLENGTH - 9) : 0
    sub(/@.*/, "", word)
    if (port > 0) sub(/:[0-9]+$/, ":" port, word)
    return word
}'

switch_by=
choose_switch() { # how to become the service's user; asked once, as it takes several processes
    [ -z "$switch_by" ] || return 0
    if [ -z "$user" ] || [ "$(id -u)" != 0 ] || [ "$(id -u "$user" 2>/dev/null)" = 0 ]; then
        switch_by=nothing
    elif setpriv --reuid "$user" --regid "$user" --init-groups true 2>/dev/null; then
        switch_by=setpriv
    else
        switch_by=su
    fi
}

as_user() { # COMMAND...: runs it as the service's user if we are root; with now=exec it replaces the shell
    choose_switch
    if [ "$switch_by" = nothing ]; then
        ${now:-} "$@"
        return
    fi
    if [ "$switch_by" = setpriv ]; then
        set -- setpriv --reuid "$user" --regid "$user" --init-groups "$@"
    else
        line=
        for word in "$@"; do
            line="$line '$(printf '%s' "$word" | sed "s/'/'\\\\''/g")'"
        done
        set -- su -s /bin/sh "$user" -c "$line"
    fi
    # That user can read the environment of the command, and root's may hold secrets.
    ${now:-} env -i PATH="$PATH" LC_ALL=C ${TZ+"TZ=$TZ"} SHARDWRIGHT_ASK_SECONDS="${SHARDWRIGHT_ASK_SECONDS-}" "$@"
}

# The service's user can make the pidfile a link or a named pipe, and can name any process in it.
read_pid() { # sets `pid`; empty if the pidfile has no number
    pid=
    choose_switch
    [ ! -f "$pidfile" ] || pid=$(as_user head -c 20 "$pidfile" 2>/dev/null)
    case $pid in *[!0-9]*) pid= ;; esac
}

# --- talking to servers ------------------------------------------------------------------------------------------------

# HOST PORT: sends stdin to the server, and prints the answer until the server closes the connection. It does not use
# valkey-cli or redis-cli, because not every host has them.
connect() {
    if command -v bash >/dev/null; then
        # shellcheck disable=SC2016  # expanded by bash
        timeout "$patience" bash -c 'exec 3<>"/dev/tcp/$0/$1" && cat >&3 && cat <&3' "$1" "$2"
    elif command -v busybox >/dev/null; then
        timeout "$patience" busybox nc "$1" "$2"
        # Alpine's says that it was refused only with -vv, which would add lines to an answer. Debian's has no such option.
        [ $? != 1 ] || timeout "$patience" busybox nc -vv -z "$1" "$2" 2>&1 </dev/null | grep 'onnection refused'
    else
        timeout "$patience" nc -v "$1" "$2"
    fi
}

client="bash or netcat"
can_connect() { command -v bash >/dev/null || command -v busybox >/dev/null || command -v nc >/dev/null; }

# FILE: prints the arguments of AUTH: the login of replicas from the server's configuration in FILE.
login_of() {
    name=$(sed -n 's/^masteruser //p' "$1" | tail -n 1)
    printf '%s' "${name:+$name }$(sed -n 's/^masterauth //p' "$1" | tail -n 1)"
}

# HOST PORT COMMAND...: sets `said` to the answer, without carriage returns. Returns 1 if the connection is refused, and 2 if no
# complete answer comes in time. The password is sent with the quotes that it has in the configuration: servers accept them.
talk() {
    at=$1 on=$2
    shift 2
    said=$({
        [ -z "$secret" ] || printf 'AUTH %s\r\n' "$secret"
        printf '%s\r\n' "$@" QUIT
    } | connect "$at" "$on" 2>&1 | tr -d '\r')
    case $said in
    '+OK' | *"$newline+OK") return 0 ;;
    *'onnection refused'*) return 1 ;;
    esac
    return 2
}

# HOST PORT: asks a server about itself and about the node `me`, and sets:
#   heard    said; refused (nothing listens); or silent (no answer in time, or an unreadable one, which is in `words`)
#   role, link (up, down), replid and offset (its position in the replication stream)
#   loading  1 until it has loaded its data and taken its role. Until then, a cluster's replica gives its role as master.
#   uptime   seconds since its start
#   filled   whether it has keys (yes, no)
#   age      of a replica: seconds since it last heard from its primary; -1 if it has not since its start
#   own      whether it owns slots; follows: whether `me` is its primary (yes, no)
#   holder   the ID of the node that owns `slot` in its view; - if no node does
#   member   whether it is that node, or its replica (yes, no); without a cluster, yes
#   size     number of primaries with slots; alive: how many of them it is linked to, without `me`; gone: the others
ask_server() {
    role='' link='' loading='' replid='' offset='' age='' own='' follows='' holder='' filled='' size='' alive='' gone='' words=''
    uptime='' member=''
    talk "$1" "$2" 'INFO server' 'INFO replication' 'INFO persistence' 'INFO keyspace'
    case $? in 0) heard=said ;; 1) heard=refused ;; *) heard=silent words=$(printf '%s\n' "$said" | tail -n 1) ;; esac
    [ "$heard" = said ] || return 1
    {
        read -r role link loading replid offset age own follows holder filled size alive uptime member
        read -r gone
        read -r words
    } <<EOF
$(printf '%s\n' "$said" | read_answer)
EOF
    [ "$role" != - ] || heard=silent
    [ "$heard" = said ]
}

read_answer() {
    awk -v me="${me-}" -v slot="${slot:--1}" '
        function word(name, other) { return name in info ? info[name] : other }
        /^-/ && error == "" { error = $0 }
        /^[a-z_0-9]+:[^ ]*$/ { at = index($0, ":"); info[substr($0, 1, at - 1)] = substr($0, at + 1) }
        /^db[0-9]+:keys=[1-9]/ { filled = 1 }
        NF >= 8 && length($1) == 40 {
            slots = 0
            for (n = 9; n <= NF; n++) if ($n !~ /^\[/) {
                slots = 1
                ends = split($n, range, "-")
                if (slot >= range[1] + 0 && slot <= range[ends] + 0) holder = $1
            }
            if ($3 ~ /myself/) { own = slots; follows = $4 == me; leader = $4 == "-" ? $1 : $4 }
            if ($3 !~ /myself|noaddr/) reachable[$1] = 1
            if (!slots) next
            size++
            if ($1 == me) next
            if ($3 ~ /myself/ || ($3 !~ /,fail|noaddr/ && $8 == "connected")) alive++
            else { sub(/@.*/, "", $2); gone = gone " " $2 }
        }
        END {
            if (word("master_host", "") ":" word("master_port", "") == me) follows = 1
            if ((leader in reachable) && word("role", "") == "master") info["loading"] = 1
            link = word("master_link_status", "down")
            age = link == "up" ? word("master_last_io_seconds_ago", 0) : word("master_link_down_since_seconds", -1)
            offset = word("role", "") == "master" ? word("master_repl_offset", 0) : word("slave_repl_offset", 0)
            print word("role", "-"), link, word("loading", 0), word("master_replid", "-"), offset, age, \
                (own ? "yes" : "no"), (follows ? "yes" : "no"), (holder == "" ? "-" : holder), (filled ? "yes" : "no"), \
                size + 0, alive + 0, word("uptime_in_seconds", 0), (leader "" == holder "" ? "yes" : "no")
            print gone
            print error
        }'
}

# --- what a data directory holds -------------------------------------------------------------------------------------------

# The guard uses these functions, and so does a run that compares the copies of a shard. They run as the user of the server, and
# need `data` (its directory) and `server` (its program).

# The fields at the beginning of a snapshot: opcode 250, name, value. Each is a length and bytes, or a number.
# Prints time and replication offset; the replication ID; the stream's database, and where its bytes begin and end; the next opcode.
read_snapshot() {
    awk '
        BEGIN { for (n = 1; n < 256; n++) char[n] = sprintf("%c", n) }
        { for (n = 1; n <= NF; n++) byte[++count] = $n }
        function text(   size, kind, value, n) {
            kind = byte[++at]
            if (kind >= 192) {
                size = kind == 192 ? 1 : kind == 193 ? 2 : 4
                for (n = size; n >= 1; n--) value = value * 256 + byte[at + n]
                at += size
                return value
            }
            size = kind % 64
            if (kind >= 64) size = size * 256 + byte[++at]
            for (n = 1; n <= size; n++) value = value char[byte[++at]]
            return value
        }
        END {
            at = 9
            while (byte[++at] == 250 && at < count) { name = text(); begin[name] = at + 1; field[name] = text(); end[name] = at }
            printf "%.0f %.0f\n%s\n", field["ctime"], field["repl-offset"], field["repl-id"]
            printf "%d %d %d\n", field["repl-stream-db"], begin["repl-stream-db"], end["repl-stream-db"]
            print byte[at]
        }'
}

snapshot_start() { head -c 1024 "$1" | od -An -v -tu1 | read_snapshot; }

modified() { # FILE: seconds since 1970, with a fraction if stat knows one
    stat -c '%Y %y' "$1" | sed 's/ [^.]*\(\.[0-9]*\).*/\1/; s/ .*//'
}

# Prints what the data files say about the age of their data. `server/disk_facts.py` reads these lines, also from stored copies.
#   aof TIME BYTES SHA256 NEXT PART  the newest part of the append-only file, and its last 4 KiB; the first opcode of its base
#   rdb TIME NEXT BEGUN OFFSET ID    the snapshot: when it was finished, its first opcode, when it was begun, and its position
#   crashed, unsynced, replica       it has not ended in order; it was held; it starts as a replica
#   follows HOST PORT                its primary, with Sentinels
data_facts() (
    cd "$data" || exit 1
    echo 'format 1'
    last=appendonly.aof base=''
    if [ -s appendonlydir/appendonly.aof.manifest ]; then
        last=$(awk '$6 == "b" || $6 == "i" { name = $2 } END { print "appendonlydir/" name }' appendonlydir/appendonly.aof.manifest)
        base=$(awk '$6 == "b" { print "appendonlydir/" $2 }' appendonlydir/appendonly.aof.manifest)
    fi
    if [ -f "$last" ] && { [ -s "$last" ] || [ -s "$base" ]; }; then
        sum=$(tail -c 4096 "$last" | sha256sum) next=255
        [ ! -s "$base" ] || next=$(snapshot_start "$base" | sed -n 4p)
        echo "aof $(modified "$last") $(stat -c %s "$last") ${sum%% *} ${next:-0} ${last##*/}"
    fi
    if [ -s dump.rdb ]; then
        echo "rdb $(modified dump.rdb) $(snapshot_start dump.rdb | awk '{ line[NR] = $0 } END { print line[4] + 0, line[1], line[2] }')"
    fi
    [ ! -e .shardwright-running ] || echo crashed
    [ ! -e .shardwright-unsynced ] || echo unsynced
    ! grep -qsiE 'myself,slave|^(replicaof|slaveof) ' nodes.conf started.conf || echo replica
    [ ! -f started.conf ] || awk 'tolower($1) ~ /^(replicaof|slaveof)$/ { last = "follows " $2 " " $3 } END { if (last) print last }' started.conf
)

# Prints why the server could not load its data, in the words of its own checker; nothing if it could, or if that is not known.
# Valkey 9 takes its own base file for damaged if a manifest lists it. So that is checked as a snapshot, and the rest without it.
data_damage() (
    cd "$data" || exit 0
    list=appendonlydir/appendonly.aof.manifest snapshot=dump.rdb
    if [ "${appendonly-}" = no ]; then # the guard knows that the server ignores such a file
        list=''
    elif [ -s "$list" ]; then
        parts=$(awk '$1 == "file" && $5 == "type" && $6 != "h" { print "appendonlydir/" $2 }' "$list")
        [ -n "$parts" ] || exec echo "$list names no files"
        for part in $parts; do [ -f "$part" ] || exec echo "$part is missing"; done
        snapshot=$(printf '%s\n' "$parts" | grep '\.rdb$')
    else
        for part in appendonlydir/appendonly.aof.*; do [ ! -s "$part" ] || exec echo "$list is missing"; done
    fi
    command -v "$server" >/dev/null && links=$(mktemp -d) || exit 0
    {
        [ ! -s "$snapshot" ] || check_file rdb "$snapshot" "$snapshot" "$links"
        if [ -s "$list" ] && grep -v '\.rdb ' "$list" >"$links/parts.manifest"; then
            ln -s "$data"/appendonlydir/*.aof "$links" && check_file aof "$links/parts.manifest" appendonlydir "$links"
        fi
    } | head -n 1
    rm -rf "$links"
)

# The server is its checker if its name says so. It drops a last command that was cut short, so that is no damage.
check_file() { # rdb|aof FILE NAME SCRATCH-DIRECTORY
    checker=$4/valkey-check-$1.redis-check-$1
    ln -s "$(command -v "$server")" "$checker" && timeout 150 "$checker" "$2" 2>&1 </dev/null | awk -v name="$3" '
        found != "" { next }
        failed { sub(/^\[offset [0-9]*\] /, ""); found = $0 }
        /RDB ERROR DETECTED/ { failed = 1 }
        / format error$|Expected prefix|Invalid AOF manifest/ { sub(/^0x *[0-9a-f]*: /, ""); found = $0 }
        / Expected .r.n/ { garbled = 1 }
        /^AOF analyzed/ && substr($NF, 6) + 0 > (garbled ? 1024 : 1048576) { found = "its last " substr($NF, 6) " bytes can not be read" }
        END { if (found != "") print substr(name ": " found, 1, 200) }'
}

# Keeps the data files in a new directory under `aside`, as hard links, so that a full copy does not delete them. Sets `kept` to it.
# The directory gets its name only when it is complete. It replaces sets of the same files, so a crash loop makes only one.
keep_files() {
    kept=$data/aside/$(date -u +%Y%m%dT%H%M%SZ)
    while [ -e "$kept" ]; do kept=$kept+; done
    fresh=$data/aside/.new
    rm -rf "$fresh" && mkdir -p "$fresh" && data_facts >"$fresh/facts" || return 1
    for file in "$data/dump.rdb" "$data/appendonly.aof" "$data"/appendonlydir/*; do
        [ -f "$file" ] || continue
        case $file in */appendonlydir/*) mkdir -p "$fresh/appendonlydir" || return 1 ;; esac
        ln "$file" "$fresh/${file#"$data"/}" || return 1
    done
    [ ! -d "$fresh/appendonlydir" ] || sync -d "$fresh/appendonlydir" || return 1
    sync -d "$fresh/facts" "$fresh" && mv "$fresh" "$kept" && sync -d "$data/aside" "$data" || return 1
    for folder in "$data"/aside/*; do
        [ "$folder" = "$kept" ] || ! is_current "$folder" || remove_set "$folder"
    done
    return 0
}

is_current() { # DIRECTORY under `aside`: whether all its data files are still those of the server
    [ -f "$1/facts" ] || return 1
    for file in "$1/dump.rdb" "$1/appendonly.aof" "$1"/appendonlydir/*; do
        # shellcheck disable=SC3013  # dash and busybox know -ef
        [ ! -f "$file" ] || [ "$file" -ef "$data/${file#"$1"/}" ] || return 1
    done
}

remove_set() { rm -rf "$data/aside/.old" && mv "$1" "$data/aside/.old" && rm -rf "$data/aside/.old"; } # DIRECTORY, all at once

# Leaves the server without data, so that the guard holds it until it has copied a newer member. Its files stay under `aside`.
# The snapshot goes first: without the append-only file, it would pass for the data.
set_files_aside() {
    keep_files && rm -rf "$data/aside/.old" && rm -f "$data/dump.rdb" "$data/appendonly.aof" || return 1
    [ ! -d "$data/appendonlydir" ] || mv "$data/appendonlydir" "$data/aside/.old" || return 1
    rm -rf "$data/aside/.old" "$data/.shardwright-started" && sync -d "$data"
}

# --- how the server has ended, and how new its disk is ---------------------------------------------------------------------

# A file in the data directory marks that the server runs. It is written before the start, and removed after a normal end, when
# the server has removed its pidfile. So after a crash or a power cut it is still there. `life` names the process of that pidfile.
# Further lines of the mark tell a deploy with which values of cluster.yml the server was started.
note_start() { # TOKEN
    { printf '%s\n' "$1" 'mode sentinel' 'service_manager systemd' 'paths.config /etc/shardwright' 'paths.run /run/shardwright' >"$running.new" && sync -d "$running.new" && mv -f "$running.new" "$running" && sync -d "$data"; } ||
        refuse data-dir-unwritable "$running can't be written" "look at its file system, owner and mode"
    printf '%s\n' "$1" >"$life" || refuse run-dir-unwritable "$run can't be written" "deploy again"
}

# Notes with which data the server starts; the time of the file is that of the start. By it, a run sees that a primary has started
# from an older disk than a stopped replica has. After `allow`, the operator has chosen this disk. `note_start` syncs the directory.
note_facts() {
    { [ ! -e "$allowed" ] && data_facts >"$started.new" && sync -d "$started.new" && mv -f "$started.new" "$started"; } ||
        rm -f "$started.new" "$started"
}

note_end() {
    token=$(cat "$life" 2>/dev/null)
    [ -n "$token" ] && [ ! -e "$pidfile" ] && [ "$token" = "$(head -n 1 "$running" 2>/dev/null)" ] || return 0
    rm -f "$running" "$life" && sync -d "$data"
}

keeps_all() { [ "$appendonly" = yes ] && [ "$(setting appendfsync)" = always ]; }

keeps_none() { [ "$appendonly" != yes ] && [ "$(setting save)" = '' ]; }

skips_last_save() { [ "$appendonly" != yes ] && grep -qi '^shutdown-on-sigterm .*nosave' "$conf"; }

# After a full copy, writes go to a temporary file until the new append-only file is complete. A start loads the old one.
has_stale_aof() {
    [ "$appendonly" = yes ] && [ -s "$manifest" ] && [ -e "$data/appendonlydir/temp-appendonly.aof.incr" ] || return 1
    for part in $(aof_parts); do
        # shellcheck disable=SC3013  # dash and busybox know -nt
        [ ! "$data/appendonlydir/$part" -nt "$data/appendonlydir/temp-appendonly.aof.incr" ] || return 1
    done
}

may_lack_writes() { [ -n "$empty" ] || has_stale_aof || keeps_none || skips_last_save || { [ -f "$running" ] && ! keeps_all; }; }

# Sets what is on the disk: `written`, the time of the newest write in seconds since 1970 (0: no data); and from a snapshot
# `disk_id` and `disk_offset`, its position in the replication stream, if the snapshot has them.
read_disk() {
    written=0 disk_id='' disk_offset=0
    [ -z "$empty" ] || lacks_aof || return 0
    if [ "$appendonly" = yes ]; then
        written=$(stat -c %Y "$data"/appendonlydir/appendonly.aof.* "$data/appendonly.aof" 2>/dev/null | sort -n | tail -n 1)
    elif ! keeps_none && [ -s "$rdb" ]; then
        {
            read -r written disk_offset
            read -r disk_id
        } <<EOF
$(snapshot_start "$rdb")
EOF
        [ "${written:-0}" != 0 ] || written=$(stat -c %Y "$rdb")
    fi
    written=${written:-0}
}

# Notes that a server which is about to stop has all writes of its shard, and in which replication history.
note_stop() {
    can_connect && ask_server "$address" "$asked" && { [ "$role" = master ] || [ "$link" = up ]; } || return 0
    # shellcheck disable=SC2016  # expanded by the inner shell
    as_user sh -c 'printf "%s\n" "$1" >"$2"' sh "$replid" "$stopped"
}

# Like `read_disk`. Also sets `history`, the replication ID in which the disk ends (empty if unknown), and `complete`: it has all
# writes until that time.
read_history() {
    read_disk
    history=$disk_id complete=$written
    if [ -s "$stopped" ]; then
        read -r history <"$stopped"
        complete_at "$stopped"
    elif [ "$appendonly" = yes ] && [ -s "$rdb" ] && [ "$(stat -c %Y "$rdb")" -ge "$written" ]; then
        history=$(snapshot_start "$rdb" | sed -n 2p)
    fi
}

complete_at() { # FILE: raises `complete` to its time
    changed=$(stat -c %Y "$1")
    [ "${changed:-0}" -le "$complete" ] || complete=$changed
}

# Whether the replica that has just answered has heard from a later life of this primary, whose last known life lost no write.
# Then this disk is an older one, such as a snapshot of a VM.
knows_later_life() {
    [ "$offset" -gt 1 ] && [ "$age" -ge 0 ] && [ "$replid" != "$history" ] || return 1
    if [ ! -s "$stopped" ]; then
        [ ! -f "$running" ] || return 1 # the time of a crash is not known
        complete_at "$data"             # the mark was removed at the end, or later
    fi
    [ $(($(date +%s) - age)) -gt $((complete + 2)) ]
}

# --- before a planned stop: a Sentinel replaces the primary ------------------------------------------------------------

# For hosts and pods. They set `address` and `port` of the server, the name that it has `announced`, and the `sentinel` to ask
# (host:port). They define `tell` and `between_tries`.

# PORT of this primary, HOST:PORT of a replica: whether the replica failed to run a replicated command, or its keys in a database
# differ by more than the lag explains. A key takes at least 6 bytes of the stream; FLUSHDB names none, so it looks twice.
differs() { looks_different "$@" && looks_different "$@"; }

looks_different() {
    talk "$address" "$1" 'INFO stats replication keyspace' && primary_info=$said || return 1
    talk "${2%:*}" "${2##*:}" 'INFO stats replication keyspace' || return 1
    printf '%s\n' "$primary_info" replica "$said" | awk -F '[:=,]' '
        $0 == "replica" { replica = 1 }
        $1 == "master_repl_offset" { lag += replica ? -$2 : $2; answers++ }
        $1 ~ /^db[0-9]+$/ { missing[$1] += replica ? -$3 : $3 }
        replica && $1 == "unexpected_error_replies" && $2 > 0 { unequal = 1 }
        replica && $0 == "slave_read_only:0" { writable = 1 }
        END {
            if (lag < 0) lag = -lag
            for (db in missing) if (missing[db] * 6 > lag || (!writable && -missing[db] * 6 > lag)) unequal = 1
            exit !(unequal && answers == 2)
        }'
}

has() { printf '%s\n' "$said" | grep -q "$1"; }

field() { printf '%s\n' "$said" | sed -n "s/^$1://p"; }

to_server() { talk "$address" "$port" "$@" || true; }

to_sentinel() { # it does not know QUIT, but closes the connection after a lone quote
    talk "${sentinel%:*}" "${sentinel##*:}" "$@" '"'
    said=$(printf '%s\n' "$said" | sed '/^-ERR Protocol error/d; /^-ERR unknown command .ECHO/d')
}

within() { # SECONDS COMMAND...: repeats it until it succeeds
    end=$(($(date +%s) + $1))
    shift
    until "$@"; do
        [ "$(date +%s)" -lt "$end" ] || return 1
        between_tries
    done
}

leads() { to_server 'INFO replication' && has '^role:master' && has ',state=online,'; }

keeps_replicas() { leads && sleep 2 && leads; } # replicas that stop at the same time are gone by then

online_replicas() { printf '%s\n' "$said" | sed -n 's/^slave[0-9]*:ip=\(.*\),port=\([0-9]*\),state=online,.*/\1:\2/p'; }

fail_over() { # logs how it went
    heir=
    to_server 'INFO replication'
    for candidate in $(online_replicas); do # the Sentinel may choose any
        differs "$port" "$candidate" || continue
        tell "$candidate has other data than this server: stopping without a handover"
        return 1
    done
    to_sentinel "SENTINEL FAILOVER $primary_name COORDINATED"
    if if has '^-ERR'; then fail_over_paused; else await_heir; fi; then
        tell "port ${heir#* } of ${heir% *} has taken over before this server stops"
        within 30 failover_ended || tell "not all replicas follow it after 30 s: stopping anyway"
    else
        tell "no replica took over: stopping without a handover. The last answer: $(printf '%s' "$said" | tr '\n' ' ')"
        return 1
    fi
}

# Sentinels before Valkey 9 promote a replica without telling the primary. So writes wait meanwhile. A failure does not end the
# pause: a replica may still be promoted.
fail_over_paused() {
    to_server 'CLIENT PAUSE 60000 WRITE' 'INFO replication'
    reached=$(field master_repl_offset)
    ! has '^-' && [ -n "$reached" ] && within 5 caught_up || return 1
    to_sentinel "SENTINEL FAILOVER $primary_name"
    await_heir || return 1
    to_server MULTI "REPLICAOF $heir" 'CONFIG REWRITE' 'CLIENT KILL TYPE normal' 'CLIENT KILL TYPE pubsub' EXEC \
        'CLIENT UNPAUSE'
}

caught_up() { # all replicas, because the Sentinel may choose any
    to_server 'INFO replication'
    has '^role:master' && printf '%s\n' "$said" | awk -v reached="$reached" '
        sub(/.*,state=online,offset=/, "") && $0 + 0 < reached + 0 { exit 1 }'
}

await_heir() { ! has '^-' && within 30 decided && [ -n "$heir" ]; }

decided() { # sets `heir` to host and port of the new primary; to nothing if the Sentinel has given up, or has stopped
    failover_ended && over=yes || over=
    to_sentinel "SENTINEL GET-MASTER-ADDR-BY-NAME $primary_name"
    heir=$(printf '%s\n' "$said" | awk '/^[0-9]+$/ { print host, $0 } !/^\$/ { host = $0 }' | grep -Fvx "$announced $port")
    [ -n "$heir$over" ] || has 'onnection refused'
}

failover_ended() { # only this Sentinel tells the other replicas
    to_sentinel "SENTINEL MASTER $primary_name"
    has '^flags$' && ! has failover_in_progress
}

# --- before a planned stop on a host: which Sentinel to ask, and when ------------------------------------------------------

hand_over() { # PORT: never fails; it logs problems, and the stop continues
    can_connect || return 0
    port=$1 announced=$address patience=5
    secret=$(login_of "$config_root/$1.login") # replicas may not pause writes, nor ask for a failover
    if ! keeps_replicas; then
        ! has '^-' || tell "stopping without a handover. The server says: $(printf '%s\n' "$said" | grep '^-' | head -n 1)"
        ! has '^role:master' || tell "no replica is connected: stopping without a handover"
        return 0
    fi
    replicas=$(online_replicas)
    choose_sentinel || return 0
    time_failover
    if fail_over; then
        within 10 all_told || tell "not all Sentinels know the new primary after 10 s: stopping anyway;$naming"
    else # the server may continue, for example if it can't save: writes wait only until the signal has had time to arrive
        to_server 'FAILOVER ABORT' MULTI 'CLIENT UNPAUSE' 'CLIENT PAUSE 2000 WRITE' EXEC
    fi
}

all_told() { # the Sentinel that tells the others may be on this host, and stop next
    count_votes "$port"
    [ -z "$leads" ]
}

# Sets `sentinel` to the last one that names this server: clients ask it last, and it lists the old primary a second longer than
# the others. Without a majority, the others may have another primary already, whose writes this failover would undo.
choose_sentinel() {
    count_votes "$port"
    sentinel=${leads##* }
    [ $(($(echo "$leads" | wc -w) * 2)) -le "$count" ] || return 0
    tell "most Sentinels do not name this server as the primary: stopping without a handover;$naming"
    return 1
}

# Writes continue only when the Sentinel has seen the promotion, and during a failover it looks once a second. So make it look now
# (then every 10 s again, as always), and start the failover so that it ends just before the next look.
time_failover() {
    to_sentinel 'SENTINEL DEBUG INFO-PERIOD 200'
    nap 0.65 &
    nap 0.15
    to_sentinel 'SENTINEL DEBUG INFO-PERIOD 10000'
    wait
}

between_tries() { # writes wait for the offsets of the replicas, which report them only once a second unless they are asked
    if [ -n "$heir" ]; then nap 0.1; else (ask_offsets); fi
}

ask_offsets() {
    secret=$(login_of "$conf") patience=1
    for where in $replicas; do talk "${where%:*}" "${where##*:}" 'REPLCONF GETACK *'; done
    nap 0.01
}

# --- a nodes.conf that the server can't read -----------------------------------------------------------------------------

# read_nodes may accept a nodes.conf that the server still can't read. So if the server crashed within 5 s of its start, it is
# started once with a copy, in another directory. It then ends, because its address does not exist here (RFC 5737). If it can't
# read the copy, the checksum is kept, so that later starts and deploys know that the file is damaged.
try_nodes() {
    [ -s "$nodes" ] && read -r token 2>/dev/null <"$running" && ! refused_before || return 0
    lived=$(($(ticks) - ${token##*-}))
    [ "$lived" -ge 0 ] && [ "$lived" -lt 500 ] || return 0
    trial=$run/trial
    rm -rf "$trial"
    mkdir "$trial" && { aligned_nodes || cat "$nodes"; } >"$trial/nodes.conf" || return 0
    said=$(timeout 5 "$server" --port 0 --unixsocket s --bind 192.0.2.1 --cluster-enabled yes --dir "$trial" --save '' \
        --logfile '' 2>&1 | grep -m 1 -E 'Failed listening|orrupted cluster config|crashed by signal' | cut -c -300)
    rm -rf "$trial"
    case $said in '' | *'Failed listening'*) return 0 ;; esac
    sum=$(sha256sum <"$nodes")
    printf '%s %s\n' "${sum%% *}" "${said#*# }" >"$unreadable"
}

refused_before() { # sets `why` to the server's earlier error for the current nodes.conf
    why=
    [ -s "$unreadable" ] && [ -s "$nodes" ] && known=$(as_user head -n 1 "$unreadable") || return 1
    why=${known#* }
    [ "$(as_user cat "$nodes" | sha256sum)" = "${known%% *}  -" ]
}


# --- a server that starts without data -------------------------------------------------------------------------------------

# Whether the files that the server would load are gone. A held server writes empty ones, and its mark tells them from the files
# of a server that clients have emptied.
lacks_data() {
    ! lacks_aof || return 0
    ! keeps_none || return 1
    if [ "$appendonly" != yes ]; then
        ! has_content "$rdb"
    elif [ -s "$manifest" ]; then
        for part in $(aof_parts); do ! has_content "$data/appendonlydir/$part" || return 1; done
    else
        ! has_content "$data/appendonly.aof"
    fi
}

# A deploy lets a server without an append-only file start from its snapshot. Unless a normal stop has saved that, it is old.
lacks_aof() {
    [ "$appendonly" != yes ] && [ ! -s "$manifest" ] && grep -q '^# appendonly is being switched' "$conf" || return 1
    [ -f "$running" ] || [ -e "$unsynced" ] || [ "$(setting save)" = '' ]
}

has_content() { [ -s "$1" ] && ! { [ -e "$unsynced" ] && is_blank "$1"; }; } # FILE

is_blank() { [ "$(snapshot_start "$1" | sed -n 4p)" = 255 ]; } # FILE; 255 is the opcode that ends a snapshot

# A replica copies whatever answers at its primary's address, and any replica may be elected. So an empty server is held, by
# settings on its command line. A full copy from it never begins; by that delay, a deploy knows a held server.
# Each line has a setting, its value while the server is held, and its default.
feeds_nobody='repl-diskless-sync-delay 2147483647 5
repl-diskless-sync yes yes
repl-diskless-sync-max-replicas 0 0'
unelectable='replica-priority 0 100'
serves_nobody='replica-serve-stale-data no yes'

# Sets `hold`: the arguments that hold this server, if it needs them.
choose_hold() {
    hold='' held=''
    if is_replica && lacks_data; then
        hold_replica
    else
        rm -f "$unsynced"
    fi
    hold=$(printf '%s\n' "$held" | awk 'NF { printf "--%s %s ", $1, $2 }')$hold
}

is_replica() { grep -qsiE '^(replicaof|slaveof) ' "$data/started.conf"; }

# The replica is released by a process that waits beside it. No login of cluster.yml need have the rights for that, so the process
# gets a user of its own. Only the hash of its password is an argument.
hold_replica() {
    { : >"$unsynced" && sync -d "$data"; } ||
        refuse data-dir-unwritable "$unsynced can't be written" "look at its file system, owner and mode"
    held=$feeds_nobody$newline$unelectable
    if ! can_connect; then
        tell "this replica has no data, and this host has no $client: it can't be elected until a deploy releases it"
        return 0
    fi
    tell "this replica has no data: until it has copied its primary, it serves nobody and can't be elected"
    held=$held$newline$serves_nobody
    password=$(head -c 32 /dev/urandom | od -An -v -tx1 | tr -d ' \n')
    sum=$(printf %s "$password" | sha256sum)
    hold="--user shardwright:guard on #${sum%% *} +echo +info +config|get +config|set +acl|deluser"
    (cd / && secret="shardwright:guard $password" && release </dev/null &)
}

# The mark stays until the append-only file has the copy, too.
release() {
    await_server is_due || return 0
    names=$(printf '%s\n' "$held" | awk '{ printf " %s", $1 }')
    await_server talk "$address" "$asked" "CONFIG GET$names" || return 0
    values=$(printf '%s\n' "$held" | while read -r name value usual; do
        configured=$(setting "$name")
        [ "$(value_of "$name")" != "$value" ] || printf ' %s %s' "$name" "${configured:-$usual}"
    done)
    [ -z "$values" ] || await_server talk "$address" "$asked" "CONFIG SET$values" || return 0
    await_server has_saved || return 0
    rm -f "$unsynced"
    talk "$address" "$asked" 'ACL DELUSER shardwright:guard'
}

await_server() { # COMMAND...: repeats it until it succeeds; fails once the server has ended
    tries=0
    while readlink "/proc/$$/cwd" >/dev/null 2>&1; do
        ! "$@" || return 0
        if [ $((tries += 1)) -lt 20 ]; then nap 0.5; else nap 2; fi
    done
    return 1
}

is_due() { # whether the server has its copy, or a deploy has begun to release it
    talk "$address" "$asked" 'INFO replication' 'INFO stats' 'CONFIG GET repl-diskless-sync-delay' || return 1
    case $(value_of repl-diskless-sync-delay) in
    '' | 2147483647) has_copied ;;
    esac
}

# Reads the answer to INFO. The link may have come and gone between two looks. Then a replica knows since when it is down, and
# one that was promoted knows how far it had followed. An old snapshot has an offset, too, so the server must have received data.
has_copied() {
    printf '%s\n' "$said" | awk -F: '
        $0 == "master_link_status:up" { up = 1 }
        $1 == "master_link_down_since_seconds" && $2 >= 0 { was_up = 1 }
        $0 == "role:master" { promoted = 1 }
        $1 == "second_repl_offset" && $2 > 1 { followed = 1 }
        $1 == "total_net_repl_input_bytes" && $2 > 0 { received = 1 }
        END { exit !(up || (received && (was_up || (promoted && followed)))) }'
}

has_saved() {
    talk "$address" "$asked" 'INFO persistence' && ! printf '%s\n' "$said" | grep -qxE 'aof_rewrite_(in_progress|scheduled):1'
}

value_of() { # NAME: its value in the answer to CONFIG GET
    printf '%s\n' "$said" | awk -v name="$1" '/^\$/ { next } last == name { print } { last = $0 }'
}

# --- files aside: what a full copy would replace ---------------------------------------------------------------------------

keep_aside() { # WHY
    ! keeps_none && has_writes || return 0
    if keep_files; then
        tell "$1: keeping its data files in $kept, in case a full copy replaces them"
    else
        rm -rf "$data/aside/.new"
        tell "$1, and its data files can't be linked into $data/aside: starting anyway; a full copy would replace them"
    fi
}

has_writes() { # whether any data file is more than an empty snapshot
    for file in "$data"/appendonlydir/*.aof "$data/appendonly.aof"; do [ ! -s "$file" ] || return 0; done
    for file in "$data"/appendonlydir/*.rdb "$rdb"; do [ ! -s "$file" ] || is_blank "$file" || return 0; done
    return 1
}

keep_unless_covered() { # PORT of a replica
    keeps_none || (can_connect && is_covered "$1") || keep_aside "no primary is known to have all writes of this replica"
}

# Whether a primary has all that this disk has: it continues the same history, or has run since before the last write here.
# A server that is held has no slots, or is a replica. Times are whole seconds.
is_covered() { # PORT
    patience=1
    read_history
    find_members "$1"
    while read -r where _; do
        [ -n "$where" ] && ask_server "${where%:*}" "${where##*:}" && [ "$role $member $loading" = 'master yes 0' ] || continue
        [ "$replid" != "$history" ] || return 0
        since=$(($(date +%s) - complete))
        [ "$since" -ge 0 ] && [ "$uptime" -gt $((since + 1)) ]
        return
    done <<EOF
$shard
EOF
    return 1
}

# While there are sets of files aside, a process beside the server keeps them within their limit. `spare` is the set of this start.
watch_aside() { # PORT
    [ -d "$data/aside" ] || return 0
    spare=''
    for folder in "$data"/aside/*; do ! is_current "$folder" || spare=$folder; done
    (cd / && tend_aside "$1" </dev/null &)
}

tend_aside() { # PORT: each 2 s at first, then each 30 s
    rounds=0
    while has_sets && nap 2 && [ -e "/proc/$$/cwd" ]; do
        [ $((rounds += 1)) -lt 15 ] || [ $((rounds % 15)) = 0 ] || continue
        [ -z "$spare" ] || judge_spare "$1"
        while choose_surplus && has_own_data && drop_set "$surplus" "$reason"; do :; done
    done
}

has_sets() {
    for folder in "$data"/aside/*; do [ ! -f "$folder/facts" ] || return 0; done
    rm -rf "$data/aside/.new" "$data/aside/.old"
    rmdir "$data/aside" 2>/dev/null
    return 1
}

ask_self() { # COMMAND...: a deploy may have changed the password
    secret=$(login_of "$conf")
    can_connect && talk "$address" "$asked" "$@"
}

says() { printf '%s\n' "$said" | grep -qE "$1"; }

# Drops the set of this start once it is clear that no full copy has replaced the data.
judge_spare() { # PORT
    ask_self 'INFO replication' 'INFO stats' || return 0
    if says '^-(NOAUTH|WRONGPASS|NOPERM)'; then
        spare=''
    elif says '^master_link_status:up'; then
        resumed=$(awk '$1 == "rdb" { print $6 }' "$spare/facts" 2>/dev/null)
        [ "$appendonly" = yes ] || ! says "^master_replid2?:${resumed:--}$" || drop_set "$spare" "no full copy was needed"
        spare=''
    elif says '^role:master' && says '^total_net_repl_input_bytes:0$'; then
        online=$(printf '%s\n' "$said" | grep -c ',state=online,')
        find_members "$1"
        [ "$online" -gt 0 ] && [ "$online" -ge "$(printf '%s\n' "$shard" | grep -c slave)" ] || return 0
        drop_set "$spare" "all replicas follow this primary"
        spare=''
    fi
}

# Sets `surplus` to a set that is beyond the limit, and `reason`. A set that still shares all files with the server takes no room.
# So it does not count, and its 3 days have not begun.
choose_surplus() {
    set --
    for folder in "$data"/aside/*; do
        [ -f "$folder/facts" ] || continue
        if is_current "$folder"; then touch "$folder/facts"; else set -- "$@" "$folder"; fi
    done
    [ $# -gt 0 ] || return 1
    reason='they are 3 days old' today=$(date +%s)
    for surplus in "$@"; do
        since=$(stat -c %Y "$surplus/facts") || return 1
        [ "$since" -le "$today" ] || touch "$surplus/facts" # the clock was set back
        [ $((today - since)) -lt 259200 ] || return 0
    done
    if [ $# -gt 2 ]; then
        surplus=$2 reason='only the oldest and the newest set are kept'
        return 0
    fi
    lacks_room # the newest goes first
}

lacks_room() { # for a new copy of the snapshot or of the append-only file, and a tenth more; sets `reason`
    needed=$(du -sk "$rdb" "$data/appendonlydir" "$data/appendonly.aof" 2>/dev/null |
        awk '$1 > most { most = $1 } END { printf "%.0f", most * 1.1 }')
    blocks=$(stat -f -c '%a %S' "$data") || return 1
    free=$((${blocks% *} * ${blocks#* } / 1024))
    reason="the disk has $free KiB free, and a rewrite may need $needed KiB"
    [ "$free" -lt "$needed" ]
}

has_own_data() { # a server that is still loading may yet find its files damaged
    [ ! -e "$unsynced" ] && has_writes || return 1
    ! { ask_self 'INFO persistence' && says '^loading:1'; } && [ -e "/proc/$$/cwd" ]
}

drop_set() { # DIRECTORY WHY
    [ -d "$1" ] && remove_set "$1" && tell "dropped the files in $1: $2"
}

# --- data files that the server can't read ---------------------------------------------------------------------------------

# Only a check of all data finds damage, so it needs a reason: the last start has ended before the server wrote anything.
# If that start was long ago, the server may have been idle. Then the mark `suspect` lets the next such start count.
wrote_nothing() {
    [ -f "$running" ] && [ ! -e "$stopped" ] || return 1
    for file in "$rdb" "$data/appendonly.aof" "$data"/appendonlydir/*; do
        # shellcheck disable=SC3013  # dash and busybox know -nt
        [ ! "$file" -nt "$running" ] || return 1
    done
}

started_lately() { [ $(($(date +%s) - $(stat -c %Y "$running"))) -lt 60 ]; }

note_failure() { ! wrote_nothing || ! started_lately || as_user touch "$suspect"; }

failed_before() {
    if ! wrote_nothing; then
        [ ! -e "$suspect" ] || rm -f "$suspect"
        return 1
    fi
    [ -e "$suspect" ] || started_lately || { touch "$suspect" && false; }
}

# Moves damaged files aside if another member has data. It waits for members that are down: a service manager would give up
# before they have booted. A file of a newer version is not damaged, and a full copy would be as unreadable.
replace_damaged() { # PORT
    failed_before && can_connect && has_writes || return 0
    find_members "$1"
    [ -n "$shard" ] && ! talk "$address" "$asked" PING || return 0
    damage=$(data_damage)
    case $damage in '' | *'format version'*) return 0 ;; esac
    start=$(ticks)
    until find_donor; do
        if [ -z "$waits" ] || [ $(($(ticks) - start)) -ge $((limit * 100)) ]; then
            tell "the data files are damaged ($damage), and no other member is known to have current data: nothing is changed"
            return 0
        fi
        tell_once "the data files are damaged ($damage); waiting, at most $limit s: $waits"
        nap 1
    done
    move_damaged
}

move_damaged() {
    set_files_aside ||
        refuse data-dir-unwritable "the damaged files in $data can't be moved aside" "look at its file system, owner and mode"
    tell "the data files are damaged ($damage), and $donor has data: they were moved to $kept"
    choose_aof
}

find_donor() { # [ROLE]: sets `donor` to a member that has keys; otherwise `waits`, if one may still have some
    waits=''
    read_disk
    while read -r donor flags pong; do
        if ! ask_server "${donor%:*}" "${donor##*:}"; then
            case ,$flags, in *,master,*) ;; *) waits="$donor does not answer" ;; esac
        elif [ "$loading" = 1 ]; then
            waits="$donor is loading its data"
        elif [ "$role" != "${1:-$role}" ] || fell_behind; then
            continue
        elif [ "$filled" = yes ] && { [ "$member" = yes ] || [ "$follows" = yes ]; }; then
            return 0
        fi
    done <<EOF
$shard
EOF
    return 1
}

# Whether the member is a replica of this server that has missed over 30 s of its writes. It takes a consent to let that one lead.
fell_behind() {
    [ "$follows" = yes ] || return 1
    if [ "$age" -ge 0 ]; then
        contact=$(($(date +%s) - age))
    else # it has restarted
        case ,$flags, in *,fail,*) contact=$((pong / 1000)) ;; *) return 1 ;; esac
    fi
    [ $((written - contact)) -gt 30 ]
}

# --- before a start: the Sentinels decide first ----------------------------------------------------------------------------

ask_sentinels() { # PORT
    older=''
    if is_replica; then
        [ -n "$empty" ] || keep_unless_covered "$1"
    elif [ ! -f "$data/started.conf" ]; then
        ask_as_new "$1"
    else
        doubt=yes
        if may_lack_writes; then await_replacement "$1"; else ask_once "$1"; fi
        [ -z "$doubt" ] || keep_aside "another server may have replaced this primary"
    fi
}

ask_as_new() { # PORT: it may be a primary that has lost its host
    ! has_data || return 0
    if ! { can_connect && count_votes "$1" && [ -n "$needed" ]; }; then
        start_as_replica '' # a silent Sentinel may still name it
        return 0
    fi
    await_replacement "$1"
}

find_members() { # PORT: sets `shard` to a line for each other server, as in a cluster; its primary comes first
    me=$address:$1
    primary=$(awk 'tolower($1) ~ /^(replicaof|slaveof)$/ { gsub(/"/, ""); last = $2 ":" $3 } END { print last }' "$data/started.conf" 2>/dev/null)
    shard=$(for where in $servers; do
        [ "$where" != "$primary" ] || echo "$where slave"
    done && for where in $servers; do
        [ "$where" = "$primary" ] || [ "$where" = "$me" ] || echo "$where slave"
    done)
}

# A primary that has lost no write waits for nobody, unless a replica shows that its disk is an `older` one.
ask_once() { # PORT
    [ ! -e "$allowed" ] && can_connect || return 0
    read_history
    find_members "$1"
    doubt='' rival=''
    while read -r where _; do
        [ -n "$where" ] || continue
        if ! ask_server "${where%:*}" "${where##*:}"; then
            doubt=yes
        elif [ "$follows" = no ]; then
            doubt=yes rival=$where
        elif knows_later_life; then
            doubt=yes older=$where
        fi
    done <<EOF
$shard
EOF
    if [ -n "$older" ]; then
        await_replacement "$1"
    elif [ -n "$rival" ]; then
        count_votes "$1"
        is_replaced
    fi
}

# A primary that crashed, has lost its data (`empty`) or keeps nothing on disk, starts only after most Sentinels name another primary.
# Its replicas may have newer data, which they would delete to copy the old primary. Sentinels that watch no primary are not waited for.
await_replacement() { # PORT
    once="'$0 allow $1' starts it once with the data on this disk and gives up what only its replicas have"
    can_connect || refuse no-tcp-client "this host has no $client: the Sentinels can't be asked" "install it; or $once"
    if [ -n "$empty" ]; then ending='has lost its data files'; else ending='did not end in order'; fi
    [ -z "$older" ] || ending="has older data than $older"
    [ ! -f "$data/started.conf" ] || tell "this server was the primary and $ending: the Sentinels replace it before it starts"
    start=$(ticks) told='' limit=${SHARDWRIGHT_ASK_SECONDS:-300}
    until replaced "$1"; do
        [ $(($(ticks) - start)) -lt $((limit * 100)) ] || [ -n "$empty$older" ] ||
            refuse primary-not-replaced "the Sentinels have not replaced this primary in $limit s:$naming" \
                "deploy again: it starts what is down, and lets the newest copy lead; or $once"
        nap 0.5
    done
}

is_sentinel() { # PORT
    case " $sentinels " in *" $address:$1 "*) ;; *) return 1 ;; esac
}

# A replica that has no primary refuses syncs. The Sentinels or a deploy set its role later.
start_as_replica() { # ADDRESS:PORT of its primary, or nothing
    primary=${1:-127.0.0.1:0}
    printf 'replicaof %s %s\n' "${primary%:*}" "${primary##*:}" >>"$data/started.conf" ||
        refuse data-dir-unwritable "$data/started.conf can't be written" "look at its file system, owner and mode"
}

replaced() { # PORT
    if [ -e "$allowed" ] && [ -z "$empty" ]; then
        tell "allowed by the operator: starting with the data on this disk"
        return 0
    fi
    count_votes "$1"
    ! is_replaced || return 0
    if [ -n "$leads" ] && others_are_held "$1"; then
        tell "no other server has data, so the Sentinels can't replace this primary: starting"
        return 0
    fi
    if [ -z "$empty$older" ]; then
        tell_once "waiting, at most $limit s:$naming"
        return 1
    fi
    # Without the newest data it is safe as a replica, so it waits only to speed up a failover. Sentinels that watch nothing hold none.
    if [ -e "$allowed" ] || [ $((others * 2)) -gt "$count" ] || [ $(($(ticks) - start)) -ge 6000 ]; then
        tell "this server $ending, and has not been replaced: starting as a replica${follow:+ of $follow};$naming"
        start_as_replica "$follow"
        return 0
    fi
    tell_once "waiting, at most 60 s:$naming"
    return 1
}

is_replaced() { # by the votes of `count_votes`; if so, sets its role
    [ $((others * 2)) -gt "$count" ] && [ -z "$needed" ] || return 1
    tell "most Sentinels do not name this server as the primary: starting${follow:+ as a replica of $follow};$naming"
    [ -z "$follow$empty$older" ] || start_as_replica "$follow"
}

others_are_held() { # PORT: whether all other servers answer, and are replicas that have had no data since their start
    for where in $servers; do
        [ "$where" != "$address:$1" ] || continue
        talk "${where%:*}" "${where##*:}" 'INFO replication' 'INFO persistence' 'INFO keyspace' || return 1
        signs=$(printf '%s\n' "$said" | grep -cxE 'slave_priority:0|master_link_down_since_seconds:-1|loading:0')
        [ "$signs" = 3 ] && ! printf '%s\n' "$said" | grep -q '^db[0-9]*:keys=' || return 1
    done
}

count_votes() { # PORT: sets `leads` to the Sentinels that name this server, and `needed` if it may still be their primary
    count=0 others=0 naming='' follow='' needed='' leads=''
    for where in $sentinels; do
        # Not all of them know QUIT, but they close the connection after a malformed request.
        talk "${where%:*}" "${where##*:}" "SENTINEL GET-MASTER-ADDR-BY-NAME $primary_name" '*end'
        named=$(printf '%s\n' "$said" | awk '
            /^\*-1$/ { print "nobody" }
            /^\*2$/ { getline; getline host; getline; getline port; print host ":" port }')
        count=$((count + 1)) naming="$naming $where names ${named:-nobody, as it does not answer};"
        case $named in
        '') ;;
        "$address:$1") leads="$leads $where" ;;
        nobody) others=$((others + 1)) ;;
        *) others=$((others + 1)) follow=$named ;;
        esac
    done
    # Sentinels that watch nothing must not outvote one that names this server.
    [ -z "$leads" ] || { [ -f "$data/started.conf" ] && [ -n "$follow" ]; } || needed=yes
}

# A program that rewrites its configuration gets a copy in its data directory. The copy has the deployed lines, and the lines
# that the program wrote into the last copy. Sentinels write passwords without quotes, but need quotes to read them.
copy_configuration() { # DIRECTIVES: what those lines begin with; sets conf to the copy
    copied=$data/started.conf
    {
        [ ! -f "$copied" ] || learned_lines "$1"
        cat "$conf"
        [ ! -f "$copied" ] || awk '
            sub(/^sentinel sentinel-pass /, "") && FILENAME == ARGV[1] { password = $0 }
            sub(/^sentinel sentinel-user /, "") && FILENAME == ARGV[1] { user = $0 }
            /^sentinel monitor / && user != "" { print "sentinel auth-user", $3, user }
            /^sentinel monitor / && password != "" { print "sentinel auth-pass", $3, password }' "$conf" "$copied"
    } >"$copied.new" && mv -f "$copied.new" "$copied" || exit 1
    conf=$copied
}

learned_lines() { # DIRECTIVES
    awk -v kept=" $1 " 'NF && index(kept, " " tolower($1) " ") && $2 !~ /^(auth|sentinel)-(user|pass)$/' "$copied"
}

# --- the data directory ----------------------------------------------------------------------------------------------------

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
    asked=$1 # the client port for queries
    pidfile=$run/server.pid
    life=$run/life
    running=$data/.shardwright-running
    rdb=$data/dump.rdb
    started=$data/.shardwright-started
    stopped=$data/.shardwright-stopped
    allowed=$data/.shardwright-allowed
    unreadable=$data/.shardwright-unreadable
    unsynced=$data/.shardwright-unsynced
    suspect=$data/.shardwright-suspect
}

read_conf() { # reads where the server listens, and how to connect
    [ -r "$conf" ] || refuse config-unreadable "$conf is not there or can't be read" "deploy again"
    address=$(setting bind)
    secret=$(login_of "$conf")
}

unusable() { # WORDS
    refuse data-dir-unwritable "$data can't be used by ${user:-its owner}: $1" \
        "look at its file system (mount, df), owner and mode; an NFS export must not squash that user"
}

check_mark() {
    [ -d "$data" ] ||
        refuse data-dir-missing "$data is not there or can't be entered" "mount its file system, or deploy again"
    [ -f "$expected" ] || return 0
    [ -f "$data/$marker" ] ||
        refuse data-dir-unmarked "$data has lost its mark $marker: its file system is not mounted, or it was emptied" \
            "mount the file system; only if its data is gone: rm $expected, then deploy again: it uses the other members' copies"
}

# The mark's first line names the server. On NFS, a second one names the directory as the file server knows it.
read_mark() { # sets found, was and place
    found='' was=''
    place=$(export_of "$(cd "$data" && pwd -P)")
    [ -f "$data/$marker" ] || return 0
    found=$(as_user cat "$data/$marker" 2>&1) || unusable "$found"
    case $found in *"$newline"*) was=${found#*"$newline"} found=${found%%"$newline"*} ;; esac
}

export_of() { # DIRECTORY: SERVER:/PATH on NFS, else nothing
    awk -v dir="$1" '
        { point = $2 == "/" ? "" : $2 }
        index(dir "/", point "/") == 1 && length(point) >= longest { longest = length(point); type = $3; source = $1 }
        END { if (type ~ /^nfs/) { sub(/\/$/, "", source); print source substr(dir, longest + 1) } }' /proc/self/mounts
}

write_mark() {
    # shellcheck disable=SC2016  # expanded by the inner shell
    as_user sh -c 'printf "%s\n" "$1" >"$2.new" && mv -f "$2.new" "$2"' sh "$mark${place:+$newline$place}" "$data/$marker" ||
        refuse data-dir-unwritable "$data can't be written" "look at its file system, owner and mode"
}

check_owner() {
    read_mark
    [ "${found:-$mark}" = "$mark" ] ||
        refuse data-dir-of-another "$data/$marker says '$found', wanted '$mark'" \
            "mount the right file system there; every node needs a directory of its own"
    [ "${was:-$place}" = "$place" ] ||
        refuse data-dir-moved "$data lies on ${place:-a local disk}, and its mark says $was" \
            "mount $was there again; or, if you moved the data: deploy with --data allow=adopts-mount"
}

# Without a manifest, the server ignores its append-only file and starts empty.
check_aof_parts() {
    aof=$data/appendonlydir
    [ -s "$manifest" ] && return 0
    for part in "$aof"/*; do
        [ -s "$part" ] || continue
        case $part in */temp-*) continue ;; esac
        refuse aof-manifest-missing "$aof has files but no appendonly.aof.manifest: the server would start empty" \
            "if another member has the data, deploy again: it moves these files aside; else put the manifest back"
    done
}

# The files that the server would read. Others are left over, or belong to a rewrite that was interrupted.
aof_parts() {
    awk '$5 == "type" && $6 != "h" { print $2 }' "$manifest"
}

# Sets `appendonly` for this start. With `no`, the server ignores its append-only file; with `yes`, its snapshot. If a deploy has
# switched it live, or is doing so (it marks the file), the server starts from the file with the newer data.
choose_aof() {
    appendonly=$(setting appendonly)
    [ -s "$manifest" ] || return 0
    if ! grep -q '^# appendonly is being switched' "$conf"; then
        [ "$appendonly" != yes ] && [ "$(setting save)" != '' ] || return 0
    fi
    appendonly=yes
    [ -s "$rdb" ] || return 0
    {
        read -r taken _
    } <<EOF
$(snapshot_start "$rdb")
EOF
    last=$(aof_parts | while read -r part; do stat -c %Y "$data/appendonlydir/$part"; done | sort -n | tail -n 1)
    [ "${taken:-0}" -le "${last:-0}" ] || appendonly=no
}

check_aof_on() {
    if [ "$appendonly" = yes ]; then
        [ -s "$manifest" ] || [ -s "$data/appendonly.aof" ] || ! [ -s "$rdb" ] ||
            refuse aof-ignores-rdb "$rdb holds a data set, and $conf says appendonly yes, which ignores it: \
the server would start empty" \
                "deploy again: it lets the newest copy lead, and makes a new append-only file"
    fi
}

# If nodes.conf is cut short or garbled, the server does not start, or forgets slots. So every line must have the right form, one
# line must be the node itself, and the epochs must be at the end. With two files, compares the first with the second.
read_nodes() { # FILE...: prints state, id, and whether two files match, ignoring times and transient flags
    awk '
        function is_id(word) { return length(word) == 40 && word !~ /[^0-9a-f]/ }
        function is_slots(word,   range, ends) {
            if (word ~ /^\[[0-9]+-[<>]-.*\]$/) return is_id(substr(word, index(word, "-") + 3, length(word) - index(word, "-") - 3))
            ends = split(word, range, "-")
            return word ~ /^[0-9]+(-[0-9]+)?$/ && range[1] + 0 <= range[ends] + 0 && range[ends] < 16384
        }
        function is_line(   n, words, flag, place) {
            if (NF < 8 || !is_id($1) || ($4 != "-" && !is_id($4)) || ($1, file) in listed) return 0
            for (n = split($3, flag, ","); n; n--)
                if (flag[n] !~ /^(myself|master|slave|fail\??|handshake|noaddr|nofailover|noflags)$/) return 0
            words = split($2, place, ",")
            if (place[1] !~ /:[0-9]+(@[0-9]+)?$/) return 0
            for (n = 2; n <= words; n++) if (place[n] ~ /^shard-id=/ && !is_id(substr(place[n], 10))) return 0
            for (n = 9; n <= NF; n++) if (!is_slots($n)) return 0
            return 1
        }
        FNR == 1 { file++ }
        /^[ \t]*$/ { next }
        { last[file] = $1 == "vars" && NF == 5 }
        $1 == "vars" { next }
        !is_line() { bad[file] = 1; next }
        { listed[$1, file] = 1 }
        $3 ~ /myself/ { id[file] = $1; selves[file]++ }
        $3 !~ /handshake/ {
            split($2, place, ",")
            fact = $1 " " place[1] " " ($3 ~ /master/) " " $4
            for (n = 9; n <= NF; n++) if ($n !~ /^\[/) fact = fact " " $n
            facts[file]++
            if (file == 1) first[fact] = 1; else if (fact in first) same++
        }
        END {
            for (n = 1; n < ARGC; n++)
                if (bad[n] || !last[n] || selves[n] != 1) print "damaged"; else print "whole " id[n]
            if (ARGC == 3 && same == facts[1] && same == facts[2]) print "same"
        }' "$@"
}

state_of() { # FILE, read as the service's user: sets state and id
    state=lost id=
    [ -s "$1" ] || return 0
    error=$(as_user head -c 1 "$1" 2>&1 >/dev/null) || unusable "$error"
    # shellcheck disable=SC2046  # two words without blanks
    set -- $(as_user cat "$1" | read_nodes -)
    state=${1:-damaged} id=${2-}
}

write_nodes() { # replaces nodes.conf by stdin, completely or not at all
    # shellcheck disable=SC2016  # expanded by the inner shell
    as_user sh -c 'cat >"$1.new" && sync -d "$1.new" && mv -f "$1.new" "$1"' sh "$nodes"
}

# A server may save nodes.conf while a replica still has another shard ID than its primary. Valkey 8.1.1 then crashes at every
# start (valkey issue 2171). Newer versions give the replica the ID of its primary, and so does this. Nodes that are saved as each
# other's replicas get the shard ID of the one with the smallest node ID.
aligned_nodes() { # prints nodes.conf with these IDs; fails if no ID changes, or if the result is incomplete
    aligned=$(as_user cat "$nodes" | awk '
        { line[NR] = $0 }
        match($2, /,shard-id=[0-9a-f]+/) { node[NR] = $1; primary[$1] = $4; shard[$1] = substr($2, RSTART, RLENGTH) }
        END {
            for (n in node) {
                id = top = node[n]
                for (hops = 0; hops < NR && (primary[top] in shard); hops++) top = primary[top]
                for (at = primary[top]; hops-- > 0 && (at in shard); at = primary[at]) if (at "" < top "") top = at
                if (shard[top] != shard[id]) changed += sub(shard[id], shard[top], line[n])
            }
            if (changed) for (n = 1; n <= NR; n++) print line[n]
        }')
    [ "$aligned" ] && [ "$(printf '%s\n' "$aligned" | read_nodes -)" != damaged ] && printf '%s\n' "$aligned"
}

has_data() { [ -s "$data/dump.rdb" ] || [ -s "$manifest" ] || [ -s "$data/appendonly.aof" ]; }

# If a directory or machine image was copied, nodes.conf belongs to another node. The server would claim to be that node, and
# replace its own data by a copy of that node's. The port in the file shows this, if it has one. The address may have changed, or
# the identity (by a reset), but not both.
check_whose() { # PORT
    place=$(as_user cat "$nodes" | awk "$place_of"' $3 ~ /myself/ { bus = $2; sub(/.*@/, "", bus); print bus + 0, place_of($2) }')
    bus=${place%% *} place=${place#* }
    other=
    case ${place##*:} in "$1" | 0 | '') ;; *) [ "$bus" = $(($1 + 10000)) ] || other=$place ;; esac
    if [ -s "$copy" ] && [ "${place%:*}" ] && [ "${place%:*}" != "$(setting cluster-announce-ip)" ]; then
        [ -r "$copy" ] ||
            refuse config-unreadable "$nodes has the address $place, and $copy, which says whose it is, can't be read" "deploy again"
        saved=$(read_nodes "$copy")
        [ "$saved" = "whole $id" ] || [ "$saved" = damaged ] || other=$place
    fi
    [ -z "$other" ] ||
        refuse nodes-conf-of-another "$nodes is the list of the node at $other: the server would be that node a second time" \
            "stop this server's service; mv $nodes $nodes.other; then $hint"
}

# Without nodes.conf, a server with data starts as a new node, and claims all slots that it has keys for.
check_nodes() { # PORT
    state_of "$nodes"
    ! refused_before || state=damaged
    hint="put $nodes back from a backup; or, if another member of its shard has the data: stop this server's service, move all of \
$data but $marker away, then deploy again"
    [ ! -s "$copy" ] || hint="deploy again: it puts the saved copy back where the other nodes prove that it is this node's"
    case $state in
    whole) check_whose "$1" ;;
    damaged)
        refuse nodes-conf-damaged "$nodes is cut short or garbled: the server would end at once${why:+ ($why)}" "$hint"
        ;;
    lost)
        has_data && [ -s "$copy" ] &&
            refuse nodes-conf-lost "$data has data and no nodes.conf: the server would come back as a stranger" "$hint"
        ;;
    esac
    return 0
}

# Later runs compare with this hash, to see with which configuration the process started. It leaves out lines that a change of the
# password switches live.
write_started() {
    sum=$(grep -Ev '^(requirepass|masteruser|masterauth|user|protected-mode|sentinel sentinel-(user|pass)) ' "$conf" | sha256sum) ||
        refuse config-unreadable "$conf can't be read" "deploy again"
    { printf '%s\n' "${sum%% *}" >"$run/config.sha256.new" && mv -f "$run/config.sha256.new" "$run/config.sha256"; } ||
        refuse run-dir-unwritable "$run can't be written" "deploy again"
}

ask() { # PORT
    paths "$1"
    read_conf
    # The rest of a takeover would replace what clients write here.
    [ ! -e "$config_root/$1.old-server" ] || [ -e "$config_root/$1.taken-over" ] ||
        refuse takeover-incomplete "the takeover on port $1 was interrupted, and the data is still in the old directory" \
            "deploy with --data allow=take-over"
    check_mark
    check_owner
    check_aof_parts
    choose_aof
    check_aof_on
    check_nodes "$1"
}

check() { # PORT
    ask "$1"
    write_started
}

# An address may come long after the boot (DHCP). A server that can't bind to it would end.
await_address() {
    tries=900
    until has_address; do
        tell_once "waiting, at most 90 s: this host does not have the address $address yet"
        [ $((tries -= 1)) -gt 0 ] || return 0
        nap 0.1
    done
}

has_address() {
    case $address in
    127.* | ::1 | 0.0.0.0 | ::) return 0 ;;
    *:*) # /proc has all 32 digits; flag 40: not usable yet
        awk -v want="$address" '
            function four(part) { return substr("0000" part, length(part) + 1) }
            BEGIN {
                halves = split(want, half, "::")
                left = split(half[1], head, ":")
                right = split(half[2], tail, ":")
                for (n = 1; n <= left; n++) digits = digits four(head[n])
                for (n = left + right; halves > 1 && n < 8; n++) digits = digits "0000"
                for (n = 1; n <= right; n++) digits = digits four(tail[n])
            }
            $1 == digits && $5 !~ /[4567c-f].$/ { found = 1 }
            END { exit !found }' /proc/self/net/if_inet6
        ;;
    *[!0-9.]*) return 0 ;; # a name: the server finds out
    *) awk -v want="$address" '/\|--/ { a = $2 } /host LOCAL/ && a == want { found = 1 } END { exit !found }' /proc/self/net/fib_trie ;;
    esac
}

read_limit() { # seconds to wait for other members
    timeout=$(setting cluster-node-timeout)
    limit=${SHARDWRIGHT_ASK_SECONDS:-$((30 + 4 * ${timeout:-15000} / 1000))}
}

ready() { # PORT
    paths "$1"
    note_end
    try_nodes
    ask "$1"
    await_address
    ! is_sentinel "$1" || return 0
    read_limit
    empty=''
    replace_damaged "$1"
    ! lacks_data || empty=yes
    ask_sentinels "$1"
}

become() { # PORT
    paths "$1"
    printf '%s\n' "$$" >"$pidfile" || refuse run-dir-unwritable "$pidfile can't be written" "deploy again"
    choose_aof
    read_conf
    choose_hold
    watch_aside "$1"
    note_facts
    note_start "$$-$(ticks)"
    rm -f "$allowed" "$stopped"
    write_started
    copy_configuration 'replicaof slaveof'
    set -- "$server" "$conf"
    # shellcheck disable=SC2086  # words without blanks
    set -- "$@" $hold
    # With this setting, newer versions of Redis start only if the cluster bus is encrypted. Older ones reject the setting.
    if [ "${server##*/}" = redis-server ] && grep -qsF cluster-bus-port-protected-mode "$(command -v "$server")"; then
        encrypted=$(setting tls-cluster)
        set -- "$@" --cluster-bus-port-protected-mode "${encrypted:-no}"
    fi
    [ "$appendonly" != "$(setting appendonly)" ] || exec "$@"
    tell "starting with appendonly $appendonly, which has the later data; the next deploy switches it live"
    exec "$@" --appendonly "$appendonly"
}

allow() { # PORT
    paths "$1"
    check_owner
    as_user touch "$allowed" || refuse data-dir-unwritable "$allowed can't be written" "look at its file system, owner and mode"
}

# Under systemd: kills the process group of the server that has ended. It has the server's forks and the guard's watchers.
end_group() {
    [ -n "${SERVICE_RESULT-}" ] && read -r token 2>/dev/null <"$life" || return 0
    group=${token%%-*} tries=250
    [ "$group" -gt 1 ] && [ ! -d "/proc/$group" ] || return 0
    while kill -KILL "-$group" 2>/dev/null && [ $((tries -= 1)) -gt 0 ]; do nap 0.02; done
}

end() { # PORT
    paths "$1"
    end_group
    note_end
    note_failure
    try_nodes
    ! refused_before || check_nodes "$1"
}

handover() { # PORT
    paths "$1"
    read_conf
    ! is_sentinel "$1" || return 0
    note_stop
    [ "${role:-master}" = master ] || return 0
    hand_over "$1"
    note_stop
    return 0
}

# Servers that an earlier version started have no mark. Without it, a crash would look like a normal end.
mark_running() { # PORT
    paths "$1"
    check_owner
    read_pid
    [ -n "$pid" ] && [ ! -e "$running" ] && [ "$(readlink "/proc/$pid/cwd" 2>/dev/null)" = "$(cd "$data" && pwd -P)" ] || return 0
    # shellcheck disable=SC2016  # expanded by the inner shell
    as_user sh -c 'umask 077; printf "%s\n" "$1" >"$2" && printf "%s\n" "$1" >"$3" && sync -d "$3"' sh "$pid" "$life" "$running" ||
        refuse data-dir-unwritable "$running can't be written" "look at its file system, owner and mode"
}

# Tests the directory as the user of the server: write, sync, rename, lock, read and remove a file.
check_use() {
    # shellcheck disable=SC2016  # expanded by the inner shell
    said=$(as_user sh -c 'f=$1/.shardwright-probe
        echo probe | cat >"$f.new" && sync -d "$f.new" && mv -f "$f.new" "$f" || exit 1
        ! command -v flock >/dev/null || flock -n "$f" true || { echo "it can not be locked"; exit 1; }
        [ "$(cat "$f")" = probe ] || { echo "it does not read back"; exit 1; }
        rm -f "$f"' sh "$data" 2>&1) && return 0
    unusable "$said"
}

share_copy() { # After a change of the address, `check_whose` reads it as the service's user.
    [ "$switch_by" != nothing ] && [ -f "$copy" ] && [ ! -L "$copy" ] || return 0
    { chgrp "$user" "$copy" && chmod 0640 "$copy"; } ||
        refuse config-dir-unwritable "$copy can't be given to the group $user" "look at its file system, owner and mode"
}

adopt() { # PORT
    paths "$1"
    check_mark
    check_owner
    check_use
    [ "$found" ] && [ "$was" = "$place" ] || write_mark
    share_copy
    [ -f "$expected" ] && return 0
    { rm -f "$expected.new" && printf '%s\n' "$mark" >"$expected.new" && chmod 0644 "$expected.new" && mv -f "$expected.new" "$expected"; } ||
        refuse config-dir-unwritable "$config_root can't be written" "look at its file system, owner and mode"
}

moved() { # PORT
    paths "$1"
    check_mark
    read_mark
    [ "$found" != "$mark" ] || write_mark
}

say_nodes() { # PORT
    paths "$1"
    (read_mark && [ "${was:-$place}" != "$place" ] && printf 'moved\t%s\t%s\t%s\n' "$1" "$was" "${place:-a local disk}")
    second=$copy
    [ -s "$copy" ] || second=/dev/null
    # The empty line also gives a line for a file that can't be read.
    {
        read -r state id
        read -r copied copied_id
        read -r same
    } <<EOF
$({ echo && [ -s "$nodes" ] && as_user cat "$nodes"; } | read_nodes - "$second")
EOF
    [ "$state" = whole ] || [ ! -s "$nodes" ] || as_user head -c 1 "$nodes" >/dev/null 2>&1 || state=unreadable
    ! refused_before || state=damaged id=
    [ "$state" = whole ] || same=
    [ -s "$nodes" ] || state=lost id=
    [ -s "$copy" ] || copied=lost copied_id=
    printf 'nodes\t%s\t%s\t%s\t%s\t%s\t%s\n' "$1" "$state" "$id" "$copied" "$copied_id" "$same"
}

refuse_missing() { # PORT: fails if a running server has no nodes.conf, even if a copy exists
    [ "$state" != lost ] ||
        refuse nodes-conf-missing "$nodes is not there, and the server runs: after a restart it would not know its cluster" \
            "let the server write it: CLUSTER SAVECONFIG on port $1"
}

keep() { # PORT=ID
    paths "${1%%=*}"
    fresh=$copy.new
    state_of "$nodes"
    refuse_missing "${1%%=*}"
    [ "$state $id" = "whole ${1#*=}" ] ||
        refuse nodes-conf-unlike "$nodes is $state and names '$id', wanted ${1#*=}; it was not copied" "deploy again"
    { rm -f "$fresh" && as_user cat "$nodes" >"$fresh" && chmod 0600 "$fresh" && sync -d "$fresh"; } ||
        refuse config-dir-unwritable "$fresh can't be written" "look at its file system, owner and mode"
    # Read it again: the server may have written it in the meantime.
    if [ "$(read_nodes "$fresh")" = "whole ${1#*=}" ] && ! same_as_copy; then
        mv -f "$fresh" "$copy" && sync -d "$config_root" || return 1
    else
        rm -f "$fresh"
    fi
    share_copy
}

same_as_copy() { [ -s "$copy" ] && [ "$(read_nodes "$fresh" "$copy" | sed -n 3p)" = same ]; }

restore() { # PORT [ID]
    paths "$1"
    check_mark
    check_owner
    read_pid
    [ -z "$pid" ] || [ "$(readlink "/proc/$pid/cwd" 2>/dev/null)" != "$(cd "$data" && pwd -P)" ] ||
        refuse node-running "the server on port $1 runs, pid $pid" "stop it first"
    found=$(read_nodes "$copy" 2>/dev/null)
    case $found in
    "whole ${2:-${found#whole }}") ;;
    *) refuse nodes-conf-unlike "$copy is '${found:-not there}', wanted a whole one${2:+ of $2}" "take one from a backup" ;;
    esac
    aside=$nodes.$(date +%Y%m%dT%H%M%S)
    { { [ ! -e "$nodes" ] || as_user mv "$nodes" "$aside"; } && write_nodes <"$copy"; } ||
        refuse data-dir-unwritable "$nodes can't be written" "look at its file system, owner and mode"
}

verb=${1-}
[ $# -gt 1 ] || verb=
choose_switch
case $switch_by:$verb in
nothing:* | *: | *:adopt | *:keep | *:moved | *:nodes | *:running | *:restore) ;; # these need root's files, and use `as_user`
*) now='exec' as_user sh "$0" "$@" ;;
esac
case $verb in
check) check "$2" ;;
ask)
    ask "$2"
    ;;
start)
    ready "$2"
    become "$2"
    ;;
ready | become | allow | handover) "$verb" "$2" ;;
prepare)
    paths "$2"
    read_conf
    await_address
    copy_configuration sentinel
    ;;
ended) end "$2" ;;
adopt | keep | moved | nodes | running)
    shift
    case $verb in nodes) verb=say_nodes ;; running) verb=mark_running ;; esac
    for port in "$@"; do "$verb" "$port"; done
    ;;
restore) restore "$2" "${3-}" ;;
*)
    echo "usage: shardwright-guard start|ready|become|allow|handover|ended|check|ask PORT | prepare PORT | adopt|moved|nodes|running PORT... | \
keep PORT=ID... | restore PORT [ID]" >&2
    exit 2
    ;;
esac
