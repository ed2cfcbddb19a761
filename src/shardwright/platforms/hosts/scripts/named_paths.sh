# shellcheck shell=sh disable=SC2154 # other_users.sh stands before it
# Lets the servers write the log files and sockets that `settings` names. Runs in dash and busybox.
#
# These directories are not ours, so what exists keeps its owner and mode. A missing directory is made for the servers' user.
# Where the engine's package has given one to its own account, that user gets an entry in the access control list.
# The public functions take: <the servers' user, or nothing> <logfile or unixsocket> <path>.

as_writer() { # <command>...: before the first deploy has made the user, it has the rights of nobody
  if [ "$own_uid" != 0 ] || [ -z "$writer" ]; then
    "$@"
  elif id "$writer" >/dev/null 2>&1; then
    as_ids "$(id -u "$writer")" "$(id -g "$writer")" "$(id -G "$writer" | tr ' ' ,)" "$@"
  else
    as_ids 65534 65534 '' "$@"
  fi
}

# shellcheck disable=SC2016  # expanded by the inner shell
writer_can() { as_writer sh -c 'test "$1" "$2"' sh "$@"; } # <-w or -x> <path>

can_share() { # <path>: it belongs to the account of an engine's package, and the host can add our user
  [ "$own_uid" = 0 ] || return 1
  case $(stat -L -c %U "$1") in redis | valkey) ;; *) return 1 ;; esac
  command -v setfacl >/dev/null || command -v systemd-tmpfiles >/dev/null
}

share() { # <the file or directory that root holds open, which is `resolved`> <rights>
  can_share "$1" || return 1
  if command -v setfacl >/dev/null; then
    setfacl -m "u:$writer:$2" "$1"
  else
    # It follows no link of another user either.
    case $resolved in *[!A-Za-z0-9._/@+~-]*) return 1 ;; esac
    printf 'a+ %s - - - - u:%s:%s,m::r%s\n' "$resolved" "$writer" "$2" "${2#?}" | systemd-tmpfiles --create -
  fi
}

not_writable() { # <path>
  printf '[not-permitted] %s needs %s (%s), which is closed to %s; hint: %s\n' "$setting $named" "$1" \
    "$(stat -L -c 'owner %U:%G, mode %a' "$1")" "${writer:-the user who deploys}" \
    "give that user access, or name a file in a new directory, which a deploy then creates"
}

