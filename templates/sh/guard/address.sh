# shellcheck shell=sh disable=SC2030,SC2031,SC2034,SC2154
# --- the address of the server --------------------------------------------------------------------------------------------

# An address may come long after the boot (DHCP). A server that can't bind to it would end.
await_address() {
    tries=900
    until has_all_addresses; do
        tell_once "waiting, at most 90 s: this host does not have the address $bound yet"
        [ $((tries -= 1)) -gt 0 ] || break
        nap 0.1
        [ $((tries % 20)) != 0 ] || read_conf # a deploy may bring the new address of this host
    done
    # A single server has no peers, so its copy harms nobody.
    [ "$platform" != hosts ] || [ "$mode" = standalone ] || refuse_clone
}

# With a wildcard in `bind`, or behind NAT, the copy of a member's disk can start anywhere. It would be that member a second time.
refuse_clone() {
    if [ -z "$outside" ]; then
        [ "$tries" = 0 ] && ! has_address "$address" || return 0
    fi
    remedy="if this host is a clone, give it a line of its own in cluster.yml, and deploy with --data allow=resets-nonempty-node"
    if can_connect && is_answered_elsewhere; then
        refuse node-running "this server is known as $address:$asked, and another one answers there" "$remedy"
    fi
    # Nobody can reach it until the address comes. But it must start now if nothing would try again, or if NAT may lead here.
    [ -z "$outside" ] && is_tried_again && grep -qs . /proc/self/net/fib_trie || return 0
    refuse address-not-there "this host does not have the address $address, by which the other members know this server" \
        "it starts when that address comes; if the host has a new one, write it into cluster.yml, and deploy; $remedy"
}

is_answered_elsewhere() (
    outside='' patience=1 # or `connect` would turn to this host itself
    talk "$address" "$asked" PING "$hang_up"
    says '^([+]PONG|-NOAUTH|-NOPERM|-LOADING|-MASTERDOWN)'
)

is_tried_again() { # OpenRC does not repeat the preparation of a Sentinel
    case $verb:$layout in *'service_manager systemd'* | start:*'service_manager openrc'*) ;; *) false ;; esac
}

keeps_address() { # before a stop; says so if the server can no longer be reached
    [ "$platform" = hosts ] || return 0
    # systemd also calls this if the server has never started. On a clone, it is the original that answers.
    [ -e "$pidfile" ] || { [ -z "$outside" ] && has_address "$address"; } || return 1
    ! has_address "${inside:-$address}" || return 0
    can_connect && talk "$address" "$asked" PING && return 0
    tell "this host no longer has the address $bound: stopping without a handover; hint: order the service that provides it \
before this one: shardwright explain host"
    return 1
}

has_all_addresses() { # with the further ones of `bind`, except those that a dash makes optional
    further=$(awk '$1 == "bind" { gsub(/"/, ""); for (n = 3; n <= NF; n++) if ($n ~ /^[0-9a-f:.]+$/) print $n }' "$conf")
    for listener in "${inside:-$address}" $further; do has_address "$listener" || return 1; done
}

has_address() { # ADDRESS: sets `bound`
    bound=$1
    case $bound in
    127.* | ::1 | 0.0.0.0 | ::) return 0 ;;
    *:*) # /proc has all 32 digits; flag 40: not usable yet
        awk -v want="$bound" '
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
    *) awk -v want="$bound" '/\|--/ { a = $2 } /host LOCAL/ && a == want { found = 1 } END { exit !found }' /proc/self/net/fib_trie ;;
    esac
}
