# shellcheck shell=sh disable=SC2034,SC2154
# --- the consent to start with the data on this disk -----------------------------------------------------------------------

# A consent is for the start that waits now. But its mark lies in the data directory: it may stay unused, or return with an older
# copy of that directory. So the time of the mark counts, by this host's clock even on NFS.
allow() { # PORT
    check_owner
    if server_runs; then # only root can see that of a server in systemd's sandbox
        as_user rm -f "$allowed"
        tell "the server on port $1 is running, so there is nothing to allow; if a later start waits, run this again then"
        return 0
    fi
    as_user touch -d "@$(date +%s)" "$allowed" || unwritable "$allowed"
    tell "the server on port $1 may start once with the data on this disk, within 10 minutes"
}

# Sets `allowed_at`. Kubernetes pauses for up to 5 minutes between two starts, and a start may check its files for long.
is_allowed() {
    [ -e "$allowed" ] && allowed_at=$(stat -c %Y "$allowed") || return 1
    [ "$allowed_at" -le $(($(date +%s) + 600)) ] || return 1 # the clock was set back
    [ "$allowed_at" -ge $((${starting_since:-$(date +%s)} - 600)) ]
}
