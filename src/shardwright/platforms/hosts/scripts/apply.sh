# shellcheck shell=sh disable=SC2034,SC2154
# Functions that change a host. `change_script` puts other_users.sh, services.sh and selinux.sh before this text, and the calls after it.
# Runs in dash and busybox. If a function knows more than the command that failed, it prints to stderr:
# `[code] what it found; hint: what to do`.
# All scripts call `sync -d`: without an option, the sync of Rust coreutils ignores its files and waits for all disks.

set -u
work=$1
wait_note=$work/waits
umask 022

line() { printf '%s\t%s\t%s\n' "$1" "$2" "${3:+$(printf %s "$3" | tr '\n\t' '  ')}"; }

failed() { # <fail or warn> <words>
  denied=$(denials)
  [ -z "$denied" ] || line denied "$number" "$denied"
  line "$1" "$number" "$2"
}

succeeds() { # <number> <function> <argument>...: reports only a success; sets `number`, and `words` to the output
  number=$1
  shift
  watch_denials
  words=$("$@" 2>&1) || return 1
  line did "$number" "$words"
}

step() { # <number> <function> <argument>...: the first failure ends the batch
  succeeds "$@" && return 0
  failed fail "$(printf %s "$words" | tail -n 4)"
  exit 1
}

try() { succeeds "$@" || failed warn "$words"; } # like `step`, but a failure is a warning

own() { # <path> <owner> <group>
  [ -z "$2$3" ] || chown "$2${3:+:$3}" "$1"
}

put() { # <path> <owner> <group> <mode>, base64 on stdin: whole or not at all
  folder=${1%/*}
  [ -d "$folder" ] || make_folder "$folder" || return 1
  [ ! -d "$1" ] || refuse path-in-the-way "$1 is a directory, wanted a file" "move it away"
  if [ "$own_uid" = 0 ] && ! is_roots "$folder"; then
    in_folder "$folder" put_among_others "./${1##*/}" "$2" "$3" "$4" || return 1
    label "$1"
    return
  fi
  for fresh in "$folder"/.shardwright.*; do [ ! -e "$fresh" ] || rm -f "$fresh" 2>/dev/null; done
  fresh=$(mktemp "$folder/.shardwright.XXXXXX") || return 1
  if base64 -d >"$fresh" && own "$fresh" "$2" "$3" && chmod "$4" "$fresh" && sync -d "$fresh" && mv -f "$fresh" "$1"; then
    label "$1"
    sync -d "$folder"
  else
    rm -f "$fresh"
    return 1
  fi
}

put_again() { # like `put`, but the file keeps its text
  encoded=$(with_file "$1" base64) || return 1
  printf '%s\n' "$encoded" | put "$@"
}

put_users() { # like `put`, but stdin has only `user` lines, which replace those of the same users
  base64 -d >"$work/users" || return 1
  # shellcheck disable=SC2016  # for awk
  with_file "$1" awk 'NR == FNR { new[$2]; next } !($1 == "user" && $2 in new)' "$work/users" - >"$work/others" || return 1
  encoded=$(cat "$work/others" "$work/users" | base64) || return 1
  printf '%s\n' "$encoded" | put "$@"
}

# Another user may replace the new file by a link at any moment. So root changes only the file that it holds open.
put_among_others() { # <./name> <owner> <group> <mode>, base64 on stdin
  rm -f ./.shardwright.* 2>/dev/null
  fresh=$(mktemp -u ./.shardwright.XXXXXX) || return 1
  umask 077
  set -C # the shell creates the file, or fails
  {
    base64 -d >&3 && own /proc/self/fd/3 "$2" "$3" && chmod "$4" /proc/self/fd/3 && sync -d /proc/self/fd/3
  } 3>"$fresh" && mv -fT "$fresh" "$1" && sync -d . && return 0
  rm -f "$fresh"
  return 1
}

folder() { # <path> <owner> <group> <mode>
  if [ -n "$2" ] && [ "$2" != root ] && nfs=$(nfs_of "$1"); then
    exported_folder "$@"
    return
  fi
  [ -d "$1" ] || [ ! -e "$1" ] || refuse path-in-the-way "$1 exists, but is not a directory" "move it away"
  owned_folder "$@" && label "$1"
}

