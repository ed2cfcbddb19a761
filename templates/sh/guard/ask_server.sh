# shellcheck shell=sh disable=SC2034,SC2154
# --- what a server says about itself --------------------------------------------------------------------------------------

# HOST PORT: asks a server about itself and about the node `me`, and sets:
#   heard    said; refused (nothing listens); or silent (no answer in time, or an unreadable one, which is in `words`)
#   role, link (up, down), replid and offset (its position in the replication stream)
#   loading  1 until it has loaded its data and taken its role. Until then, a cluster's replica gives its role as master.
#   uptime   seconds since its start
#   filled   whether it has keys or functions (yes, no)
#   logged   whether its append-only file has writes after its base (yes, no); - without that file
#   age      of a replica: seconds since it last heard from its primary; -1 if it has not since its start
#   own      whether it owns slots; follows: whether `me` is its primary (yes, no)
#   holder   the ID of the node that owns `slot` in its view; - if no node does
#   member   whether it is that node, or its replica (yes, no); without a cluster, yes
#   size     number of primaries with slots; alive: how many of them it is linked to, without `me`; gone: the others
ask_server() {
    role='' link='' loading='' replid='' offset='' age='' own='' follows='' holder='' filled='' size='' alive='' gone='' words=''
    uptime='' member='' logged=''
    [ "$mode" = sentinel ] || set -- "$1" "$2" 'CLUSTER NODES'
    talk "$@" 'INFO server' 'INFO stats' 'INFO replication' 'INFO persistence' 'INFO keyspace' 'INFO memory'
    case $? in 0) heard=said ;; 1) heard=refused ;; *) heard=silent words=$(printf '%s\n' "$said" | tail -n 1) ;; esac
    words=${words#*:SSL routines:} # what comes before differs each time, and would fill the log
    [ "$heard" = said ] || return 1
    # It lists the node ports, which are for clients outside.
    [ "$exposed" != NodePort ] || said=$(printf '%s\n' "$said" | sed "s/:[0-9]*@/:$asked@/")
    {
        read -r role link loading replid offset age own follows holder filled size alive uptime member logged
        read -r gone
        read -r words
    } <<EOF
$(printf '%s\n' "$said" | read_answer)
EOF
    [ "$role" != - ] || heard=silent
    [ "$heard" = said ]
}

rejects_certificate() { says 'certificate verify failed|alert (certificate expired|unknown ca)'; } # after `talk`

read_answer() {
    awk -v me="${me-}" -v slot="${slot:--1}" '
        function word(name, other) { return name in info ? info[name] : other }
        /^-/ && error == "" { error = $0 }
        /^[a-z_0-9]+:[^ ]*$/ { at = index($0, ":"); info[substr($0, 1, at - 1)] = substr($0, at + 1) }
        /^(db[0-9]+:keys=|number_of_libraries:)[1-9]/ { filled = 1 }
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
            logged = word("aof_current_size", 0) + 0 > word("aof_base_size", 0) + 0 ? "yes" : "no"
            if (word("aof_enabled", 0) != 1) logged = "-"
            print word("role", "-"), link, word("loading", 0), word("master_replid", "-"), offset, age, \
                (own ? "yes" : "no"), (follows ? "yes" : "no"), (holder == "" ? "-" : holder), (filled ? "yes" : "no"), \
                size + 0, alive + 0, word("uptime_in_seconds", 0), (leader "" == holder "" ? "yes" : "no"), logged
            print gone
            print error
        }'
}
