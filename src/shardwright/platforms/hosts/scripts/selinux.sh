# shellcheck shell=sh disable=SC2034,SC2154 # gather.sh sets `first`, and reads the answers
# SELinux: the labels of our files, and its denials. Runs in dash and busybox. On other hosts, no function starts a process.
# Files get the labels that the host's policy names for their paths. Nothing here changes the policy or the mode.

has_selinux() { [ -e /sys/fs/selinux/enforce ] && [ -e /etc/selinux/config ]; }

# A file keeps the label of the name under which it was created. If this fails, the next inspection finds the wrong label.
label() { # [-R] <path>...
  ! has_selinux || restorecon "$@" >/dev/null 2>&1
  return 0
}

labeled() { # <directory> <command that fills it>...
  tree=$1
  shift
  "$@" && label -R "$tree"
}

relabel() { # <path>...
  said=$(restorecon "$@" 2>&1) ||
    refuse selinux-label "restorecon failed: $(printf %s "$said" | tail -n 2)" "try on the host: restorecon -v $*"
}

part_selinux() { # of gather.sh
  has_selinux || return 0
  if read_first /sys/fs/selinux/enforce && [ "$first" = 0 ]; then say selinux permissive; else say selinux enforcing; fi
  [ "$(id -u)" = 0 ] || return 0
  command -v restorecon >/dev/null || { say no-restorecon; return; }
  {
    # shellcheck disable=SC2086  # paths have no blanks
    restorecon -i -n -v $SW_LABELED
    [ -z "$SW_BUNDLE_CURRENT" ] || restorecon -i -n -v -R "$SW_BUNDLE_CURRENT/."
  } 2>/dev/null | awk '/^Would relabel / { print "label\t" $3 "\t" $5 "\t" $7 }'
}

is_enforcing() { has_selinux && read_first /sys/fs/selinux/enforce && [ "$first" = 1 ]; }

ask_policy() { # <access or create> <context> <context> <class>: sets `answer`; fails if the policy lacks one of them
  answer=
  read_first "/sys/fs/selinux/class/$4/index" || return 1
  # The kernel answers on the descriptor that has asked.
  answer=$({ printf '%s %s %s' "$2" "$3" "$first" >&3 && tr -d '\0' <&3; } 2>/dev/null 3<>"/sys/fs/selinux/$1")
  [ -n "$answer" ]
}

verdict() { # <context of a process> <context> <class> <permission>: sets `verdict` to allowed, denied or unknown
  verdict=unknown
  ask_policy access "$1" "$2" "$3" && read_first "/sys/fs/selinux/class/$3/perms/$4" || return 0
  # The first number has a bit for each permission, and the last one says whether the domain is permissive.
  if [ $(((0x${answer%% *} >> (first - 1) | 0x${answer##* }) & 1)) = 1 ]; then verdict=allowed; else verdict=denied; fi
}

context_of() { tr -d '\0\n' 2>/dev/null <"/proc/$1/attr/current"; } # <pid>

type_of() { # <context>: sets `type`
  type=${1#*:*:}
  type=${type%%:*}
}

watch_denials() { ! has_selinux || watched_since=$(date +%s); }

denials() { # the last two that SELinux has enforced since `watch_denials`. auditd has them if it runs, else the journal.
  [ "${watched_since-}" ] || return 0
  {
    tail -n 5000 /var/log/audit/audit.log |
      awk -v since="$watched_since" 'match($0, /audit\([0-9]+/) && substr($0, RSTART + 6, RLENGTH - 6) + 0 >= since + 0'
    timeout 10 journalctl -q -o cat --no-pager --since "@$watched_since" _TRANSPORT=audit _TRANSPORT=kernel
  } 2>/dev/null | awk '
    match($0, /avc: +denied/) && !/permissive=1/ {
      denial = substr($0, RSTART); sub(/ permissive=0.*/, "", denial); gsub(/ (pid|ino)=[0-9]+/, "", denial); gsub(/ +/, " ", denial)
      if (!seen[denial]++) print denial
    }' | tail -n 2
}
