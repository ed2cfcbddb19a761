# shellcheck shell=sh
# How root handles the paths and programs that another user controls. Runs in dash and busybox.
#
# Root follows a symbolic link only if no other user can have made it, or if it leads to something of its own owner. A link may
# appear between that check and the use of the path. So root opens the path first, asks the kernel what it has opened, and then
# uses only the open file or directory. Without root, paths are used as they are.

own_uid=$(id -u)

resolve_path() { # <path>: sets `resolved`, the path without links, and `visited`, a line for each entry on the way
  resolved='' visited=/ links_left=40
  case $1 in /*) walk_path "$1" ;; *) walk_path "$(readlink /proc/self/cwd)/$1" ;; esac || return 1
  resolved=${resolved:-/}
}

walk_path() { # <path>, which starts at `resolved` if it is relative
  case $1 in /*) resolved= ;; esac
  set -- "$1/"
  while [ -n "$1" ]; do
    set -- "${1#*/}" "${1%%/*}"
    case $2 in
      '' | .) continue ;;
      ..) resolved=${resolved%/*} && continue ;;
    esac
    if [ -L "$resolved/$2" ]; then
      walk_link "$resolved/$2" || return 1
    else
      resolved=$resolved/$2
      visit "$resolved"
    fi
  done
}

visit() {
  visited="$visited
$1"
}

walk_link() { # <link in `resolved`>
  [ $((links_left -= 1)) -ge 0 ] || { echo "$1: too many levels of symbolic links" >&2; return 1; }
  set -- "$1" "$(stat -c '%u %i %z' "$1")" "$(readlink "$1")"
  [ "$2" = "$(stat -c '%u %i %z' "$1")" ] || return 1 # it was replaced meanwhile
  set -- "$1" "${2%% *}" "$3"
  # In a directory that only root can change, root has made the link, whoever owns it now.
  if [ "$2" != 0 ] && visited_is_roots; then
    case $(stat -c %A "$resolved/") in ?????-??-?) set -- "$1" 0 "$3" ;; esac
  fi
  visit "$1"
  walk_path "$3" || return 1
  [ "$2" = 0 ] || [ "$2" = "$(stat -c %u "${resolved:-/}" 2>/dev/null)" ] || {
    printf '[path-in-the-way] %s is a link of user %s to %s, which is not theirs; hint: if it is right: chown -h root %s\n' \
      "$1" "$2" "${resolved:-/}" "$1" >&2
    return 1
  }
}

visited_is_roots() ( # no other user can replace an entry of `visited`, or change it unless it is like /tmp
  set -f
  IFS='
'
  # shellcheck disable=SC2086
  entries=$(stat -c '%u %A' $visited 2>/dev/null) || exit 1
  for entry in $entries; do
    case $entry in
      '0 l'* | '0 d'*[tT] | '0 '?????-??-?) ;;
      *) exit 1 ;;
    esac
  done
)

is_roots() { resolve_path "$1" 2>/dev/null && visited_is_roots; } # <path>: only root decides what is there

is_opened() { # <cwd or fd/0>: it is `resolved`. A server may have replaced its file since it was opened.
  case $(readlink "/proc/self/$1") in "$resolved" | "$resolved (deleted)") ;; *) return 1 ;; esac
}

is_no_foreign_hard_link() { # of stdin. Most kernels let users link only to files that they can write.
  read -r protected 2>/dev/null </proc/sys/fs/protected_hardlinks && [ "$protected" = 1 ] && return 0
  links_and_owner=$(stat -L -c '%h %u' /proc/self/fd/0)
  case $links_and_owner in [01]' '*) return 0 ;; esac
  visited_is_roots && return 0
  case $links_and_owner in *" $(stat -c %u "${resolved%/*}/")") ;; *) return 1 ;; esac
}

with_file() ( # <regular file> <command>...: runs the command with the file as its stdin
  [ -f "$1" ] || exit 1
  if [ "$own_uid" = 0 ]; then
    resolve_path "$1" && exec <"$resolved" && is_opened fd/0 && is_no_foreign_hard_link || exit 1
  else
    exec <"$1"
  fi
  shift
  "$@"
)

# An NFS server may deny access to root but allow the owner (root_squash). For root, `test -r` of busybox does not even ask it.
can_list() { [ -d "$1" ] && true 2>/dev/null <"$1"; } # <directory>

enter_folder() { # <directory>: afterwards, use only the names of its entries, and no path
  [ "$own_uid" = 0 ] || { cd -P "$1" || return 1; return 0; }
  resolve_path "$1" && cd -P "$resolved" || return 1
  is_opened cwd || { echo "$1 was replaced while it was opened" >&2; return 1; }
}

in_folder() ( # <directory> <command>...: runs the command there
  enter_folder "$1" || exit 1
  shift
  "$@"
)

make_folder() { # <absolute path>, with its parents
  if [ "$own_uid" != 0 ]; then
    mkdir -p "$1"
  elif [ ! -d "$1/" ]; then
    make_folder "${1%/*}" && in_folder "${1%/*}/" mkdir -p "./${1##*/}"
  fi
}

