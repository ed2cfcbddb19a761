# Gives the pods their names. Lists them before they are ready: they must find each other to become ready.
apiVersion: v1
kind: Service
metadata:
  name: cache-nodes
  labels:
    shardwright/cluster: cache
    app.kubernetes.io/name: valkey
    app.kubernetes.io/instance: cache
    app.kubernetes.io/managed-by: shardwright
spec:
  type: ClusterIP
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/instance: cache
    app.kubernetes.io/managed-by: shardwright
  ports:
    - {name: client, port: 6379, targetPort: client, protocol: TCP}
    - {name: bus, port: 16379, targetPort: bus, protocol: TCP}
---
# For clients: any pod that is ready. Clients discover the other pods from it.
apiVersion: v1
kind: Service
metadata:
  name: cache
  labels:
    shardwright/cluster: cache
    app.kubernetes.io/name: valkey
    app.kubernetes.io/instance: cache
    app.kubernetes.io/managed-by: shardwright
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/instance: cache
    app.kubernetes.io/managed-by: shardwright
  ports:
    - {name: client, port: 6379, targetPort: client, protocol: TCP}
---
# The address that cache-shard-1-0 announces to its peers: it stays when the pod is made again. If this Service is deleted, the pod
# gets another one at its next start.
apiVersion: v1
kind: Service
metadata:
  name: cache-shard-1-0
  labels:
    shardwright/shard: shard-1
    shardwright/cluster: cache
    app.kubernetes.io/name: valkey
    app.kubernetes.io/instance: cache
    app.kubernetes.io/managed-by: shardwright
spec:
  type: ClusterIP
  publishNotReadyAddresses: true
  selector:
    statefulset.kubernetes.io/pod-name: cache-shard-1-0
  ports:
    - {name: client, port: 6379, targetPort: client, protocol: TCP}
    - {name: bus, port: 16379, targetPort: bus, protocol: TCP}
---
# What every pod of cluster cache starts with. Written by shardwright from cluster.yml: change it there, then deploy.
apiVersion: v1
kind: ConfigMap
metadata:
  name: cache
  labels:
    shardwright/cluster: cache
    app.kubernetes.io/name: valkey
    app.kubernetes.io/instance: cache
    app.kubernetes.io/managed-by: shardwright
