# shellcheck shell=sh disable=SC2154
# Functions that remove a deployment from a host. `change_script` puts this text after apply.sh.
# They remove only what they are given. They follow no link that another user may have made, and stay in one file system.

stop_systemd() { # <unit>...
  systemctl -q disable "$@" 2>/dev/null
  systemctl stop "$@" || return 1
  systemctl reset-failed "$@" 2>/dev/null
  return 0
}

stop_openrc() { # <service>...
  for service in "$@"; do
    rc-service -q "$service" stop || return 1
    rc-update -q del "$service" default
  done
}

stop_direct() { # <control> <port>...
  control=$1
  shift
  run_script "$control" stop "$@"
}

stop_sidecar() { # <manager> <service>: an interrupted deploy may have noted it, but not written its service
  case $1 in
    systemd) stop_systemd "$2" || [ "$(systemctl show -p ActiveState --value "$2")" = inactive ] ;;
    openrc) [ ! -e "/etc/init.d/$2" ] || stop_openrc "$2" ;;
  esac
}

drop_files() { # <path>...
  [ "$own_uid" = 0 ] || { rm -f -- "$@"; return; }
  code=0
  for path in "$@"; do
    if [ -e "$path" ] || [ -L "$path" ]; then in_folder "${path%/*}/" rm -f -- "${path##*/}" || code=1; fi
  done
  return "$code"
}

write_note() { # <path> <line>...
  note=$1
  shift
  printf '%s\n' "$@" | base64 | put "$note" '' '' 0644
}

note_limits() { # <the servers' user, or nothing> <data directory>=<bytes>...: a broken disk must not prevent a removal
  owner=$1
  shift
  # shellcheck disable=SC2016  # expanded by the inner shell
  set -- timeout 20 sh -c 'umask 077; for one; do echo "${one##*=}" >"${one%=*}/.shardwright-evicts-from"; done' sh "$@"
  if [ -n "$owner" ]; then as_account "$owner" "$@"; else "$@"; fi || true
}

drop_sidecar() { # <its files, without the extension> <its run directory> [its log]: the note goes last
  drop_files "$1.conf" "$2"/server.pid "$2"/config.sha256 ${3+"$3" "$3".*} \
    "$2"/haproxy.cfg "$2"/named.sock "$2"/worker.pid "$2"/events "$2"/proxy.pem "$2"/ca.crt
  rmdir -- "$2" 2>/dev/null
  drop_files "$1.sidecar"
}

drop_cas() { rm -f -- "${1%/*}"/ca-????????.crt; } # <a file beside them>

drop_certificates() { drop_cas "$1" && rm -f -- "${1%/*}/ca.crt" "$1"; } # <the host's>: last, as it tells that others are left

drop_units() {
  drop_files "$@"
  # The deploy made this directory if needrestart is not installed. Remove it only if it is empty.
  [ -e /etc/needrestart/needrestart.conf ] || rmdir /etc/needrestart/conf.d /etc/needrestart 2>/dev/null
  if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi
}

as_owner() { # <directory> <command>...: see `can_list`
  place=$1
  shift
  if can_list "$place" || [ "$(id -u)" != 0 ]; then "$@"; else as_account "$(stat -c %U "$place")" "$@"; fi
}

drop_folders() { # <directory>...: innermost first; one that still has something in it stays
  for path in "$@"; do
    [ ! -d "$path" ] || [ -L "$path" ] || as_owner "$path" rmdir -- "$path" 2>/dev/null || line kept "$path" "not empty"
  done
  return 0
}

drop_data() { # <mark> <directory>: only a directory that the guard marked as this node's
  [ -d "$2" ] || return 0
  if ! as_owner "$2" test -e "$2/.shardwright-node"; then
    as_owner "$2" rmdir -- "$2" 2>/dev/null && return 0
    refuse data-unmarked "$2 has no mark of this cluster, so it was left" "look at what it is; if it is yours: rm -r $2"
  fi
  # On NFS, a second line names the export.
  found=$(with_file "$2/.shardwright-node" head -n 1) || { ! can_list "$2" && found=$(as_owner "$2" head -n 1 "$2/.shardwright-node"); } ||
    return 1
  [ "$found" = "$1" ] || refuse data-of-another "$2 is marked '$found', wanted '$1', so it was left" "look at what it is"
  # Remove the mark last, so that the next run can continue an interrupted removal.
  if can_list "$2"; then
    in_folder "$2" clear_folder .shardwright-node && drop_files "$2/.shardwright-node" || return 1
  else
    as_owner "$2" find "$2" -xdev -mindepth 1 ! -name .shardwright-node ! -type d -exec rm -f -- {} + || return 1
    as_owner "$2" find "$2" -xdev -mindepth 1 -depth -type d -exec rmdir -- {} + || return 1
    as_owner "$2" rm -f -- "$2/.shardwright-node"
  fi
  as_owner "$2" rmdir -- "$2" 2>/dev/null || return 0
}

