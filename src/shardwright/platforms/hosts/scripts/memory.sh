# shellcheck shell=sh disable=SC2154 # other_users.sh and cgroups.sh stand before it
# Prints the memory of this host, the limits that apply to each server, and their maxmemory, all in bytes. Changes nothing.

host_memory() { # <service manager>
  awk '$1 == "MemTotal:" { printf "total\t%.0f\n", $2 * 1024 }' /proc/meminfo
  manager=$1
  [ "$manager $own_uid" = 'auto 0' ] || return 0
  if [ -d /run/systemd/system ]; then manager=systemd; elif [ -e /run/openrc/softlevel ]; then manager=openrc; fi
}

server_memory() { # <unit> <configuration> <pidfile> <data directory>
  [ ! -f "$2" ] || awk '/^maxmemory [0-9]+$/ { print "maxmemory\t" $2 }' "$2" 2>/dev/null
  cgroups_of_server "$3" "$4" | cgroup_limits "$1"
  [ "$manager" != systemd ] || unit_limits "$1"
  return 0
}

cgroups_of_server() { # <pidfile> <data directory>: where it runs, or else where it would start
  pid=$(with_file "$1" head -c 20 2>/dev/null)
  case $pid in *[!0-9]*) pid= ;; esac
  # The number in an old pidfile may belong to another process by now.
  # shellcheck disable=SC3013  # dash and busybox know -ef
  if [ -n "$pid" ] && [ "/proc/$pid/cwd" -ef "$2" ] && cat "/proc/$pid/cgroup"; then return; fi
  case $manager in
    systemd) sed 's|/init\.scope$||; s|/*$|/system.slice|' /proc/1/cgroup ;;
    openrc) cat /proc/1/cgroup ;;
    *) cat /proc/self/cgroup ;;
  esac
} 2>/dev/null

unit_limits() { # <unit>: its own and those of its slices, which have no cgroup while nothing runs in them
  name=$1
  while [ -n "$name" ]; do
    shown=$(timeout 20 systemctl show -p MemoryMax,MemoryLimit,Slice -- "$name" 2>/dev/null) || return 0
    slice=
    for property in $shown; do
      case $property in
        Slice=*) slice=${property#*=} ;;
        Memory*=[1-9]*) printf 'cgroup\t%s\t%s\t0\t%s\n' "$1" "${property#*=}" "$name" ;;
      esac
    done
    # Before the first deploy, systemd knows no such unit. It will put it into the slice of its template.
    [ "$name $slice" != "$1 " ] || slice=system-$(systemd-escape -- "${1%@*}").slice
    name=${slice#-.slice}
  done
}