data:
  # Passwords are in the Secret, and each pod adds the address that it announces.
  server.conf: |
    # all pods of cluster cache. Written by shardwright from cluster.yml: change it there, then deploy.
    # The server can't write it, so CONFIG REWRITE fails. What the server learns is in nodes.conf in its data directory.

    # Where it listens
    bind 0.0.0.0
    port 6379
    protected-mode yes

    # The cluster
    cluster-enabled yes
    cluster-config-file nodes.conf

    # Data directory, log and service manager
    dir /data/6379
    pidfile /data/run/6379/server.pid
    logfile ""
    daemonize no
    supervised no

    # Secrets and locks
    enable-protected-configs no
    enable-debug-command no
    enable-module-command no

    # Settings that a deploy changes while it forms the cluster, and then sets back to these values
    cluster-node-timeout 15000
    cluster-replica-no-failover no
    repl-diskless-sync-delay 5

    # Persistence and the settings of cluster.yml
    appendfsync everysec
    appendonly yes
    cluster-allow-replica-migration no
    maxmemory 600mb
    save 3600 1
    latency-monitor-threshold 100
  pod.sh: |
    #!/bin/sh
    # What the kubelet runs in a pod: `start` as its command, `stop` before it ends, `live` and `ready` as probes.
    # What shardwright runs there: `cause`, `reach`, `withdraw` and `link-age`.
    # shellcheck disable=SC2034,SC3028  # some variables are for the guard; the container has HOSTNAME in its environment
    set -u
    umask 077

    # The first process of a container ignores SIGTERM while it has no handler: in its first moments, and after each `exec`. A server
    # also refuses to end while it writes its first append-only file. The kubelet sends the signal only once, and then waits for the
    # whole grace period.
    trap 'exit 143' TERM

    repeat_term() { # from the end of `stop` until the container ends
        # shellcheck disable=SC3013  # dash and busybox know -ef
        [ /proc/1/root -ef / ] || return 0 # in a shared namespace, the server is not the first process
        (while sleep 5 && kill -TERM 1; do :; done </dev/null >/dev/null 2>&1 &)
    }

    port=6379
    patience=2 # seconds for a server's answer: a probe whose server hangs must end by itself
    newline='
    '
    passwords=/etc/shardwright-secret/server.conf
    conf=/run/shardwright/$port.conf

    # --- talking to servers ------------------------------------------------------------------------------------------------

    # `connect HOST PORT` sends stdin to the server, and prints the answer until the server closes the connection. It does not use
    # valkey-cli or redis-cli, because not every host has them.
    connect() {
        [ "$1" != "${outside-}" ] || set -- "${inside-}" "$2"
        if command -v bash >/dev/null; then
            # A pod has seven variables for each Service of its namespace, and bash would take very long to read them.
            # shellcheck disable=SC2016  # expanded by bash; `exec`, because `timeout` may kill only its own child
            timeout "$patience" env -i PATH="$PATH" bash -c 'exec 3<>"/dev/tcp/$0/$1" && cat >&3 && exec cat <&3' "$1" "$2"
        elif command -v busybox >/dev/null; then
            timeout "$patience" busybox nc "$1" "$2"
            # Alpine's says that it was refused only with -vv, which would add lines to an answer. Debian's has no such option.
            [ $? != 1 ] || timeout "$patience" busybox nc -vv -z "$1" "$2" 2>&1 </dev/null | grep 'onnection refused'
        else
            timeout "$patience" nc -v "$1" "$2"
        fi
    }

    client="bash or netcat"
    hang_up='*end' # not all Sentinels know QUIT, but they close the connection after a malformed request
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

    # The `timeout` of busybox leaves a process for process 1 to reap. Here that is the server, which does not reap it, so each
    # probe would leave a zombie.
    if command -v busybox >/dev/null; then
        timeout() { # SECONDS COMMAND...
            read -r now _ </proc/uptime
            last=$((${now%.*} * 100 + 1${now#*.} + $1 * 100)) # hundredths; with a 1 in front, 08 is not read as octal
            shift
            { "$@" <&4 & } 4<&0
            while kill -0 "$!" 2>/dev/null; do
                read -r now _ </proc/uptime
                [ $((${now%.*} * 100 + 1${now#*.})) -lt "$last" ] || kill -9 "$!"
                sleep 0.05
            done
            wait "$!"
        }
    fi

    # While a deploy tries new settings, a pod may have a file of its own. POD.8.1.conf is only for a pod with that engine.
    settings_file() {
        for own_file in "/etc/shardwright/${HOSTNAME-}".*.conf; do
            [ -f "$own_file" ] || continue
            series=${own_file#"/etc/shardwright/$HOSTNAME."}
            engine=$({ valkey-server -v || redis-server -v; } 2>/dev/null)
            case $engine in *" v=${series%conf}"*) echo "$own_file" && return ;; esac
        done
        if [ -f "/etc/shardwright/${HOSTNAME-}.conf" ]; then
            echo "/etc/shardwright/$HOSTNAME.conf"
        else
            echo /etc/shardwright/server.conf
        fi
    }

    # A server does not start with an ACL rule for a command that it lacks.

    without_rules() { # RULE...: copies its input, without these rules in the lines of users
        edits=''
        for rule in "$@"; do edits="$edits/^user /s/\\([ (]\\)$rule\\([ )].*\\)\\{0,1\\}\$/\\1\\2/;"; done
        sed -e :again -e "$edits" -e 't again'
    }

    # The file's comments say which engine or module a rule needs, and which command's name that must contain.
    # In them, 804 stands for version 8.4.
    fit_rules() ( # FILE PROGRAM...: removes the rules that the first of these programs to exist would reject
        file=$1
        shift
        grep -q '^# only-' "$file" || exit 0
        for program in "$@"; do engine=$("$program" -v 2>/dev/null) && break; done
        case $engine in Redis*) product=redis ;; *" v="*) product=valkey ;; *) exit 0 ;; esac
        version=${engine#* v=}
        minor=${version#*.}
        series=$((${version%%.*} * 100 + ${minor%%.*}))
        loaded=$(grep '^loadmodule ' "$file" | tr '\n' ' ')
        lacked=$(grep '^# only-' "$file" | while read -r _ kind needed rules; do
            if [ "$kind" = only-with ]; then
                [ "${loaded#*"loadmodule $needed "}" != "$loaded" ] || echo "$rules"
            elif [ "$kind" = only-naming ]; then
                searched=${needed#*:}
                # Not -F: with that, some builds of BusyBox find nothing in a binary.
                grep -qs "${needed%%:*}" "${searched:-$(command -v "$program")}" || echo "$rules"
            elif [ "$kind" = only-without ]; then
                [ "$needed" != "$product" ] || echo "$rules"
            elif [ "${needed%-*}" = "$product" ] && [ "$series" -lt "${needed#*-}" ]; then
                echo "$rules"
            fi
        done)
        # shellcheck disable=SC2086 # one rule a word
        without_rules $lacked <"$file" >"$file.fitted" && mv -f "$file.fitted" "$file"
    )

    # --- the one way to write a file -------------------------------------------------------------------------------------------

    # After a power cut, the file has its old content or the new one. Without the first sync, XFS would leave it empty.
    # The steps are text, so that root can have another user run them. The functions take the content as an argument, because
    # a pipe would hide that its writer has failed. It reaches no command line.
    # shellcheck disable=SC2016  # expanded by the inner shell
    durable_write='rm -f "$1.new" && (umask "$2" && set -C && cat >"$1.new") && sync -d "$1.new" && mv -f "$1.new" "$1" &&
        sync -d "${1%/*}" && exit 0
        rm -f "$1.new"
        exit 1'

    write_file() { printf '%s\n' "$2" | sh -c "$durable_write" sh "$1" "${3:-077}"; } # PATH TEXT [UMASK]

    write_as_user() { printf '%s\n' "$2" | as_user sh -c "$durable_write" sh "$1" 077; } # PATH TEXT

    # A mark in the data directory names its pod as NAMESPACE/POD. A directory without one is new, or from an older version.
    own_volume() { # DIRECTORY
        # cluster.yml need not name the namespace. The kubelet writes it into the first search domain.
        space=$(sed -n 's/^search \([^. ]*\)\.svc\..*/\1/p' /etc/resolv.conf)
        mark=$1/.shardwright-pod found=
        [ ! -e "$mark" ] || found=$(cat "$mark") || exit 78
        [ "$found" != "$space/$HOSTNAME" ] || return 0
        for other in "${1%/*}"/*/.shardwright-pod; do
            case $other in */"$port"/.shardwright-pod) continue ;; esac
            [ -e "$other" ] || continue
            echo "shardwright: [pod-port-changed] the data is in ${other%/*}, wanted $1; hint: put port back in cluster.yml," \
                "remove the cluster without its data, and deploy" >&2
            exit 78
        done
        [ -z "$found" ] || adopt_volume "$1"
        write_file "$mark" "$space/$HOSTNAME" || exit 78
    }

    adopt_volume() { # DIRECTORY
        case " $(cat /etc/shardwright/adopts-volume 2>/dev/null) " in
        *" $HOSTNAME "*) echo "shardwright: taking over the data of $found" >&2 ;;
        *)
            echo "shardwright: [volume-of-another] its volume has the data of $found, wanted $space/$HOSTNAME;" \
                "hint: shardwright explain volume-of-another" >&2
            exit 78
            ;;
        esac
    }

    # Most of a probe's cost is the processes that it starts. So these functions use only the shell, and print nothing.

    # PATTERN [EXCEPTION]: sets `line` to the first line of `said` that matches, and `previous` to the value before it.
    find_line() {
        previous='' IFS=$newline
        set -f
        for line in $said ''; do
            # shellcheck disable=SC2254  # they are patterns
            case $line in
            '$'*) ;; # the length of the next value
            ${2-}) previous=$line ;;
            $1) break ;;
            *) previous=$line ;;
            esac
        done
        set +f
        unset IFS
        [ -n "$line" ]
    }

    use_login() { # FILE [DIRECTIVE of the user, DIRECTIVE of the password]: sets `secret`, by default to the login of replicas
        login='' secret=''
        [ -f "$1" ] || return 0
        set -- "$1" "${2:-masteruser} " "${3:-masterauth} "
        while IFS= read -r line || [ -n "$line" ]; do
            case $line in
            "$2"*) login=${line#"$2"} ;;
            "$3"*) secret=${line#"$3"} ;;
            esac
        done <"$1"
        secret=${login:+$login }$secret
    }

    # Clients reach only pods that are ready, so only members may be. The kubelet puts what a probe prints into an Event.
    unready() { # REASON
        echo "$1"
        exit 1
    }

    # Before a deploy takes a member out of the cluster, it takes the pod out of the Service. This ends by itself.
    withdrawn=/run/shardwright/withdrawn

    withdraw() { echo $(($(date +%s) + 45)) >"$withdrawn" && echo withdrawn; }

    refuse_withdrawn() {
        [ ! -s "$withdrawn" ] || [ "$(date +%s)" -gt "$(cat "$withdrawn")" ] || unready 'it is leaving the cluster'
    }

    # A deleted pod leaves the Service at once, but each node learns that later, and sends it new clients meanwhile.
    linger() { sleep 3; }

    never_synced() { find_line master_link_down_since_seconds:-1; }

    require_answer() { # after a password change, a healthy server may refuse our password
        case $newline$said in *"$newline+PONG"* | *"$newline-NOAUTH"*) return 0 ;; esac
        # A held replica refuses PING. The later checks say what it waits for.
        find_line '-MASTERDOWN*' && never_synced && return 0
        words=$(printf '%s\n' "$said" | grep -v '^+OK$\|^$' | tail -n 1)
        unready "its server does not answer PING: ${words:-no answer in $patience s}"
    }

    # Only the rewrite after a full copy has the temporary file. Until it ends, a crash would bring back the data from before.
    require_saved() {
        case $said in *role:slave*) ;; *) return 0 ;; esac
        case $said in *aof_rewrite_in_progress:1* | *aof_rewrite_scheduled:1*) ;; *) return 0 ;; esac
        [ ! -e "/data/$port/appendonlydir/temp-appendonly.aof.incr" ] || unready 'its replica is still saving its copy'
    }

    # The file has what the last probe found that could log in: member or outside.
    standing=/run/shardwright/standing

    was() { [ -s "$standing" ] && read -r last <"$standing" && [ "$last" = "$1" ]; }

    member() { was member || echo member >"$standing"; }

    outside() { # REASON
        echo outside >"$standing"
        unready "it is no member yet: $1"
    }

    as_before() { ! was outside || unready 'it is no member yet, and refuses the password of the Secret'; }

    # A kill loses what a server has not saved. It helps only one that is stuck, so ask the kernel why a server is silent.
    # Nothing here may touch the volume.
    processes='/proc/[0-9]*'

    # Sets `pids` of the server and its forks, as paths; and `state` and `wakeups` of its main thread.
    look_at_server() {
        pids=''
        for process in $processes; do
            read -r program <"$process/comm" || continue
            case $program in *-server) pids="$pids$process " ;; esac
        done 2>/dev/null
        wakeups=$(awk '/^State:|ctxt_switches:/ { printf "%s ", $2 }' "${pids%% *}/status" 2>/dev/null)
        state=${wakeups%% *} wakeups=${wakeups#* }
    }

    # The main thread may wait for another one, or for a fork. A wait for FUSE has the state of any other sleep.
    any_thread_waits_for_disk() {
        for process in $pids; do
            ! grep -qsE '^State:.D|request_wait_answer' "$process"/task/*/status "$process"/task/*/wchan || return 0
        done
        return 1
    }

    # COMMAND that sends a PING: sets `cause` to why the server is silent, or to `none`. See pod_queries.py.
    find_cause() {
        look_at_server
        earlier_wakeups=$wakeups
        # A PING would wait in vain, and on a busy node the probe has no time to spare.
        if [ "$state" = D ]; then
            sleep 0.5
            look_at_server
            [ "$state $wakeups" != "D $earlier_wakeups" ] || { cause=disk && return; }
        fi
        "$@"
        case $newline$said in
        *'max number of clients'*) cause=full && return ;;
        *"$newline"[-+]*) cause=none && return ;;
        *'onnection refused'*) cause=absent && return ;;
        esac
        look_at_server
        case $state,$said in
        ,*) cause=absent ;;
        [Tt],*) cause=stopped ;;
        D,*) cause=disk ;;
        *certificate* | *alert*) cause=tls ;;
        *SSL_connect* | *'onnection reset'*) cause=full ;; # it hangs up before the handshake
        R,*) cause=busy ;;
        *)
            cause=stuck
            [ "$wakeups" = "$earlier_wakeups" ] || cause=busy
            ! any_thread_waits_for_disk || cause=disk
            ;;
        esac
    }

    require_life() { # NAME COMMAND that sends a PING
        probed=$1
        shift
        find_cause "$@"
        case $cause in
        absent | stopped | stuck | tls) unready "its $probed does not answer ($cause): ${said:-no answer in $patience s}" ;;
        esac
    }

    print_cause() { # COMMAND that sends a PING
        find_cause "$@"
        echo "$cause"
    }

    # A replica that takes over forgets when it last heard from its primary. A deploy needs that time before it gives up the
    # volume of a dead primary, so each probe of a linked replica notes it.
    link_note=/run/shardwright/link

    note_link() {
        case $said in *master_link_status:up*) ;; *) return 0 ;; esac
        find_line 'master_last_io_seconds_ago:[0-9]*' || return 0
        silence=${line#*:}
        find_line 'server_time_usec:*' || return 0
        echo $((${line#*:} / 1000000 - silence)) >"$link_note"
    }

    link_age() { [ -s "$link_note" ] && read -r last_heard <"$link_note" && echo $(($(date +%s) - last_heard)); }

    # Peers know this pod by the address of its own Service, which stays when the pod gets another address. The kubelet passes
    # it to the container in this variable.
    stateful_set=${HOSTNAME%-*}
    service=CACHE_SHARD_${stateful_set##*-}_${HOSTNAME##*-}_SERVICE_HOST
    address=
    eval "address=\${$service-}"
    # Not `localhost`: musl gives ::1 for it first, and busybox tries only one address.
    case $address in *:*) loopback=::1 ;; *) loopback=127.0.0.1 ;; esac

    write_conf() {
        [ -n "$address" ] || {
            echo "shardwright: [service-missing] no variable $service; hint: the Service $HOSTNAME must be there before its pod" >&2
            exit 78
        }
        {
            cat "$(settings_file)"
            [ ! -f "$passwords" ] || cat "$passwords"
            case $address in *:*) echo 'bind ::' ;; esac
            echo "cluster-announce-ip $address"
        } >"$conf.new" && fit_rules "$conf.new" valkey-server redis-server && mv -f "$conf.new" "$conf"
    }

    ask() { # COMMAND...: sets `said`
        use_login "$passwords"
        talk "$loopback" "$port" "$@" PING || true
    }

    # A member has slots or a primary, and knows who has each slot, even if some of them are down. If slots lose their owner
    # later, it stays one: it still serves the others. A map alone is not enough: Valkey's peers meet an empty server that
    # they find at a known address.
    require_member() {
        find_line 'cluster_slots_assigned:*'
        slots=${line#*:}
        if [ -z "$slots" ]; then
            as_before
        elif find_line '* myself,master*connected'; then # slots would follow
            outside 'it has no slots and no primary'
        elif [ "$slots" = 16384 ] || was member; then
            member
        else
            outside "it knows the owners of only $slots of 16384 slots"
        fi
    }

    # Votes arrive on the links that its peers open. Dead peers open none, so wait for these links only after a start.
    require_peers() {
        find_line 'uptime_in_seconds:*' && [ "${line#*:}" -lt 30 ] || return 0
        find_line 'cluster_known_nodes:*' || return 0
        links=$(printf '%s\n' "$said" | grep -cx from)
        [ "$links" -ge $((${line#*:} - 1)) ] || unready 'its replica waits for its peers'
    }

    case ${1-} in
    start)
        mkdir -p /data/$port /data/run/$port
        own_volume /data/$port
        write_conf
        [ ! -d /data/$port/.shardwright-seed ] || sh /etc/shardwright/seed.sh start || exit
        exec sh /etc/shardwright/guard.sh start "$port"
        ;;
    stop)
        trap repeat_term EXIT
        linger
        write_conf
        sh /etc/shardwright/guard.sh handover "$port"
        ;;
    live) require_life server ask ;;
    cause) print_cause ask ;;
    ready) # a drain takes the next pod when this one is ready, so a replica must be able to take over
        refuse_withdrawn
        ask 'INFO server replication persistence' 'CLUSTER INFO' 'CLUSTER NODES' 'CLUSTER LINKS'
        note_link
        require_answer
        require_member
        require_saved
        if find_line role:slave; then
            ! never_synced || unready 'its replica has not copied its primary yet'
            require_peers
        fi
        ;;
    reach) # HOST PORT: prints the answer to a PING on one line
        secret=
        talk "$2" "$3" PING
        printf '%s\n' "${said:-no answer in $patience s}" | head -n 1
        ;;
    withdraw) withdraw ;;
    link-age) link_age ;;
    esac
  seed.sh: |
    #!/bin/sh
    # Gives the server a snapshot of a backup. pod.sh runs `start`; a restore runs the other verbs, and reads their last line.
    #
    # A directory beside the data marks that all of it comes from an unfinished restore. That counts only while the Secret keeps
    # clients out. The files are replaced between two containers of the same pod, so the volume stays where it is.
    # shellcheck disable=SC2016  # the inner shells expand their arguments
    set -u
    umask 077
    exec 4>&2 2>&1 # containerd ends the input of a command that closes its standard error

    data=/data/6379
    pidfile=/data/run/6379/server.pid
    settings=/etc/shardwright/server.conf
    passwords=/etc/shardwright-secret/server.conf

    as_user() { "$@"; }

    refuse() { # CODE WHAT-IS
        echo "$2"
        exit 1
    }

    is_closed() { grep -qs '^requirepass restoring-' "$passwords"; }

    seed_marked() { is_closed && [ -d "$data/$seed" ]; }

    # How a snapshot becomes the data of a server, on hosts and in pods. Each function takes its data directory and its configuration
    # first. They need `as_user`, `refuse` and `seed_marked`.

    seed=.shardwright-seed

    seed_require() {
      seed_marked "$@" || refuse restore-failed "$1 is not marked for this restore, so it was left" "run the same command again"
    }

    seed_received() { as_user stat -c %s "$1/$seed/incoming"; }

    # The sha256sum of many systems is several times slower than openssl, which uses the processor's instructions for it.
    seed_accept() { # ... <size> <sha256>
      size=$(seed_received "$1") || return 1
      found=$(as_user sh -c 'sync -d "$1" & { openssl dgst -sha256 -r <"$1" 2>/dev/null || sha256sum <"$1"; } && wait $!' \
        sh "$1/$seed/incoming") || return 1
      if [ "$size ${found%% *}" != "$3 $4" ]; then
        as_user rm -f "$1/$seed/incoming"
        refuse restore-failed "the snapshot in $1 has $size bytes with the checksum ${found%% *}, wanted $3 with $4" \
          "check the disk of this host, then run the same command again"
      fi
      as_user mv -f "$1/$seed/incoming" "$1/$seed/snapshot"
    }

    # started.conf has the role of a server with Sentinels. Without it, the guard starts one that has data as a primary.
    seed_clear() { # the server must be stopped; it can start after each of these commands
      seed_require "$@"
      as_user sh -c 'cd "$1" && rm -rf dump.rdb "$2/old" && { [ ! -e appendonlydir ] || mv appendonlydir "$2/old"; } &&
        rm -rf "$2/old" started.conf' sh "$1" "$seed"
    }

    # With `appendonly yes`, a server ignores dump.rdb. But an append-only file begins with a snapshot, so it becomes that beginning.
    seed_place() {
      seed_require "$@"
      if grep -q '^appendonly yes' "$2"; then
        as_user sh -c 'umask 077; cd "$1/$2" && mkdir new && mv snapshot "new/$3.1.base.rdb" &&
          echo "file $3.1.base.rdb seq 1 type b" >"new/$3.manifest" && sync -d "new/$3.manifest" new &&
          mv new "$1/appendonlydir" && sync -d "$1"' sh "$1" "$seed" appendonly.aof
      else
        as_user sh -c 'mv "$1/$2/snapshot" "$1/dump.rdb" && sync -d "$1"' sh "$1" "$seed"
      fi
    }

    mark=$data/$seed

    # Nobody can enter a container whose server can't load its snapshot. So until `keep`, a second start is without data.
    before_start() {
        if ! is_closed; then
            rm -rf "$mark"
        elif [ -e "$mark/replace" ] && [ -e "$mark/snapshot" ]; then
            rm -rf "$mark/new" && seed_clear "$data" && seed_place "$data" "$settings" && : >"$mark/placed"
        elif [ -e "$mark/replace" ]; then
            rm -f "$mark/placed" && seed_clear "$data" && rm -f "$mark/replace"
        fi
    }

    # Older API servers can't pass on the end of the input. So a line with its size precedes each part, and 0 ends them.
    read_parts() {
        while read -r bytes; do
            [ "$bytes" != 0 ] || return 0
            words=$(dd bs="$bytes" count=1 iflag=fullblock 2>&1 >&3) || { echo "$words" && return 1; }
        done
        return 1
    }

    receive() {
        rm -f "$mark/incoming" && read_parts 3>"$mark/incoming" && return 0
        rm -f "$mark/incoming"
        # If this shell ended now, the sender would see only a broken connection.
        read_parts 3>/dev/null
        return 1
    }

    restart() { # snapshot|empty
        [ "$1" = snapshot ] || rm -f "$mark/snapshot"
        read -r pid <"$pidfile" && rm -f "$mark/placed" && : >"$mark/replace" || return 1
        echo ok # this shell ends with the container
        # A server refuses to end while it writes its first append-only file.
        (while kill -TERM "$pid"; do sleep 1; done </dev/null >/dev/null 2>&1 4>&- &)
        exit 0
    }

    case $1 in
    start)
        before_start
        exit
        ;;
    look) ! seed_marked || echo marked ;;
    mark)
        is_closed || refuse restore-failed "$passwords lets clients in"
        rm -rf "$mark" && mkdir "$mark" && sync -d "$data"
        ;;
    receive) seed_require "$data" && receive ;;
    accept) seed_accept "$data" "$settings" "$2" "$3" ;;
    restart) seed_require "$data" && restart "$2" ;;
    keep) [ ! -e "$mark/placed" ] || { rm "$mark/replace" "$mark/placed" && sync -d "$mark" && echo kept; } ;;
    unmark) # [FILE]: a snapshot that the server would never replace, but load at each start
        if [ -n "${2-}" ] && seed_marked; then rm -f "$data/$2" || exit; fi
        rm -rf "$mark" && sync -d "$data"
        ;;
    *) false ;;
    esac && echo ok
