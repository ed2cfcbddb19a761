# shellcheck shell=sh disable=SC2016  # the inner shells expand their arguments
# Functions that give a server a snapshot of a backup. Each takes its data directory and its configuration first.
# They need `as_user` and `refuse`.
#
# Two marks say that all data of a server comes from an unfinished restore: a directory beside the data, which also receives the
# snapshot, and a file beside the configuration. One alone is not enough: data outlives a removal, and mounts can change.

seed=.shardwright-seed
seed_record=.shardwright-restored

seed_marked() { [ -e "${2%.conf}.seed" ] && as_user test -d "$1/$seed"; }

# A server that knows no other one has not joined the cluster, so it has nothing but the snapshot that it was given.
# Without a cluster, no server has more than that.
seed_alone() {
  seed_marked "$@" || return 1
  ! grep -q '^cluster-enabled yes' "$2" || [ "$(as_user grep -c connected "$1/nodes.conf" 2>/dev/null)" = 1 ]
}

seed_require() {
  seed_marked "$@" || refuse restore-failed "$1 is not marked for this restore, so it was left" "run the same command again"
}

seed_mark() {
  grep -q '^requirepass restoring-' "$2" || refuse restore-failed "$2 lets clients in" "run the same command again"
  as_user sh -c 'umask 077; rm -rf "$1" "$2" && mkdir "$1" && sync -d "${1%/*}"' sh "$1/$seed" "$1/$seed_record" &&
    rm -f "${2%.conf}.seed" && : >"${2%.conf}.seed" && sync -d "${2%/*}"
}

# A snapshot arrives as `incoming`, and only `seed_accept` gives it the name that a server may get. It is a new file each
# time: a transfer that was given up may still write to its own.
seed_receive() { as_user sh -c 'umask 077; rm -f "$1" && cat >"$1"' sh "$1/$seed/incoming"; }

seed_append() { as_user sh -c 'head -c "$2" >>"$1"' sh "$1/$seed/incoming" "$2"; } # <data directory> <most bytes>

seed_received() { as_user stat -c %s "$1/$seed/incoming"; }

# The sha256sum of many systems is several times slower than openssl, which uses the processor's instructions for it.
seed_accept() { # ... <size> <sha256>
  size=$(seed_received "$1") || return 1
  found=$(as_user sh -c 'sync -d "$1" & { openssl dgst -sha256 -r <"$1" 2>/dev/null || sha256sum <"$1"; } && wait $!' \
    sh "$1/$seed/incoming") || return 1
  if [ "$size ${found%% *}" != "$3 $4" ]; then
    as_user rm -f "$1/$seed/incoming"
    refuse restore-failed "the snapshot in $1 has $size bytes with the checksum ${found%% *}, wanted $3 with $4" \
      "check the disk of this host, then run the same command again"
  fi
  as_user mv -f "$1/$seed/incoming" "$1/$seed/snapshot"
}

# started.conf has the role of a server with Sentinels. Without it, the guard starts one that has data as a primary.
seed_clear() { # the server must be stopped; it can start after each of these commands
  seed_require "$@"
  as_user sh -c 'cd "$1" && rm -rf dump.rdb "$2/old" && { [ ! -e appendonlydir ] || mv appendonlydir "$2/old"; } &&
    rm -rf "$2/old" started.conf' sh "$1" "$seed"
}

# With `appendonly yes`, a server ignores dump.rdb. But an append-only file begins with a snapshot, so it becomes that beginning.
seed_place() {
  seed_require "$@"
  if grep -q '^appendonly yes' "$2"; then
    as_user sh -c 'umask 077; cd "$1/$2" && mkdir new && mv snapshot "new/$3.1.base.rdb" &&
      echo "file $3.1.base.rdb seq 1 type b" >"new/$3.manifest" && sync -d "new/$3.manifest" new &&
      mv new "$1/appendonlydir" && sync -d "$1"' sh "$1" "$seed" appendonly.aof
  else
    as_user sh -c 'mv "$1/$2/snapshot" "$1/dump.rdb" && sync -d "$1"' sh "$1" "$seed"
  fi
}

seed_note() { # ... <record>: says which backup the data has come from
  as_user sh -c 'umask 077; printf "%s\n" "$2" >"$1.new" && sync -d "$1.new" && mv -f "$1.new" "$1" && sync -d "${1%/*}"' \
    sh "$1/$seed_record" "$3"
}

seed_noted() { as_user sh -c '[ ! -f "$1" ] || head -c 65536 "$1"' sh "$1/$seed_record" && echo; }

seed_unmark() { # ... [file]: a snapshot that the server would never replace, but load at each start
  if [ "${3-}" ] && seed_marked "$@"; then as_user rm -f "$1/$3" || return 1; fi
  rm -f "${2%.conf}.seed" && sync -d "${2%/*}" && as_user rm -rf "$1/$seed"
}