drop_logs() { # <log>...: with those that were rotated away
  for log in "$@"; do drop_files "$log" "$log".* || return 1; done
}

drop_bundle() { # <current> <prefix>: the link, and the version it names if no other cluster uses it
  target=$(readlink -f "$1")
  rm -f -- "$1"
  case $target in "$2"/?*) ;; *) return 0 ;; esac
  for other in "$2"/*/current; do
    [ "$(readlink -f "$other" 2>/dev/null)" != "$target" ] || return 0
  done
  # shellcheck disable=SC2010,SC2012
  ls -l /proc/[0-9]*/exe 2>/dev/null | grep -qF " $target/" && return 0
  rm -rf -- "$target"
}

drop_account_unless_used() { # <name> <its directory>...: backups are left there, or another cluster has files of that user
  for kept in "$@"; do
    case $kept in /*) [ "$(stat -c %U "$kept" 2>/dev/null)" != "$1" ] || return 0 ;; esac
  done
  for root in /etc /var/lib /opt; do
    [ -z "$(find "$root" -xdev -maxdepth 4 \( -user "$1" -o -group "$1" \) 2>/dev/null | head -n 1)" ] || return 0
  done
  entry=$(getent passwd "$1" 2>/dev/null || grep "^$1:" /etc/passwd)
  if command -v userdel >/dev/null; then userdel "$1"; else deluser "$1"; fi
  case $entry in *'made by shardwright with its group'*) ;; *) return 0 ;; esac
  if getent group "$1" >/dev/null 2>&1; then groupdel "$1" 2>/dev/null || delgroup "$1"; fi
  return 0
}

works_in() { # <pid> <directory>
  case $(readlink "/proc/$1/cwd" 2>/dev/null) in "$2" | "$2 (deleted)") ;; *) return 1 ;; esac
}

kill_instance() { # <manager> <service> <data directory> [pid [user]]: tells the manager first, so that it does not restart it
  case $1 in
    systemd)
      systemctl stop --no-block "$2" || return 1
      systemctl kill -s KILL "$2" 2>/dev/null
      timeout 60 systemctl stop "$2" || refuse mount-failed "$2 has not ended 60 s after SIGKILL" "journalctl -u $2"
      ;;
    openrc) timeout 60 rc-service -q "$2" stop & ;;
  esac
  end=$(($(seconds) + 60))
  while works_in "${4-none}" "$3"; do
    [ "$(seconds)" -lt $end ] || refuse mount-failed "pid $4 has not ended 60 s after SIGKILL" "reboot the host"
    kill_as "${5-}" KILL "$4" || break
    sleep 1
  done
  wait
}

detach() { # <mount point>: even if it is a shell's working directory
  said=$(timeout 60 umount -l "$1" 2>&1) ||
    refuse mount-failed "umount $1: ${said:-no answer within 60 s}" "try on the host: umount -fl $1"
}

require_own_disks() { # <data directory>...: the original of a clone may work in a shared or bound directory
  for directory in "$@"; do
    [ -d "$directory" ] || continue
    awk -v dir="$(readlink -f "$directory")" '
      { point = $5 == "/" ? "" : $5 }
      index(dir "/", point "/") == 1 && length(point) >= longest {
        longest = length(point); is_part = point != "" && $4 != "/"; sub(/.* - /, ""); type = $1
      }
      END { exit !(type == "btrfs" || (type ~ /^(ext[234]|xfs|zfs|f2fs|overlay|tmpfs)$/ && !is_part)) }' /proc/self/mountinfo && continue
    refuse data-dir-of-another "$directory is on a file system that other hosts may share, so it was not reset" \
      "give this host an empty directory of its own there, and delete the files <port>.* beside its configurations"
  done
}

shelve_copy() { # <the servers' user, or nothing> <data directory> <the mark of the original>: the mark goes last
  owner=$1
  shift
  # shellcheck disable=SC2016  # expanded by the inner shell
  set -- sh -c 'cd "$1" 2>/dev/null && [ "$(head -n 1 .shardwright-node 2>/dev/null)" = "$2" ] || exit 0
    shelf=cloned-$(date -u +%Y%m%dT%H%M%SZ)
    mkdir -p "$shelf" || exit 1
    for entry in * .[!.]*; do
      case $entry in cloned-* | lost+found | .shardwright-node) continue ;; esac
      [ ! -e "$entry" ] || mv -- "$entry" "$shelf/" || exit 1
    done
    sync -d . && mv .shardwright-node "$shelf/" && sync -d .' sh "$@"
  if [ -n "$owner" ]; then as_account "$owner" "$@"; else "$@"; fi
}
