# shellcheck shell=sh
# Starts and restarts servers with the host's service manager, and finds out why a server did not start. Runs in dash and busybox.
# It needs other_users.sh and reason.sh. A function that fails prints to stderr: `[code] what it found; hint: what to do`.

refuse() { # <code> <what was seen> <remedy>
  printf '[%s] %s; hint: %s\n' "$1" "$2" "$3" >&2
  exit 1
}

listening() { # <port in hexadecimal>
  cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | awk -v p=":$1" '$4 == "0A" && substr($2, length($2) - 4) == p { f = 1 } END { exit !f }'
}

damaged() { # <data directory>; a log on stdin: refuses where the server's last start ended because it can't read its data
  # Leave out the server's advice to repair the file: that would delete everything after the damage.
  found=$(awk '
    /is starting oO0|FATAL CONFIG FILE/ { words = file = "" }
    match($0, /appendonly\.aof[.a-z0-9]*|[^ ]*\.rdb$/) { file = substr($0, RSTART, RLENGTH) }
    words == "" && /Bad file format reading|(End|end) of file reading the append|Unrecoverable error reading the append|Error reading the RDB preamble|Unable to obtain the AOF file|Invalid AOF manifest|Internal error in RDB reading|Unexpected EOF reading RDB|Wrong signature trying to load|Short read or OOM loading DB|Wrong RDB checksum|module data I can.t load/ {
      words = $0; sub(/^[^#*]*[#*] /, "", words); sub(/[:.] ?(make a backup|You can: ).*/, "", words)
    }
    END { if (words != "") {
      if (file == "") file = words ~ /manifest/ ? "appendonly.aof.manifest" : "dump.rdb"
      print file " (" words ")"
    } }')
  case $found in *module*)
    refuse module-in-use "the server can't read its data in $1 without a module: $found; nothing of it was changed" \
      "list that module under modules in cluster.yml, and deploy again"
    ;;
  *'istpack integrity check failed'*)
    refuse data-damaged "the server can't read its data in $1: $found; nothing of it was changed" \
      "if the engine has changed, the data may be intact: some releases can't exchange a value of exactly 16,378 bytes. \
Go back to the release that wrote it, or use one with the fix: shardwright explain version-faulty"
    ;;
  esac
  [ -z "$found" ] || refuse data-damaged "the server can't read its data in $1: $found; nothing of it was changed" \
    "if another member has the data, bring its host up and deploy again: it moves these files aside; else keep a copy of them, \
and restore a backup, or repair the copy: shardwright explain data-damaged"
}

mistyped() { # <data directory>; a log on stdin: refuses where a Sentinel's last start ended at a line of its own file
  # Leave out the line itself: it may hold a password.
  found=$(awk '
    /is starting oO0|FATAL CONFIG FILE/ { words = "" }
    quoted { words = "line " line " (" $0 ")" }
    /^Reading the configuration file, at line/ { line = $NF }
    { quoted = tolower($0) ~ /^>>> .sentinel[ \t]/ }
    END { print words }')
  [ -z "$found" ] || refuse sentinel-file-invalid "a Sentinel rejects its own file $1/started.conf, at $found" \
    "correct that line, or delete the file: the Sentinel learns everything again; then deploy again"
}

seconds() { # since the machine was started: setting its clock shortens and lengthens no wait
  read -r up _ </proc/uptime && printf '%s\n' "${up%%.*}"
}

start_systemd() { # <seconds> <data directory with %> <unit>=<port in hexadecimal>...
  end=$(($(seconds) + $1)) data=$2
  shift 2
  units=
  for pair in "$@"; do units="$units ${pair%=*}"; done
  # shellcheck disable=SC2086
  {
    systemctl reset-failed $units 2>/dev/null
    systemctl start --no-block $units || return 1
    timeout $((end - $(seconds))) systemctl -q start $units 2>/dev/null # waits for them; how they are is asked below
  }
  await_systemd "$end" "$data" "$@"
}

failed_start() { # <unit>: its log up to the end of a start that failed; fails if none has since `reset-failed`
  case $(systemctl show -p ActiveState,SubState,NRestarts "$1" | tr '\n' ' ') in
    *ActiveState=failed* | *SubState=auto-restart*) next_start='' ;;
    *NRestarts=[1-9]*) next_start='Scheduled restart job' ;; # systemd is already trying again
    *) return 1 ;;
  esac
  unit_log "$1" 9999 "$next_start"
}

