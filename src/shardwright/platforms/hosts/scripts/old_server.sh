# shellcheck shell=sh disable=SC2154,SC2034,SC2016
# What a takeover and its way back share. Runs in dash and busybox. `takeover/script.py` sets the variables.
# Files are read and written as their owners: root never follows a link in a directory that a server can write.

as() { # <user> <command>...
  (user=$1 switch_by='' && shift && as_user "$@")
}

write_file() { # <user> <file>, from stdin: as a new file, because the old server's user may be root
  as "$1" sh -c 'umask 077; set -C; rm -f "$1" && cat >"$1" && sync -d "$1"' sh "$2"
}

copy_file() { # <user> <file> <user> <copy>
  size=$(as "$1" stat -L -c %s "$2") || return 1
  as "$1" cat "$2" | write_file "$3" "$4.new" || return 1
  [ "$(as "$3" stat -c %s "$4.new")" = "$size" ] && as "$3" mv -f "$4.new" "$4"
}

aof_parts() { # <user> <manifest>: the files that a server loads
  as "$1" awk '$1 == "file" && $6 != "h" { print $2 }' "$2"
}

copy_aof() { # <user> <directory> <name> <user> <directory> <name>: the manifest comes last
  parts=$(aof_parts "$1" "$2/$3.manifest") && [ -n "$parts" ] && as "$4" mkdir -p "$5" || return 1
  for part in $parts; do
    copy_file "$1" "$2/$part" "$4" "$5/$6${part#"$3"}" || return 1
  done
  as "$1" cat "$2/$3.manifest" | from=$3 to=$6 awk '$1 == "file" && $6 != "h" {
      if (index($2, ENVIRON["from"]) == 1) $2 = substr($2, length(ENVIRON["from"]) + 1)
      $2 = ENVIRON["to"] $2
      print
    }' | write_file "$4" "$5/$6.manifest" && as "$4" test -s "$5/$6.manifest"
}

in_old_dir() { # <name or path>
  case $1 in /*) printf '%s\n' "$1" ;; *) printf '%s\n' "$old_dir/$1" ;; esac
}

drop_in() { printf '%s\n' "/etc/systemd/system/$old_unit.d/zz-shardwright.conf"; }

release_old() { # the old service is as it was before, but not started
  rm -f "$base.taken-over"
  [ -n "$old_unit" ] || return 0
  rm -f "$(drop_in)"
  rmdir "/etc/systemd/system/$old_unit.d" 2>/dev/null
  systemctl daemon-reload || return 1
  [ "$old_enabled" != enabled ] || systemctl -q enable "$old_unit"
}

start_old() {
  systemctl reset-failed "$old_unit" 2>/dev/null
  systemctl start "$old_unit"
}

forget_takeover() { # a later deploy may begin again
  rm -f "$base.expected" "$base.nodes.conf" "$base.give-back" "$base.old-server"
}
