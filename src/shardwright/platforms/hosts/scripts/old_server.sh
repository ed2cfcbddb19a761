# shellcheck shell=sh disable=SC2154,SC2034,SC2016
# What a takeover and its way back share. Runs in dash and busybox, after other_users.sh. `takeover/script.py` sets the variables.
# Files are read and written as their owners. If a server runs as root, another user may still own its directory.

old_other_units='' old_others_enabled='' old_is_current='' # 0.3.0 did not write these to PORT.old-server
sentinel_state='myid|monitor|down-after-milliseconds|failover-timeout|parallel-syncs|master-reboot-down-after-period'
sentinel_state="$sentinel_state|(config|leader|current)-epoch|known-(replica|slave|sentinel)|(resolve|announce)-hostnames"

is_own_user() { [ "$own_uid" != 0 ] || [ "${1:-root}" = root ]; } # <user>

as() ( # <user> <command>...
  name=$1
  shift
  cd / || exit 1
  ! is_own_user "$name" || exec "$@"
  as_ids "$(id -u "$name")" "$(id -g "$name")" "$(id -G "$name" | tr ' ' ,)" "$@"
)

on_file() ( # <user> <regular file> <program>...: runs it with the file as its stdin
  name=$1
  shift
  if is_own_user "$name"; then with_file "$@"; else as "$name" sh -c '[ -f "$1" ] && exec <"$1" && shift && exec "$@"' sh "$@"; fi
)

in_directory() ( # <user> <directory> <program>...: runs it there. Instead of root, the owner of the directory does.
  name=$1 directory=$2
  shift 2
  if ! is_own_user "$name"; then
    as "$name" sh -c 'cd "$1" && shift && exec "$@"' sh "$directory" "$@"
    exit
  fi
  enter_folder "$directory" && owner=$(stat -c '%u %g' .) || exit 1
  [ "$own_uid" = 0 ] && [ "${owner% *}" != 0 ] || exec "$@"
  as_ids "${owner% *}" "${owner#* }" '' "$@"
)

write_file() { # <user> <file> [its size], from stdin: whole or not at all
  in_directory "$1" "${2%/*}/" sh -c 'umask 077; set -C; rm -f "$1.new" && cat >"$1.new" && sync -d "$1.new" &&
    { [ -z "$2" ] || [ "$(stat -c %s "$1.new")" = "$2" ]; } && mv -f "$1.new" "$1" && sync -d . && exit 0
    rm -f "$1.new"; exit 1' sh "./${2##*/}" "${3-}"
}

copy_file() { # <user> <file> <user> <copy>
  size=$(on_file "$1" "$2" stat -L -c %s /proc/self/fd/0) || { echo "$2 can't be read" >&2; return 1; }
  on_file "$1" "$2" cat | write_file "$3" "$4" "$size"
}

aof_parts() { # <user> <manifest>: the files that a server loads. Fails if a name is a path or a pattern.
  on_file "$1" "$2" awk '$1 == "file" && $6 != "h" { if (index($2, "/") || $2 ~ /[*?[]/) exit 1; print $2 }'
}

copy_aof() { # <user> <directory> <name> <user> <directory> <name>: the manifest comes last
  parts=$(aof_parts "$1" "$2/$3.manifest") && [ -n "$parts" ] || { echo "$2/$3.manifest names no usable files" >&2; return 1; }
  in_directory "$4" "${5%/*}/" mkdir -p "./${5##*/}" || return 1
  for part in $parts; do
    copy_file "$1" "$2/$part" "$4" "$5/$6${part#"$3"}" || return 1
  done
  manifest=$(on_file "$1" "$2/$3.manifest" cat | from=$3 to=$6 awk '$1 == "file" && $6 != "h" {
      if (index($2, ENVIRON["from"]) == 1) $2 = substr($2, length(ENVIRON["from"]) + 1)
      $2 = ENVIRON["to"] $2
      print
    }')
  [ -n "$manifest" ] && printf '%s\n' "$manifest" | write_file "$4" "$5/$6.manifest"
}

