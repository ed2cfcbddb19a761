# shellcheck shell=sh
# Receives a backup set as a tar archive on stdin. The set stays in a private directory until all checksums are right. Then
# it is moved into a directory for backups, or a program copies it elsewhere. Runs in dash and busybox. Prints "copied" last.
#
# SW_CLUSTER, SW_NAME: the names of the cluster and the set. SW_SUMS: for sha256sum -c. SW_KIB: the set's size.
# SW_DIRECTORY: the directory for backups. SW_MOUNT: its mount point, or empty. SW_KEEP: how many sets stay, or empty.
# SW_PROGRAM: restic or rclone. SW_COMMANDS: its command lines, which use $set. SELF: this script.

fail() {
  echo "$1"
  exit 1
}

receive() { # DIRECTORY
  find "$1" -maxdepth 1 -name '.shardwright-copy.*' -user "$(id -u)" -mtime +0 -exec rm -rf {} + # left by a crash
  free=$(df -Pk "$1" | awk 'NR == 2 { print $4 }')
  [ "$free" -ge $((2 * SW_KIB)) ] || fail "$1 has $free KiB free, wanted twice the backup's $SW_KIB KiB"
  work=$(mktemp -d "$1/.shardwright-copy.XXXXXX")
  trap 'rm -rf "$work"' EXIT
  trap 'exit 1' HUP INT TERM PIPE
  set=$work/$SW_NAME
  mkdir "$set"
  tar -xmof - -C "$set"
  printf '%s\n' "$SW_SUMS" | (cd "$set" && sha256sum -c >/dev/null)
}

delete_old_sets() {
  left=$SW_KEEP
  printf '%s\n' "$SW_CLUSTER"-????????T??????Z-???? | sort -r | while read -r old; do
    if [ "$old" = "$SW_NAME" ] || [ ! -f "$old/manifest.json" ]; then continue; fi
    left=$((left - 1))
    [ "$left" -gt 0 ] || { rm "$old/manifest.json" && rm -r "$old"; } || exit 1
  done
}

into_directory() { # as its owner: on NFS, root may be nobody
  [ -z "$SW_MOUNT" ] || mountpoint -q "$SW_MOUNT" || fail "$SW_MOUNT is not mounted, or its mount is stale"
  owner=$(stat -Lc %U "$SW_DIRECTORY")
  if [ "$(id -u)" = 0 ] && [ "$owner" != root ]; then exec su -s /bin/sh -c "$SELF" "$owner"; fi
  cd "$SW_DIRECTORY"
  receive "$SW_DIRECTORY"
  sync "$set"/* "$set"
  mv -T "$set" "$SW_NAME"
  sync .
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
  receive "${TMPDIR:-/var/tmp}"
  eval "$SW_COMMANDS" </dev/null
}

limited() { # SECONDS COMMAND...
  timeout -k 10 "$@" && return
  case $? in
    124 | 137 | 143) fail "$SW_PROGRAM did not finish within $1 s" ;;
    *) fail "$SW_PROGRAM failed" ;;
  esac
}

set -e
umask 077
if [ -n "$SW_PROGRAM" ]; then through_program; else into_directory; fi
echo copied
