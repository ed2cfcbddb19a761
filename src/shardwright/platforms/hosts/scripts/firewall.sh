# shellcheck shell=sh disable=SC2154
# Functions that change the firewall of a host. `change_script` puts this text after apply.sh, and sets $proof_file.
# Whatever changes a rule first deletes that file, so that a deploy proves the rules again, even if this one is interrupted.

PATH=$PATH:/usr/sbin:/sbin

firewall() { # <command>...
  rm -f -- "$proof_file"
  said=$("$@" 2>&1 </dev/null) ||
    refuse firewall-failed "$1: $(printf '%s\n' "$said" | head -n 3 | tr '\n' ' ')" "fix what it says, then run again"
}

# Like `try`, for the default rules. After one failure, the others are left out: one warning says it all.
try_filter() { # <number> <function> <argument>...
  [ -z "${no_filter-}" ] || return 0
  case $2 in packages_*) ;; *) command -v nft >/dev/null || return 0 ;; esac # its installation has failed, and warned
  succeeds "$@" && return 0
  no_filter=yes
  words=$(printf %s "$words" | tail -n 4 | sed 's/^\[[a-z-]*\] //; s/; hint: .*//')
  failed warn "[bus-not-filtered] the filter of its cluster bus could not be set up: $words; hint: fix that, and deploy again"
}

load_table() { # <file> <its text as base64>: the file is replaced only if the kernel would take it
  printf %s "$2" | base64 -d >"$work/table.nft" || return 1
  firewall nft -c -f "$work/table.nft"
  printf %s "$2" | put "$1" root root 0644 || return 1
  firewall nft -f "$1"
}

enable_table() { systemctl -q --no-reload enable "$1" && systemctl daemon-reload; } # <unit>

drop_table() { # <table> <unit> <unit's file> <drop-in> <other file>...
  if nft list table inet "$1" >/dev/null 2>&1; then firewall nft delete table inet "$1"; fi
  systemctl -q --no-reload disable "$2" 2>/dev/null
  systemctl reset-failed "$2" 2>/dev/null
  shift 2
  rm -f -- "$@" || return 1
  rmdir -- "${2%/*}" 2>/dev/null
  systemctl daemon-reload
}

firewalld_rules() { # add|remove runtime|permanent|offline <zone> <rich rule>...
  verb=$1 configuration=$2 zone=$3
  shift 3
  for rule in "$@"; do
    shift
    set -- "$@" "--$verb-rich-rule=$rule"
  done
  case $configuration in
    runtime) firewall firewall-cmd --zone="$zone" "$@" ;;
    permanent) firewall firewall-cmd --permanent --zone="$zone" "$@" ;;
    offline) firewall firewall-offline-cmd --zone="$zone" "$@" ;;
  esac
}

ufw_rules() { # add|remove <comment> <source> <ports>...: ufw deletes only a rule that has this comment
  verb=$1 comment=$2
  shift 2
  while [ $# -gt 0 ]; do
    case $verb in
      add) firewall ufw allow proto tcp from "$1" to any port "$2" comment "$comment" ;;
      remove) firewall ufw delete allow proto tcp from "$1" to any port "$2" comment "$comment" ;;
    esac
    shift 2
  done
}
