# shellcheck shell=sh
# Looks at an NFS export beside its stale mount. Must run in a mount namespace of its own, whose end also ends the mount.
# Prints "absent DIRECTORY" for each directory that certainly has no files, or "failed WORDS". Needs as_user.sh.
#
# Arguments: <source> <type> <options> <directory in the export>...

export LC_ALL=C
# Without nosharecache, the kernel may reuse the stale root.
if ! said=$(timeout 60 mount -n -t "$2" -o "$3,ro,nosharecache" "$1" /mnt 2>&1); then
  printf 'failed %s\n' "$(printf %s "$said" | tr '\n' ' ')"
  exit 0
fi
shift 3
for directory in "$@"; do
  # The file server may deny access to root.
  if said=$(as_user ls -A "/mnt/$directory/" 2>&1); then
    [ -z "$said" ] || continue
  else
    case $said in *'No such file or directory') ;; *) continue ;; esac
  fi
  printf 'absent %s\n' "$directory"
done
