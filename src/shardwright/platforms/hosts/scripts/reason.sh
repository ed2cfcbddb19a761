# shellcheck shell=sh
# Finds a server's last words. With `logfile`, they are in two places: the guard and a rejected configuration still use the usual
# log. SW_LOGFILES has PORT=PATH for each such server. It needs other_users.sh.

last_words() { # of a log on stdin, without those lines in which the server repeats its configuration
  tail -n 30 | grep -v '^>>>' | grep -E 'shardwright-guard:|[#*] |rror|denied|refused|FATAL' | tail -n 2
}

logfile_of() { # <port or unit>: fails if it has none
  set -- "${1##*@}"
  for entry in ${SW_LOGFILES-}; do
    [ "${entry%%=*}" != "${1%.service}" ] || { printf '%s\n' "${entry#*=}" && return 0; }
  done
  return 1
}

dated_end() { # <lines> of the file on stdin, after a line with the time of the last one
  facts=$(stat -L -c '%s %.6Y' /proc/self/fd/0) || return 1
  size=${facts% *}
  skipped=$((size > 999999 ? size - 999999 : 0))
  echo "written ${facts#* }"
  tail -c "+$((skipped + 1))" | head -c "$((size - skipped))" | tail -n "$1" | awk '{ print "|" $0 }'
}

unit_log() { # <unit> <lines> [<text>]: its journal and its logfile; with a text, up to the last entry that has it
  if logfile=$(logfile_of "$1"); then
    journalctl -q -u "$1" -n "$2" -o short-unix --no-pager
    with_file "$logfile" dated_end "$2"
  else
    journalctl -u "$1" -n "$2" -o cat --no-pager | sed 's/^/0 : /'
  fi 2>/dev/null | awk -v mark="${3-}" '
    function pid(text) { return match(text, /[0-9]+/) ? substr(text, RSTART, RLENGTH) : "" }
    /^written / { written = $2; next }
    /^[|]/ { file[++lines] = substr($0, 2); next }
    { time[++entries] = $1 + 0; entry[entries] = substr($0, index($0, ": ") + 2) }
    mark != "" && index($0, mark) { last = entries }
    END {
      # The file may have the first lines of the next start.
      if (last && written > time[last]) for (newest = pid(file[lines]); lines && pid(file[lines]) == newest;) lines--
      if (!last) last = entries
      for (n = 1; n <= last && time[n] <= written + 0; n++) print entry[n]
      for (k = 1; k <= lines; k++) print file[k]
      for (; n <= last; n++) print entry[n]
    }'
}

file_log() { # <usual log> <port>: the end of that file and of its logfile, the newer one last
  if logfile=$(logfile_of "$2") && [ "$logfile" != "$1" ]; then set -- "$1" "$logfile"; else set -- "$1"; fi
  # shellcheck disable=SC2012  # the names are plain
  ls -dtr "$@" 2>/dev/null | while IFS= read -r file; do with_file "$file" tail -c 999999 2>/dev/null; done
}

also_logfile() { # <port or unit>: the end of a hint that names the usual log
  if logfile=$(logfile_of "$1"); then printf '  and %s' "$logfile"; fi
}

reason() { # <unit>: its last words
  unit_log "$1" 30 | last_words
}
