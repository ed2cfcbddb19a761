# shellcheck shell=sh disable=SC2016  # the inner shells expand their arguments
# How a snapshot becomes the data of a server, on hosts and in pods. Each function takes its data directory and its configuration
# first. They need `as_user`, `refuse` and `seed_marked`.

seed=.shardwright-seed

seed_require() {
  seed_marked "$@" || refuse restore-failed "$1 is not marked for this restore, so it was left" "run the same command again"
}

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
