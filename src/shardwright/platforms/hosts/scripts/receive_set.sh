# shellcheck shell=sh
# Receives a backup set as a tar archive on stdin. The set stays in a private directory until all checksums are right. Then
# it is moved into a directory for backups, or a program copies it elsewhere. Runs in dash and busybox. Prints "copied" last.
#
# SW_CLUSTER, SW_NAME: the names of the cluster and the set. SW_SUMS: for sha256sum -c. SW_KIB: the set's size.
# SW_DIRECTORY: the directory for backups. SW_MOUNT: its mount point, or empty. SW_KEEP: how many sets stay, or empty.
# SW_SPARED: names of older sets that stay, too, with / between them.
# SW_OWNERS: the digests by which manifests name this deployment, with | between them. All other sets stay.
# SW_PROGRAM: restic or rclone. SW_COMMANDS: its command lines, for the directory with the set. SELF: other_users.sh and this script.
# SW_UNLOCK: the arguments with which restic removes stale locks, or empty. SW_LOCK_SECONDS: how long to wait for other locks.

fail() {
  echo "$1"
  exit 1
}

receive() { # DIRECTORY KIB [NAME]: the free space that it needs, and what messages call it
  command -v tar >/dev/null || fail "tar is not installed; install it with dnf or apt-get"
  find "$1" -maxdepth 1 -name '.shardwright-copy.*' -user "$(id -u)" -mtime +0 -exec rm -rf {} + # left by a crash
  free=$(df -Pk "$1" | awk 'NR == 2 { print $4 }')
  [ "$free" -ge "$2" ] || fail "${3:-$1} has $free KiB free, wanted $2 KiB; delete old backups or other files there"
  work=$(mktemp -d "$1/.shardwright-copy.XXXXXX")
  trap 'rm -rf "$work"' EXIT
  trap 'exit 1' HUP INT TERM PIPE
  set=$work/$SW_NAME
  mkdir "$set"
  tar -xmof - -C "$set"
  printf '%s\n' "$SW_SUMS" | (cd "$set" && sha256sum -c >/dev/null)
}

is_whole() { # SET: it has a manifest, and each snapshot that this names
  [ -s "$1/manifest.json" ] || return 1
  sed -n 's/^ *"file": "\(.*\)",$/\1/p' "$1/manifest.json" | while read -r file; do [ -s "$1/$file" ] || exit 1; done
}

delete_set() { # SET: only the files of a backup, the manifest first. Other files stay, and with them the folder.
  (enter_folder "$1" && rm -f manifest.json && rm -f manifest.json.sig ./*.rdb ./*.rdb.age users.acl users.acl.age cluster.yml cluster.yml.age) &&
    { rmdir "$1" 2>/dev/null || true; }
}

is_refused() { # SET: an engine could not read one of its snapshots
  grep -qs '"checked": "refused"' "$1/manifest.json"
}

delete_old_sets() { # those that are older than the SW_KEEP newest whole ones. A refused set replaces only others of its kind.
  left=$((SW_KEEP - 1)) checked_left=$((SW_KEEP - 1))
  printf '%s\n' "$SW_CLUSTER"-????????T??????Z-???? | sort -r | while read -r old; do
    if [ "$old" = "$SW_NAME" ] || [ -L "$old" ] || [ ! -d "$old" ]; then continue; fi
    if [ ! -f "$old/manifest.json" ] || ! grep -Eqs "\"digest\": \"($SW_OWNERS)\"" "$old/manifest.json"; then continue; fi
    if is_refused "$old"; then room=$left; elif is_refused "$SW_NAME"; then room=1; else room=$checked_left; fi
    if [ "$room" -le 0 ]; then
      case /$SW_SPARED/ in */"$old"/*) continue ;; esac
      delete_set "$old" || fail "the copy is in place, but the older $old can't be deleted"
    elif is_whole "$old"; then
      left=$((left - 1))
      is_refused "$old" || checked_left=$((checked_left - 1))
    fi
  done
}

into_directory() { # as its owner: on NFS, root may be nobody
  [ -z "$SW_MOUNT" ] || mountpoint -q "$SW_MOUNT" || fail "$SW_MOUNT is not mounted, or its mount is stale"
  owner=$(stat -Lc %U "$SW_DIRECTORY")
  if [ "$(id -u)" = 0 ] && [ "$owner" != root ]; then # without root's other variables
    as_account "$owner" env SW_CLUSTER="$SW_CLUSTER" SW_NAME="$SW_NAME" SW_SUMS="$SW_SUMS" SW_KIB="$SW_KIB" \
      SW_DIRECTORY="$SW_DIRECTORY" SW_KEEP="$SW_KEEP" SW_SPARED="$SW_SPARED" SW_OWNERS="$SW_OWNERS" sh -c "$SELF"
    exit
  fi
  enter_folder "$SW_DIRECTORY" || exit 1
  receive . $((SW_KIB + SW_KIB / 10)) "$SW_DIRECTORY"
  sync -d "$set"/* "$set"
  mv -T "$set" "$SW_NAME"
  sync -d .
  [ -z "$SW_KEEP" ] || delete_old_sets
}

through_program() {
  variables=/etc/default/shardwright-backup-$SW_CLUSTER
  if [ -e "$variables" ]; then
    sh -e "$variables" </dev/null >/dev/null 2>&1 || fail "sh can't read $variables" # its words may show a secret
    set -a
    # shellcheck source=/dev/null
    . "$variables"
    set +a
  fi
  command -v "$SW_PROGRAM" >/dev/null || fail "$SW_PROGRAM is not installed; on Debian: apt-get install $SW_PROGRAM"
  receive "${TMPDIR:-/var/tmp}" $((2 * SW_KIB))
  cd "$work"
  export PWD=/proc/self/cwd # restic forget groups snapshots by their path, so each one must have the same
  eval "$SW_COMMANDS" </dev/null
}

limited() { # SECONDS COMMAND...
  deadline=$(($(date +%s) + SW_LOCK_SECONDS))
  while :; do
    said=$(timeout -k 10 "$@" 2>&1) && return
    code=$?
    case $SW_PROGRAM:$said in restic:*'repository is already locked'*) ;; *) break ;; esac
    if [ "$(date +%s)" -ge "$deadline" ]; then fail "$(printf '%s\nlocked' "$said")"; fi
    eval "timeout -k 10 60 restic $SW_UNLOCK" >/dev/null 2>&1 || :
    sleep 5
  done
  [ -z "$said" ] || printf '%s\n' "$said"
  case $code in
    124 | 137 | 143) fail "$SW_PROGRAM did not finish within $1 s" ;;
    *) fail "$SW_PROGRAM failed" ;;
  esac
}

set -e
umask 077
if [ -n "$SW_PROGRAM" ]; then through_program; else into_directory; fi
echo copied