# `rm -r` of busybox and `find -exec rm` use whole paths, in which a directory may have become a link.
clear_folder() { # [name of a file that stays]: empties the current directory, but no other file system
  find . -mindepth 1 -maxdepth 1 ! -type d ! -name "${1-}" -exec rm -f -- {} + || return 1
  for entry in ./* ./.[!.]* ./..?*; do
    if [ -L "$entry" ] || [ ! -d "$entry" ]; then continue; fi
    if [ "$(stat -c %d "$entry")" = "$(stat -c %d .)" ]; then in_folder "$entry" clear_folder || return 1; fi
    rmdir -- "$entry" || return 1
  done
}

# These two give the command nothing of root: no groups, no environment, no terminal.
as_account() { # <name> <command>...
  account=$1
  shift
  # PAM may deny su to an account that never logs in.
  if account_gid=$(id -g "$account" 2>/dev/null) && setpriv --reuid "$account" --regid "$account_gid" --init-groups true 2>/dev/null; then
    env -i PATH="$PATH" LC_ALL=C setpriv --reuid "$account" --regid "$account_gid" --init-groups setsid "$@"
    return
  fi
  # shellcheck disable=SC2016  # expanded by the inner shell
  env -i PATH="$PATH" LC_ALL=C setsid su -s /bin/sh -c 'exec "$@"' -- "$account" sh "$@"
}

as_ids() { # <uid> <gid> <other groups, with commas> <command>...: runs nothing if root can't become that user
  switch="setpriv --no-new-privs --reuid $1 --regid $2 --clear-groups"
  [ -z "$3" ] || switch="${switch% *} --groups $3"
  if $switch true 2>/dev/null; then
    shift 3
    # shellcheck disable=SC2086  # several words
    env -i PATH="$PATH" LC_ALL=C $switch setsid "$@"
    return
  fi
  # The setpriv of busybox can't change the user, and su needs an account.
  account=$({ getent passwd "$1" || cat /etc/passwd; } 2>/dev/null |
    awk -F : -v uid="$1" -v gid="$2" '$3 == uid && $4 == gid { print $1; exit }')
  shift 3
  [ -n "$account" ] && as_account "$account" "$@"
}

kill_as() { # <user, or nothing> <signal> <pid>: whoever writes a pidfile can name any process in it
  # shellcheck disable=SC2016  # expanded by the inner shell
  if [ "$1" ] && [ "$own_uid" = 0 ]; then as_account "$1" sh -c 'kill -s "$1" "$2"' sh "$2" "$3"; else kill -s "$2" "$3"; fi
}

# Our scripts lie below `paths.prefix`. If another user can change that directory, they may have put their own there.
read_script() { # <path>: sets `script_text`, and `author` to "uid gid" if root has to run it as another user
  script_text=$(with_file "$1" sh -c 'stat -L -c "%u %g %A" /proc/self/fd/0 && cat') || {
    echo "$1 is not there, or can't be read" >&2
    return 1
  }
  read -r script_uid script_gid script_mode <<END
$script_text
END
  script_text=${script_text#*"$script_mode"} author=
  [ "$own_uid" = 0 ] || return 0
  case "$script_uid $script_mode" in
    '0 '?????-??-?) ;;
    '0 '*)
      printf '[path-not-protected] other users can write %s, so root does not run it; hint: deploy again: that writes the file\n' "$1" >&2
      return 1
      ;;
    *) author="$script_uid $script_gid" ;;
  esac
}

as_author() { # <command>...: after `read_script`
  if [ "$author" ]; then as_ids "${author% *}" "${author#* }" '' "$@"; else "$@"; fi
}

run_script() { # <path> <argument>...
  if [ "$own_uid" != 0 ] || is_roots "$1"; then
    "$@"
    return
  fi
  read_script "$1" || return 1
  # An argument holds at most 128 KiB, and the guard is longer.
  # shellcheck disable=SC2016  # expanded by the inner shell
  printf '%s\n' "$script_text" | as_author sh -c 'text=$(cat) && eval "$text"' "$@"
}
