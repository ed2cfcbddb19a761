# shellcheck shell=sh
# Prints each limit on the memory of this host in bytes, and the maxmemory in the configuration files "$@". Changes nothing.
awk '$1 == "MemTotal:" { printf "total %.0f\n", $2 * 1024 }' /proc/meminfo
# Only in a container does the top cgroup have a limit.
for file in /sys/fs/cgroup/memory.max /sys/fs/cgroup/memory/memory.limit_in_bytes; do
  [ ! -r "$file" ] || sed 's/^/total /' "$file"
done
for file; do
  [ ! -f "$file" ] || sed -n '/^maxmemory [0-9]*$/p' "$file" 2>/dev/null || :
done