path_need() { # prints `nothing`, the next thing that `provide_path` must do, or a refusal
  writer=$1 setting=$2 named=$3 home=${3%/*}
  if [ "$own_uid" = 0 ]; then resolve_path "$home" 2>&1 || return 0; fi
  nearest=$home
  while [ ! -e "${nearest:-/}" ]; do nearest=${nearest%/*}; done
  case $setting in logfile) kind=-f ;; *) kind=-S ;; esac
  if [ ! -d "$nearest/" ]; then
    echo "[path-in-the-way] $nearest exists, but is not a directory; hint: move it away, or change $setting"
  elif [ -L "$named" ] || { [ -e "$named" ] && ! test "$kind" "$named"; }; then
    echo "[path-in-the-way] $setting $named is a $(stat -c %F "$named"); hint: move it away, or change $setting"
  elif ! writer_can -x "$nearest/"; then
    if can_share "$nearest/"; then echo entry "$nearest"; else not_writable "$nearest/"; fi
  elif [ "$nearest" != "$home" ]; then
    if [ -w "$nearest/" ]; then echo directory; else not_writable "$nearest/"; fi
  elif [ "$setting" = logfile ]; then
    log_need
  elif writer_can -w "$home"; then
    echo nothing
  elif can_share "$home"; then
    echo shared-directory
  else
    not_writable "$home"
  fi
}

log_need() {
  if [ -e "$named" ]; then
    if writer_can -w "$named"; then echo nothing; elif can_share "$named"; then echo shared-file; else not_writable "$named"; fi
  elif writer_can -w "$home" || can_share "$home" || [ "$own_uid $(stat -L -c %u "$home")" = '0 0' ]; then
    echo file
  else
    not_writable "$home"
  fi
}

new_directory() { # <./name>: under another name first, so that an interrupted run leaves none that looks like root's own
  [ -n "$writer" ] || { mkdir -p "$1"; return; }
  fresh=$(mktemp -u ./.shardwright.XXXXXX) && mkdir "$fresh" || return 1
  in_folder "$fresh" chown "$writer:$writer" . && [ ! -e "$1" ] && mv -T "$fresh" "$1" && label_directory "$1" && return 0
  rmdir "$fresh"
  [ -d "$1" ] # another server has made it meanwhile
}

# SELinux lets clients reach a socket in /run/redis by the label of that directory, and a new one has that of /run.
label_directory() { [ ! -e /sys/fs/selinux/enforce ] || restorecon "$1" >/dev/null 2>&1 || :; }

new_log() { # <./name>: the directory's group can read it. The server would create it for itself alone.
  owner=$writer:$(stat -c %g .)
  if can_share .; then owner=$(stat -c %u:%g .); fi # logrotate works as the directory's owner
  fresh=$(mktemp -u ./.shardwright.XXXXXX) || return 1
  umask 027
  set -C # the shell creates the file, or fails
  { [ -z "$writer" ] || { [ -f /proc/self/fd/3 ] && chown "$owner" /proc/self/fd/3; }; } 3>"$fresh" && mv -T "$fresh" "$1"
}

provide_path() {
  writer=$1 setting=$2 named=$3 home=${3%/*}
  umask 022
  for _ in 1 2 3 4 5; do
    need=$(path_need "$@")
    case $need in
      nothing) return 0 ;;
      entry*) in_folder "${need#entry }" share . --x ;;
      directory) make_folder "${home%/*}" && in_folder "${home%/*}/" new_directory "./${home##*/}" ;;
      shared-directory) in_folder "$home" share . rwx ;;
      file) in_folder "$home" new_log "./${named##*/}" ;;
      shared-file) with_file "$named" share /proc/self/fd/0 rw- ;;
      *) printf '%s\n' "$need" >&2 && return 1 ;;
    esac || return 1
  done
  not_writable "$home" >&2
  return 1
}

rotation_rule() { # <log> <our own file>: prints another file of logrotate that covers the log. It rejects a second rule.
  for rules in /etc/logrotate.conf /etc/logrotate.d/*; do
    case $rules in "$2" | *~ | *.bak | *.disabled | *.dpkg-* | *.rpm* | *.ucf-* | *.swp) continue ;; esac
    [ -f "$rules" ] || continue
    # Patterns stand outside of braces.
    awk '!inside && /^[ \t]*["\047]?\// { line = $0; sub(/[{].*/, "", line); gsub(/["\047]/, "", line)
        for (n = split(line, words); n; n--) print words[n] }
      /^[^#]*[{]/ { inside = 1 } /^[ \t]*[}]/ { inside = 0 }' "$rules" | while read -r pattern; do
      # A star of the shell would also match slashes.
      # shellcheck disable=SC2254
      case $1 in $pattern) [ "$(printf %s "$1" | tr -cd /)" != "$(printf %s "$pattern" | tr -cd /)" ] || echo "$rules" ;; esac
    done
  done | head -n 1
}

next_log() { # <file of logrotate>: who creates the log after a rotation
  awk '$1 == "create" { creates = 1 } $1 == "nocreate" { creates = 0 } $1 ~ /^copy(truncate)?$/ { stays = 1 }
    END { print ((creates || stays) ? "logrotate" : "server") }' /etc/logrotate.conf "$1" 2>/dev/null
}

describe_path() { # ... <our file for logrotate>: lines for the inspection of a host
  rule=$([ "$2" != logfile ] || rotation_rule "$3" "$4")
  printf 'named-path\t%s\t%s\t%s\t%s\n' "$3" "$(path_need "$1" "$2" "$3" | tr '\t\n' '  ')" \
    "$rule" "$(stat -L -c '%a	%U	%G	%g' "${3%/*}" 2>/dev/null)"
  [ -f "$3" ] && [ ! -L "$3" ] || return 0
  printf 'named-log\t%s\t%s\t%s\n' "$3" "$([ -z "$rule" ] || next_log "$rule")" "$(stat -c '%a	%U	%G' "$3")"
}
