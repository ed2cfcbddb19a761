# shellcheck shell=sh disable=SC2034,SC2154
# --- a nodes.conf that the server can't read -----------------------------------------------------------------------------

# read_nodes may accept a nodes.conf that the server still can't read. So if the server crashed within 5 s of its start, it is
# started once with a copy, in another directory. It then ends, because its address does not exist here (RFC 5737). If it can't
# read the copy, the checksum is kept, so that later starts and deploys know that the file is damaged.
# The kubelet may wait for minutes before the next start, so in a pod every crash counts.
try_nodes() {
    [ -s "$nodes" ] && read -r token 2>/dev/null <"$running" && ! refused_before || return 0
    if [ "$platform" = hosts ]; then
        token=${token%-links} # now it ends with the time of the start
        lived=$(($(ticks) - ${token##*-}))
        [ "$lived" -ge 0 ] && [ "$lived" -lt 500 ] || return 0
    fi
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