in_old_dir() { # <name or path>
  case $1 in /*) printf '%s\n' "$1" ;; *) printf '%s\n' "$old_dir/$1" ;; esac
}

kib_of() { # <user> <directory> <name>...: the size of these files, and 64 MiB for what is written meanwhile
  (name=$1 directory=$2 && shift 2 && as "$name" sh -c 'cd "$1" && shift && du -kLsc -- "$@" /dev/null' sh "$directory" "$@") 2>/dev/null |
    awk 'END { print $1 + 65536 }'
}

free_kib() { df -Pk "$1" | awk 'NR == 2 { print $4 }'; }

uptime_seconds() { read -r up _ </proc/uptime && printf '%s\n' "${up%%.*}"; }

terminate() { as "$1" sh -c 'kill -TERM "$1"' sh "$2"; } # <user> <pid>

# --- whatever answers at our address -------------------------------------------------------------------------------------

with_guard() { # <shell code> <argument>...: runs it with the functions and the variables of the guard, as our server's user
  read_script "$guard" || return 2
  code="$(printf '%s\n' "$script_text" | sed '/^verb=/,$d')
paths $port; read_conf; $1"
  shift
  # Neither can be an argument: the login is a secret, and the guard is too long.
  set -- sh -c 'IFS= read -r given_login && text=$(cat) && eval "$text"' sh "$@"
  printf '%s\n' "${given_login-}" "$code" | if is_own_user "$new_user"; then as_author "$@"; else as "$new_user" "$@"; fi
}

# <arguments of AUTH; - for the login of replicas> <command>...: sets `answer`. Returns 1 if nothing listens, and 2 if it is incomplete.
ask_port() {
  answer=$(given_login=$1 && shift && with_guard '[ "$given_login" = - ] || secret=$given_login
    patience=10; talk "$address" "$asked" "$@"; status=$?; printf "%s\n" "$said"; exit "$status"' "$@")
}

info_of() { printf '%s\n' "$answer" | sed -n "s/^$1://p" | tr -cd 'A-Za-z0-9.:%_-'; } # <field of INFO in `answer`>

await_loading() { # <seconds in which it must listen>: waits at most an hour. `answer` is its INFO then, if it gives that.
  began=$(uptime_seconds) heard=$began
  while [ $(($(uptime_seconds) - began)) -lt 3600 ]; do
    if ask_port - INFO; then
      [ "$(info_of loading)" = 1 ] || return 0
      heard=$(uptime_seconds)
    elif was=$? && [ $(($(uptime_seconds) - heard)) -ge "$1" ]; then
      return "$was"
    fi
    sleep 0.2 2>/dev/null || sleep 1
  done
  return 2
}

# --- the old services ----------------------------------------------------------------------------------------------------

hold_old() { # systemd starts none of them while PORT.taken-over exists: their data would be old
  [ -n "$old_unit$old_other_units" ] || return 0
  for unit in $old_unit $old_other_units; do
    (umask 022 && mkdir -p "/etc/systemd/system/$unit.d" && cd "/etc/systemd/system/$unit.d" &&
      printf '%s\n' "# Written by shardwright: $new_service replaces this service. The way back: sh $base.give-back" '[Unit]' \
        "ConditionPathExists=!$(printf %s "$base" | sed 's/%/%%/g').taken-over" '[Service]' 'Restart=no' >.zz-shardwright &&
      sync -d .zz-shardwright && mv -f .zz-shardwright zz-shardwright.conf) || return 1
  done
  systemctl daemon-reload
}

enabled_units() { # before the takeover
  [ "$old_enabled" != enabled ] || printf '%s ' "$old_unit"
  printf '%s\n' "$old_others_enabled"
}

settle_old() { # their own commands for a stop must not reach our server
  for unit in $old_unit $old_other_units; do
    timeout 120 systemctl stop "$unit" || return 1
    systemctl reset-failed "$unit" 2>/dev/null || true # they have found no server
  done
}

# The helper that systemctl runs for an init script would end on Ctrl-C. Under `timeout`, it is in another process group.
at_boot() { timeout 120 systemctl -q --no-reload "$1" "$2"; } # <enable or disable> <unit>

retire_old() {
  for unit in $(enabled_units); do at_boot disable "$unit" || return 1; done
  (umask 022 && : >"$base.taken-over") && sync -d "${base%/*}"
}

release_old() { # the old services are as they were before, but not started
  # While both sides are enabled, PORT.taken-over alone decides which of them a boot starts.
  for unit in $(enabled_units); do at_boot enable "$unit" || return 1; done
  rm -f "$base.taken-over" && sync -d "${base%/*}" || return 1
  [ -n "$old_unit$old_other_units" ] || return 0
  for unit in $old_unit $old_other_units; do
    rm -f "/etc/systemd/system/$unit.d/zz-shardwright.conf"
    rmdir "/etc/systemd/system/$unit.d" 2>/dev/null
  done
  systemctl daemon-reload
}

start_old() {
  systemctl reset-failed "$old_unit" 2>/dev/null
  systemctl start "$old_unit"
}

forget_takeover() { # a later deploy may begin again
  rm -f "$base.expected" "$base.nodes.conf" "$base.give-back" "$base.old-server"
}
