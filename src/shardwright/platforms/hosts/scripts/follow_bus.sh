# shellcheck shell=sh disable=SC2034,SC2154
# Finishes the switch of the cluster bus on this host, as soon as any server has switched. It outlives its run.
# Set above this text: $secret, $wanted (of tls-cluster), $watched (lines of address and port), $limit (seconds), $armed (the
# `stamp` of the last file to write), and the functions switch_servers and write_files.
# Client ports without TLS are open before and after the switch.
patience=2
newline='
'

bus_of() { talk "$1" "$2" 'CONFIG GET tls-cluster' && printf '%s\n' "$said" | grep -xE 'yes|no'; } # <address> <port>

switch_server() { # <address> <port> <command>...
  now=$(bus_of "$1" "$2") && [ "$now" != "$wanted" ] && talk "$@"
}

has_begun() {
  printf '%s\n' "$watched" | {
    while read -r address port; do [ "$(bus_of "$address" "$port")" != "$wanted" ] || exit 0; done
    exit 1
  }
}

# The stamp changes when a run writes the files, removes them, or starts another process like this one.
next_round() {
  sleep 0.5 2>/dev/null || sleep 1
  [ "$(stamp)" = "$armed" ] && [ "$(date +%s)" -lt "$deadline" ]
}

follow() {
  deadline=$(($(date +%s) + limit))
  while next_round || return 0; do ! has_begun || break; done
  switch_servers
  until write_files; do next_round || return 0; done
  # A server may have restarted just now, from its old file.
  armed=$(stamp) deadline=$(($(date +%s) + 10))
  while next_round; do switch_servers; done
}
