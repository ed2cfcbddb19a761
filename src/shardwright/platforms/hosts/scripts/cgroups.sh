# shellcheck shell=sh
# The limits on memory of a cgroup and of all above it, in version 1 and 2. Starts no process.

cgroup_limits() { # <ID of the server>, with /proc/PID/cgroup on stdin: prints that ID, limit, bytes in use, and group
  while IFS=: read -r _ controllers group; do
    case ,$controllers, in
      ,,) top=/sys/fs/cgroup limit_file=memory.max ;;
      *,memory,*) top=/sys/fs/cgroup/memory limit_file=memory.limit_in_bytes ;;
      *) continue ;;
    esac
    group=${group%/}
    while :; do
      # No limit is "max" in v2, and a number of 19 digits in v1.
      if read -r most 2>/dev/null <"$top$group/$limit_file" && [ "$most" != max ] && [ ${#most} -lt 19 ]; then
        used=0
        while read -r kind bytes; do
          case $kind in anon | shmem) [ "$controllers" ] || used=$((used + bytes)) ;; total_rss | total_shmem) used=$((used + bytes)) ;; esac
        done 2>/dev/null <"$top$group/memory.stat"
        printf 'cgroup\t%s\t%s\t%s\t%s\n' "$1" "$most" "$used" "${group:-/}"
      fi
      case $group in */*) group=${group%/*} ;; *) break ;; esac
    done
  done
  return 0
}
