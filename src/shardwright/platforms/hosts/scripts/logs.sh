# shellcheck shell=sh
# Prints logs, and writes nothing. Runs in dash and busybox, after other_users.sh. Each line of the output is one of:
#
#   {...}                             an entry of the journal
#   file PORT INODE SIZE MTIME ZONE   the lines that follow end at byte SIZE of this file; ZONE is like +0100
#   |TEXT                             a line of that file
#   sent                              the end of these lines
#   unreadable PORT                   its file can't be read
#   journal, files                    where the logs of this host are
#   done                              the end of the output; or, if it follows, of its start
#
# Any other line is a complaint of a program.

uses_journal() { # <service manager>
  [ "$1" = systemd ] || { [ "$1" = auto ] && [ -d /run/systemd/system ] && [ "$(id -u)" = 0 ]; }
}

zone() { # <service manager>: shardwright-service starts servers with the caller's TZ, or else in UTC
  if uses_journal "$1" || { [ "$1" != direct ] && [ -e /run/openrc/softlevel ]; }; then date +%z; else TZ=${TZ-} date +%z; fi
}

last_entries() { # <argument of journalctl>...
  echo journal
  journalctl --no-pager --all -o json "$@" && echo 'done'
}

find_log() { # sets `log` to `pattern`, with `port` in the place of each {port}
  log=$pattern
  while [ "$log" != "${log#*"{port}"}" ]; do log=${log%%"{port}"*}$port${log#*"{port}"}; done
}

last_lines() { # <zone> <pattern> <lines, or nothing for all> <since, in seconds> <port>...: the newest file first
  zone=$1 pattern=$2 most=$3 since=$4
  shift 4
  echo files
  for port in "$@"; do
    find_log
    directory=${log%/*} left=$most
    if { [ -f "$log" ] && ! with_file "$log" true 2>/dev/null; } || { [ -d "$directory" ] && [ ! -x "$directory" ]; }; then
      echo "unreadable $port"
      continue
    fi
    # shellcheck disable=SC2012  # logrotate's names are plain
    { echo "$log"; ls -dt "$log".[0-9]* "$log"-[0-9]* 2>/dev/null; } | while IFS= read -r file; do
      case $file in "$log"*) ;; *) continue ;; esac # the rest of a name with a line break
      facts=$(stat -L -c '%i %s %Y' "$file" 2>/dev/null) || continue
      size=${facts#* }
      echo "file $port $facts $zone"
      [ "${facts##* }" -ge "$since" ] || break
      content "$file" "${size% *}" | tail -n "${left:-+1}" | quoted
      [ -z "$left" ] || left=$((left - $(content "$file" "${size% *}" | wc -l)))
      [ "${left:-1}" -gt 0 ] || break
    done
  done
  echo 'done'
}

content() { # <file> <size>
  case $1 in
    *.gz) with_file "$1" gzip -dc ;;
    *.xz | *.zst | *.bz2) ;; # by a rule that is not ours
    *) with_file "$1" head -c "$2" ;;
  esac
}

quoted() {
  awk '{ print "|" $0 } END { print "sent" }'
}

# Runs a command as long as the control machine sends a byte now and then. So it also ends if the network is cut.
while_wanted() { # <seconds of silence> <command>...
  silence=$1
  shift
  echo 'done'
  "$@" </dev/null &
  worker=$!
  while [ -n "$(timeout "$silence" dd bs=1 count=1 2>/dev/null)" ] && kill -0 "$worker" 2>/dev/null; do :; done
  kill "$worker" 2>/dev/null
  wait "$worker" 2>/dev/null
}

new_entries() { # <argument of journalctl>...
  exec journalctl --no-pager --all -o json --follow --no-tail "$@"
}

new_lines() { # <service manager> <pattern> <port>:<inode>:<size>...: one loop for all, so that lines do not mix
  manager=$1 pattern=$2
  shift 2
  trap exit TERM # between two commands, so that none outlives it
  while :; do
    for place in "$@"; do
      shift
      port=${place%%:*} offset=${place##*:} inode=${place#*:}
      inode=${inode%:*}
      find_log
      facts=$(stat -L -c '%i %s %Y' "$log" 2>/dev/null) || facts=
      if [ "${facts%% *}" != "$inode" ]; then # rotated: first the rest of the old file
        for file in "$log".[0-9]* "$log"-[0-9]*; do
          old=$(stat -L -c '%i %s %Y' "$file" 2>/dev/null) && [ "${old%% *}" = "$inode" ] && rest "$file" "$old"
        done
        [ -z "$facts" ] || inode=${facts%% *} offset=0
      fi
      [ -z "$facts" ] || rest "$log" "$facts"
      set -- "$@" "$port:$inode:$offset"
    done
    sleep 0.5 2>/dev/null || sleep 1
  done
}

rest() { # <file> <its inode, size and time>: prints what follows `offset`, and moves that
  size=${2#* }
  size=${size% *}
  [ "$size" -ge "$offset" ] || offset=0 # truncated
  [ "$size" -gt "$offset" ] || return 0
  echo "file $port $2 $(zone "$manager")"
  with_file "$1" tail -c "+$((offset + 1))" 2>/dev/null | head -c "$((size - offset))" | quoted
  offset=$size
}