await_systemd() { # <end, as of seconds> <data directory with %> <unit>=<port in hexadecimal>...
  end=$1 data=$2
  shift 2
  for pair in "$@"; do
    unit=${pair%=*}
    number=${unit##*@}
    until [ "$(systemctl show -p ActiveState --value "$unit")" = active ] && listening "${pair##*=}"; do
      if log=$(failed_start "$unit"); then
        why=$(printf '%s\n' "$log" | last_words | tr '\n' ' ')
        case $why in *'shardwright-guard: ['*) printf '%s\n' "${why##*shardwright-guard: }" >&2; return 1 ;; esac
        printf '%s\n' "$log" | damaged "${data%%%*}${number%.service}${data#*%}" || return 1
        printf '%s\n' "$log" | mistyped "${data%%%*}${number%.service}${data#*%}" || return 1
        refuse start-failed "$unit ended at once: ${why:-no words in its journal}" "journalctl -u $unit$(also_logfile "$unit")"
      fi
      if [ "$(seconds)" -ge "$end" ]; then
        listening "${pair##*=}" && break # it loads its data, which takes as long as it takes
        why=$(reason "$unit" | tail -n 1)
        refuse start-late "$unit does not listen yet${why:+: $why}" "journalctl -u $unit$(also_logfile "$unit")"
      fi
      sleep 0.1 2>/dev/null || sleep 1
    done
  done
}

start_openrc() { # <service>...
  for service in "$@"; do
    rc-update -q add "$service" default && rc-service -q "$service" start || return 1
  done
}

start_direct() { # <control> <log with %> <data directory with %> <port>...
  control=$1 logs=$2 data=$3
  shift 3
  said=$(run_script "$control" start "$@" 2>&1) && return 0
  case $said in *'shardwright-guard: ['*)
    printf '%s\n' "$said" | grep -o '\[[a-z-]*\].*' | head -n 1 >&2
    return 1
    ;;
  esac
  for port in "$@"; do
    run_script "$control" status "$port" >/dev/null 2>&1 && continue
    log=${logs%%%*}$port${logs#*%}
    file_log "$log" "$port" | damaged "${data%%%*}$port${data#*%}" || return 1
    with_file "$log" tail -n 400 2>/dev/null | mistyped "${data%%%*}$port${data#*%}" || return 1
    last=$(file_log "$log" "$port" | tail -n 400 |
      grep -e 'ASSERTION FAILED' -e '==> .* is not true' -e 'crashed by signal' | tail -n 2)
    last=$(printf %s "${last:-$(file_log "$log" "$port" | grep -v '^>>>' | tail -n 2)}" | tr '\n' ' ')
    refuse start-failed "the server on port $port ended at once: ${last:-$said}" "look at the end of $log$(also_logfile "$port")"
  done
  printf '%s\n' "$said" >&2
  return 1
}

restart_systemd() { # <seconds> <data directory with %> <unit>=<port in hexadecimal>...
  end=$(($(seconds) + $1)) data=$2
  shift 2
  units=
  for pair in "$@"; do units="$units ${pair%=*}"; done
  # shellcheck disable=SC2086
  {
    systemctl reset-failed $units 2>/dev/null
    ! systemctl show -p NeedDaemonReload --value $units | grep -q yes || systemctl daemon-reload || return 1
    timeout $((end - $(seconds))) systemctl -q restart $units 2>/dev/null # how they are is asked below
  }
  await_systemd "$end" "$data" "$@"
}

restart_openrc() { # <service>...
  for service in "$@"; do
    rc-service -q "$service" restart || return 1
  done
}

restart_direct() { # <control> <log with %> <data directory with %> <port>...
  control=$1 logs=$2 data=$3
  shift 3
  SHARDWRIGHT_STOP_SECONDS=900 SHARDWRIGHT_START_SECONDS=900
  export SHARDWRIGHT_STOP_SECONDS SHARDWRIGHT_START_SECONDS
  said=$(run_script "$control" stop "$@" 2>&1) || {
    printf '%s\n' "$said" >&2
    return 1
  }
  start_direct "$control" "$logs" "$data" "$@"
}

checked() { # <user, or nothing> <start script of a sidecar> <call>...: check before the stop that it can start again
  said=$(if [ "$1" ]; then as_account "$1" /bin/sh "$2" check; else /bin/sh "$2" check; fi 2>&1) ||
    refuse sidecar-refused "$2 would not start: $(printf %s "$said" | tail -n 3 | tr '\n' ' ')" "look at its settings in cluster.yml"
  shift 2
  "$@"
}

reload_sidecar() { # <user, or nothing> <its start script>
  said=$(if [ "$1" ]; then as_account "$1" /bin/sh "$2" reload; else /bin/sh "$2" reload; fi 2>&1) ||
    refuse sidecar-refused "$2 was not reloaded: $(printf %s "$said" | tail -n 3 | tr '\n' ' ')" \
      "look at its log and at its settings in cluster.yml; or stop its service, and deploy again"
}

ask_guard() { # <guard> <port>...: check before the stop that it can start again
  guard=$1
  shift
  for port in "$@"; do
    said=$(run_script "$guard" ask "$port" 2>&1) || {
      printf '%s\n' "$said" | grep -o '\[[a-z-]*\].*' >&2 || printf '%s\n' "$said" >&2
      return 1
    }
  done
}

agrees() { # <configuration> <yes or no>: the file says of appendonly what the server does; else it could come up empty
  said=$(awk '$1 == "appendonly" { gsub(/"/, "", $2); value = $2 } END { print value }' "$1")
  [ "$said" = "$2" ] || refuse restart-unsafe "$1 says appendonly '$said', and the server runs with '$2'" \
    "run the deploy, which corrects the file"
}
