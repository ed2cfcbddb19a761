# shellcheck shell=sh disable=SC2154
# --- a cache with replicas and without persistence -------------------------------------------------------------------------

# The server would load a snapshot of any age, such as one from before persistence was turned off, and serve values that clients
# have deleted since. Only a takeover, before the first start, and a restore bring a snapshot that is meant to be loaded.
drop_old_snapshot() { # PORT
    keeps_none && [ -s "$rdb" ] && [ -e "$started" ] && [ "$(setting rdb-del-sync-files)" = yes ] || return 0
    ! grep -qiE '^(# appendonly is being switched|requirepass "?restoring-|shutdown-on-sigterm (.*[ "])?save)' "$conf" || return 0
    find_members "$1"
    [ -n "$shard" ] || return 0
    set_files_aside || unusable "its files can't be moved aside"
    tell "persistence is off, so the snapshot on this disk is an old one: it was moved to $kept"
}