---
# Clients reach the client port. The bus is for the pods of the cluster alone: it has no password.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: cache
  labels:
    shardwright/cluster: cache
    app.kubernetes.io/name: valkey
    app.kubernetes.io/instance: cache
    app.kubernetes.io/managed-by: shardwright
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/instance: cache
      app.kubernetes.io/managed-by: shardwright
  policyTypes: [Ingress]
  ingress:
    - ports:
        - {port: client, protocol: TCP}
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/instance: cache
              app.kubernetes.io/managed-by: shardwright
      ports:
        - {port: bus, protocol: TCP}
---
# One for all pods: a drain evicts in parallel, and a budget for each shard would allow evicting all primaries at once.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: cache
  labels:
    shardwright/cluster: cache
    app.kubernetes.io/name: valkey
    app.kubernetes.io/instance: cache
    app.kubernetes.io/managed-by: shardwright
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
  selector:
    matchLabels:
      app.kubernetes.io/instance: cache
      app.kubernetes.io/managed-by: shardwright
---
# shard-1 of cluster cache. Written by shardwright from cluster.yml: change it there, then deploy.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: cache-shard-1
  labels:
    shardwright/shard: shard-1
    shardwright/cluster: cache
    app.kubernetes.io/name: valkey
    app.kubernetes.io/instance: cache
    app.kubernetes.io/managed-by: shardwright
