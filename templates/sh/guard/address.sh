# shellcheck shell=sh disable=SC2034,SC2154
# --- the address of the server --------------------------------------------------------------------------------------------

# An address may come long after the boot (DHCP). A server that can't bind to it would end.
await_address() {
    tries=900
    until has_all_addresses; do
        tell_once "waiting, at most 90 s: this host does not have the address $bound yet"
        [ $((tries -= 1)) -gt 0 ] || return 0
        nap 0.1
    done
}

keeps_address() { # before a stop; says so if the server can no longer be reached
    [ "$platform" = hosts ] && ! has_address "${inside:-$address}" || return 0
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