owned_folder() ( # <path> <owner> <group> <mode>
  place=$1
  make_folder "$1" || exit 1
  if [ "$own_uid" = 0 ]; then enter_folder "$1" && place=. || exit 1; fi
  own "$place" "$2" "$3" && chmod "$4" "$place"
)

nfs_of() { # <path>: what is mounted there and where, as SERVER:/PATH POINT; fails if it is not NFS
  place=$1
  while [ ! -d "$place" ]; do place=$(dirname "$place"); done
  [ "$(stat -f -c %T "$place")" = nfs ] && df -P "$place" | awk 'END { print $1, $NF }'
}

# On an export with root_squash, root may do less than the owner. So try as the owner first. The servers don't need the group.
exported_folder() { # <path> <owner> <group> <mode>
  # shellcheck disable=SC2016  # expanded by the inner shell
  as_account "$2" sh -c 'mkdir -p "$1" && { chgrp "$2" "$1" || true; } && chmod "$3" "$1"' sh "$1" "$3" "$4" 2>/dev/null && return
  said=$(owned_folder "$@" 2>&1) && return
  case $said in '['*) printf '%s\n' "$said" >&2 && return 1 ;; esac
  ids=$(id -u "$2"):$(id -g "$2") device=${nfs% *} point=${nfs##* }
  exported=/${device#*:/}
  commands="chown $ids $exported && chmod 0755 $exported"
  # After a reinstall, the files have the user's former ID. The rest of the export may be another cluster's.
  if [ -e "$1" ] || [ ! -x "$point" ]; then
    commands="$commands && chown -R $ids ${exported%/}${1#"$point"}; wait two minutes, because NFS caches owners"
  fi
  refuse nfs-owner "$2 ($ids) may not write to $device, which has $1, and root may not give it away there: $said" \
    "on the NFS server ${device%%:/*}, as root: $commands; then deploy again. With user_id in cluster.yml, the ID outlasts a reinstall"
}

account() { # <name> <ID, or empty>: its comment says who made it, so that a removal takes no account that was there before
  made='made by shardwright' group_id=$2
  # Only the user's ID decides who may read the data, so another group may keep that number.
  if { getent group "$2" || grep "^[^:]*:[^:]*:$2:" /etc/group; } >/dev/null 2>&1; then group_id=; fi
  if command -v useradd >/dev/null; then
    getent group "$1" >/dev/null || { groupadd -r ${group_id:+-g "$group_id"} "$1" && made="$made with its group"; } || return 1
    getent passwd "$1" >/dev/null || useradd -r ${2:+-u "$2"} -M -c "$made" -g "$1" -d /nonexistent -s /usr/sbin/nologin "$1"
  else
    grep -q "^$1:" /etc/group || { addgroup -S ${group_id:+-g "$group_id"} "$1" && made="$made with its group"; } || return 1
    grep -q "^$1:" /etc/passwd || adduser -S ${2:+-u "$2"} -D -H -g "$made" -G "$1" -s /sbin/nologin "$1"
  fi
}

mask() { # <unit>, and `reload` with the last one: before its package is there, so that it never listens
  [ ! -L "/etc/systemd/system/$1" ] || rm -f "/etc/systemd/system/$1" || return 1
  [ ! -e "/etc/systemd/system/$1" ] ||
    refuse unit-of-another "/etc/systemd/system/$1 is a unit of this host's own" "move it away"
  ln -s /dev/null "/etc/systemd/system/$1" || return 1
  [ -z "${2-}" ] || systemctl daemon-reload
}

release_policy() { rm -f /usr/sbin/policy-rc.d; }

kernel() { # <path> <value> <name>
  { printf '%s\n' "$2" >"$1"; } 2>/dev/null ||
    refuse kernel-setting-refused "$3 can't be set to $2 from here" "on the machine itself, as root: echo $2 > $1"
}

line_in() { # <fstab or the kernel's list> <target>: source, type and options, with tabs between them
  awk -v t="$2" '$1 !~ /^#/ && $2 == t { line = $1 "\t" $3 "\t" $4 } END { print line }' "$1" 2>/dev/null
}

# The kernel rewrites options, so they can't be compared with those in fstab. `one_mount` of gather.sh reads this note
# instead. It counts until the kernel's line changes, or the host boots.
note_mount() { # <target>: the kernel's line, and the line of fstab with which it was mounted
  mkdir -p "${mount_note%/*}" && printf '%s\n' "$(line_in /proc/self/mounts "$1")" "$(line_in /etc/fstab "$1")" >"$mount_note"
}

attach() { # <source> <target> <type> <options> <hint if its NFS server refuses>: never mounts the same file system again
  make_folder "$2" && resolve_path "$2" || return 1
  mount_note=/run/shardwright-mounts/$(printf %s "$2" | tr / %)
  mounted=$(line_in /proc/self/mounts "$2")
  [ -z "$mounted" ] || [ "$(head -n 1 "$mount_note" 2>/dev/null)" = "$mounted" ] || note_mount "$2" || return 1
  fresh=$(mktemp /etc/.shardwright.XXXXXX) || return 1
  {
    awk -v t="$2" '/^#/ || $2 != t' /etc/fstab 2>/dev/null
    printf '%s %s %s %s 0 0\n' "$1" "$2" "$3" "$4"
  } >"$fresh" && chmod 644 "$fresh" && sync -d "$fresh" && mv -f "$fresh" /etc/fstab && sync -d /etc || return 1
  label /etc/fstab
  if [ -d /run/systemd/system ]; then systemctl daemon-reload; fi # it makes a mount unit of each line
  device=${mounted%%[[:space:]]*}
  case $3-$device in
    *-) ;;
    nfs*-"${1%/}" | nfs*-"$1") return 0 ;;
    nfs*)
      said=$(timeout 60 umount "$2" 2>&1) || refuse mount-failed "umount $device from $2: ${said:-no answer within 60 s}" \
        "end what uses it there, then deploy again; if its file server is gone: umount -fl $2" ;;
    *) return 0 ;;
  esac
  if said=$(timeout 60 mount "$2" 2>&1); then
    note_mount "$2"
    return
  fi
  case $3-$said in
    nfs*"not permitted"* | nfs*"access denied"* | nfs*"by server: No such file"*) why=$5 ;; # a denied export may look missing
    nfs*"bad option"* | nfs*"wrong fs type"* | nfs*"unknown filesystem"*) why="check its options, and that the host has the NFS client (nfs-common or nfs-utils) and a kernel with NFS" ;;
    *) why="try on the host: mount $2" ;;
  esac
  refuse mount-failed "$2 is not mounted: ${said:-no answer within 60 s}" "$why"
}

guarded() { # <guard> <verb> <argument>...: what it refuses has its code
  words=$(run_script "$@" 2>&1) && return 0
  printf '%s\n' "${words##*shardwright-guard: }" >&2
  return 1
}

reload() { systemctl daemon-reload; }

# A reload takes long, so it is left out where systemd needs none. But a unit that systemd has read as disabled would stay so in
# its eyes, and newer versions (Debian 13) call all units outdated after each new link.
enable_systemd() { # <unit>...
  systemctl -q --no-reload enable "$@" || return 1
  ! systemctl show -p UnitFileState,NeedDaemonReload -- "$@" | grep -q -e =disabled -e =yes || systemctl daemon-reload
}

remember() { # <configuration>: what a running server may have been told live, for when the next file no longer says so
  [ -f "$1" ] || return 0
  # shellcheck disable=SC2016  # for awk
  { with_file "${1%.conf}.named" cat; with_file "$1" awk '/^[a-z]/ { print $1 }
    /^user / && $2 !~ /^default$|^shardwright:member:/ { print "user:" $2 }
    /^# pending: / { for (i = 3; i <= NF; i++) print $i }'; } | sort -u | base64 | put "${1%.conf}.named" '' '' 644
}
