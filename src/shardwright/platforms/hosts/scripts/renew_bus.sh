# shellcheck shell=sh disable=SC2034,SC2154
# Makes servers of this host close each link of the cluster bus. Needs talk.sh, $secret and $config_root.
patience=20
dns_certificates=yes # behind NAT, the certificate need not name the address that a server listens on
newline='
'

is_taken() { talk "$@" && ! printf '%s\n' "$said" | grep -q '^-'; } # <address> <port> <command>

renew() { # <address> <port> <usual limit>
  refusal='' tries=3
  is_taken "$1" "$2" 'CONFIG SET cluster-link-sendbuf-limit 1' || refusal=${said:-no answer}
  sleep 0.25 2>/dev/null || sleep 1 # a server checks its links ten times a second, and no command shows that it has
  until is_taken "$1" "$2" "CONFIG SET cluster-link-sendbuf-limit $3"; do
    [ $((tries -= 1)) -gt 0 ] || { refusal=${said:-no answer} && break; }
    sleep 1 # it may be at maxclients
  done
  [ -z "$refusal" ] || { echo "port $2: $refusal" && false; }
}

renew_all() { # the arguments of `renew`, for each server
  started='' code=0
  while [ $# -gt 0 ]; do
    renew "$1" "$2" "$3" &
    started="$started $!"
    shift 3
  done
  for job in $started; do wait "$job" || code=1; done
  return "$code"
}
