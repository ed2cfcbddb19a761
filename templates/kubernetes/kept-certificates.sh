# shellcheck shell=sh disable=SC2034,SC2154
# The kubelet replaces the files of the Secret, but a running server keeps what it has loaded. If the new files are from
# another CA, only the old ones still reach that server. So the pod keeps each set in memory, until a deploy deletes it.

name_of_set() { # DIRECTORY: sets `set_name`
    set_name=$(cat "$1/ca.crt" "$1/tls.crt" "$1/tls.key" | sha256sum)
    set_name=${set_name%% *}
}

keep_certificates() { # sets `mounted` to the name of the Secret's set
    [ -f "$certificates/ca.crt" ] || return 0
    name_of_set "$certificates"
    mounted=$set_name
    [ ! -d "$kept_certificates/$mounted" ] || return 0
    mkdir -p "$kept_certificates" && draft=$(mktemp -d "$kept_certificates/.XXXXXX") || return 0
    cp "$certificates/ca.crt" "$certificates/tls.crt" "$certificates/tls.key" "$draft"
    name_of_set "$draft" # the kubelet may have replaced the files meanwhile
    # Renewals that nobody deploys must not fill the volume.
    set -- "$kept_certificates"/*
    [ "$set_name" != "$mounted" ] || [ $# -ge 16 ] || mv "$draft" "$kept_certificates/$mounted"
    rm -rf "$draft"
}

find_own_host() { # sets `own_host`
    own_host=127.0.0.1
    ! grep -qs '^bind ::$' "${kept_certificates%/*}/$port.conf" || own_host=::1
}

has_other_ca() { # whether the CA of the Secret does not vouch for the certificate of the server
    find_own_host
    try_certificates "$own_host" "$port" "$certificates" verified
    [ "$handshake" = unverified ]
}
