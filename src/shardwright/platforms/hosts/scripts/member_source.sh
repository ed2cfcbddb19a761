# shellcheck shell=sh disable=SC2034,SC2154
# Asks servers on other hosts from which address this host connects to them. Needs talk.sh, $secret and $config_root.
patience=5
dns_certificates=yes # a certificate need not name an address
newline='
'

ask_one() { # <name of the other host> <its address> <a client port there>
  talk "$2" "$3" 'CLIENT INFO' || return 0
  printf '%s\n' "$said" | awk -v host="$1" '$2 ~ /^addr=/ { print "source\t" host "\t" substr($2, 6) }'
}

ask_all() { # the arguments of `ask_one`, for each host
  running=0
  while [ $# -gt 0 ]; do
    ask_one "$1" "$2" "$3" &
    shift 3
    running=$((running + 1))
    if [ "$running" -ge 32 ]; then wait; running=0; fi
  done
  wait
}
