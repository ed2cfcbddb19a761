# shellcheck shell=sh disable=SC2034,SC2154
switch_by=
choose_switch() { # how to become the service's user; asked once, as it takes several processes
    [ -z "$switch_by" ] || return 0
    if [ -z "$user" ] || [ "$(id -u)" != 0 ] || [ "$(id -u "$user" 2>/dev/null)" = 0 ]; then
        switch_by=nothing
    elif setpriv --reuid "$user" --regid "$user" --init-groups true 2>/dev/null; then
        switch_by=setpriv
    else
        switch_by=su
    fi
}

as_user() { # COMMAND...: runs it as the service's user if we are root; with now=exec it replaces the shell
    choose_switch
    if [ "$switch_by" = nothing ]; then
        ${now:-} "$@"
        return
    fi
    if [ "$switch_by" = setpriv ]; then
        set -- setpriv --reuid "$user" --regid "$user" --init-groups "$@"
    else
        line=
        for word in "$@"; do
            line="$line '$(printf '%s' "$word" | sed "s/'/'\\\\''/g")'"
        done
        set -- su -s /bin/sh "$user" -c "$line"
    fi
    # That user can read the environment of the command, and root's may hold secrets.
    ${now:-} env -i PATH="$PATH" LC_ALL=C ${TZ+"TZ=$TZ"} SHARDWRIGHT_ASK_SECONDS="${SHARDWRIGHT_ASK_SECONDS-}" "$@"
}
