# shellcheck shell=sh disable=SC2034 # `user` is for as_user, which stands before it
# Tries the modules as the servers would load them: as their user, and with systemd in the sandbox of their unit.

try_modules() { # <user> <script> <lines for the section Service of a unit; empty without systemd> <hint>
  user=$1 base=${TMPDIR:-/tmp}
  [ -z "$user" ] || base=/run
  place=$(mktemp -d "$base/shardwright-modules-XXXXXX") || return 1
  printf '%s\n' "$2" >"$place/try" && chmod 755 "$place" && mkdir -m 700 "$place/work" && own "$place/work" "$user" "" &&
    if [ -n "$3" ]; then try_in_unit "$3"; else as_user sh "$place/try" "$place/work" >"$place/said" 2>&1; fi
  failed=$?
  said=$(cat "$place/said" 2>/dev/null)
  in_folder "$place/work" clear_folder
  rm -f "$place/try" "$place/said"
  rmdir "$place/work" "$place"
  [ "$failed" = 0 ] || refuse module-unloadable "a trial server says: ${said:-nothing}" "$4"
}

try_in_unit() { # <lines>
  unit=${place##*/}.service
  printf '%s\n' '[Service]' 'Type=oneshot' 'TimeoutStartSec=90' "ExecStart=/bin/sh $place/try $place/work" \
    "StandardOutput=append:$place/said" "ReadWritePaths=$place/work" "$1" >"/run/systemd/system/$unit" || return 1
  words=$(systemctl start "$unit" 2>&1)
  failed=$?
  [ -s "$place/said" ] || printf '%s\n' "$words" >"$place/said"
  rm -f "/run/systemd/system/$unit"
  systemctl reset-failed "$unit" 2>/dev/null
  return "$failed"
}