spec:
  serviceName: cache-nodes
  replicas: 2
  # All at once: after an outage, no pod can wait for another to be ready.
  podManagementPolicy: Parallel
  # A change reaches a pod when shardwright deletes it, after a replica took over. Kubernetes would restart all shards at once.
  updateStrategy: {type: OnDelete}
  persistentVolumeClaimRetentionPolicy: {whenDeleted: Retain, whenScaled: Retain}
  selector:
    matchLabels:
      app.kubernetes.io/instance: cache
      app.kubernetes.io/managed-by: shardwright
      shardwright/shard: shard-1
  template:
    metadata:
      labels:
        shardwright/shard: shard-1
        app.kubernetes.io/name: valkey
        app.kubernetes.io/instance: cache
        app.kubernetes.io/managed-by: shardwright
    spec:
      automountServiceAccountToken: false
      # Tells each container the addresses of the Services: see pod.sh.
      enableServiceLinks: true
      # For the handover and a last snapshot.
      terminationGracePeriodSeconds: 900
      securityContext:
        runAsNonRoot: true
        runAsUser: 999
        runAsGroup: 999
        fsGroup: 999
        fsGroupChangePolicy: "OnRootMismatch"
        seccompProfile: {"type": "RuntimeDefault"}
      affinity:
        podAntiAffinity:
          # Members of a shard never share a host.
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  app.kubernetes.io/instance: cache
                  shardwright/shard: shard-1
      topologySpreadConstraints:
        # Spread the cluster's pods over hosts, and the shard's members over zones, as evenly as possible.
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/instance: cache
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              app.kubernetes.io/instance: cache
              shardwright/shard: shard-1
      containers:
        - name: server
          image: "docker.io/valkey/valkey:9.1"
          imagePullPolicy: IfNotPresent
          command: [sh, /etc/shardwright/pod.sh, start]
          workingDir: / # not the image's /data: no probe could start while the volume hangs
          ports:
            - {name: client, containerPort: 6379, protocol: TCP}
            - {name: bus, containerPort: 16379, protocol: TCP}
          # If a server fails to start, `kubectl describe pod` shows the end of its log.
          terminationMessagePolicy: FallbackToLogsOnError
          # A crashed primary may first ask whether a replica has newer data.
          startupProbe:
            exec: {command: [sh, /etc/shardwright/pod.sh, live]}
            periodSeconds: 1
            timeoutSeconds: 5
            failureThreshold: 600
          livenessProbe:
            exec: {command: [sh, /etc/shardwright/pod.sh, live]}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            exec: {command: [sh, /etc/shardwright/pod.sh, ready]}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 2
          lifecycle:
            preStop:
              exec: {command: [sh, /etc/shardwright/pod.sh, stop]}
          resources: {"limits": {"memory": "1Gi"}}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
            - {name: config, mountPath: /etc/shardwright, readOnly: true}
            - {name: secret, mountPath: /etc/shardwright-secret, readOnly: true}
            - {name: run, mountPath: /run/shardwright}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - name: config
          configMap: {name: cache}
        - name: secret
          secret: {secretName: cache, defaultMode: 288}
        # The configuration with its passwords: in memory, never on a disk.
        - name: run
          emptyDir: {medium: Memory, sizeLimit: 8Mi}
        - name: tmp
          emptyDir: {}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      # Kubernetes adds status and volumeMode. Without them, a deploy would conflict with an earlier kubectl apply.
      status: {phase: Pending}
      spec:
        volumeMode: Filesystem
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: "10Gi"
