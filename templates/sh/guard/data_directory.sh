# shellcheck shell=sh disable=SC2034,SC2154
# --- the data directory ----------------------------------------------------------------------------------------------------

unusable() { # WORDS
    refuse data-dir-unwritable "$data can't be used by ${user:-its owner}: $1" \
        "look at its file system (mount, df), owner and mode; an NFS export must not squash that user"
}

check_mark() {
    [ -d "$data" ] ||
        refuse data-dir-missing "$data is not there or can't be entered" "mount its file system, or deploy again"
    [ -f "$expected" ] || return 0
    [ -f "$data/$marker" ] ||
        refuse data-dir-unmarked "$data has lost its mark $marker: its file system is not mounted, or it was emptied" \
            "mount the file system; only if its data is gone, deploy with --data allow=starts-empty, which uses the other members' copies"
}

# The mark's first line names the server. On NFS, a second one names the directory as the file server knows it.
read_mark() { # sets found, was and place
    found='' was=''
    place=$(export_of "$(cd "$data" && pwd -P)")
    [ -f "$data/$marker" ] || return 0
    found=$(as_user cat "$data/$marker" 2>&1) || unusable "$found"
    case $found in *"$newline"*) was=${found#*"$newline"} found=${found%%"$newline"*} ;; esac
}

export_of() { # DIRECTORY: SERVER:/PATH on NFS, else nothing
    awk -v dir="$1" '
        { point = $2 == "/" ? "" : $2 }
        index(dir "/", point "/") == 1 && length(point) >= longest { longest = length(point); type = $3; source = $1 }
        END { if (type ~ /^nfs/) { sub(/\/$/, "", source); print source substr(dir, longest + 1) } }' /proc/self/mounts
}

check_owner() {
    read_mark
    [ "${found:-$mark}" = "$mark" ] ||
        refuse data-dir-of-another "$data/$marker says '$found', wanted '$mark'" \
            "mount the right file system there; every node needs a directory of its own"
    [ "${was:-$place}" = "$place" ] ||
        refuse data-dir-moved "$data lies on ${place:-a local disk}, and its mark says $was" \
            "mount $was there again; or, if you moved the data: deploy with --data allow=adopts-mount"
}
