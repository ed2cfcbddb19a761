# shellcheck shell=sh disable=SC2034,SC2154
# Images have no openssl. The engine's client prints answers without their first character, and answers QUIT itself.
connect() {
    case $1 in localhost | 127.0.0.1 | ::1) trust=insecure ;; *) trust=verified ;; esac
    tls_files=$certificates
    # With two sets or more, the Secret has changed since the last deploy.
    set -- "$1" "$2" "$kept_certificates"/*
    if [ $# -gt 3 ] && [ -z "${SHARDWRIGHT_ONLY_MOUNTED-}" ]; then
        find_certificates "$1" "$2" "$trust"
        case $handshake in works) ;; *) printf '%s\n' "$greeting" >&2 && return 1 ;; esac
    fi
    without_quit | run_client "$1" "$2" "$tls_files" "$trust" |
        sed 's/^PONG$/+&/; $!s/^OK$/+&/; s/^[A-Z][A-Z]* /-&/' # a last OK means that the answer was cut off
}

run_client() { # HOST PORT DIRECTORY insecure|verified [COMMAND]. Without a directory, it shows no certificate.
    tls_options=--insecure
    [ "$4" = insecure ] || tls_options="--cacert $3/ca.crt"
    [ -z "$3" ] || tls_options="$tls_options --cert $3/tls.crt --key $3/tls.key"
    # shellcheck disable=SC2086  # options and their values
    timeout "$patience" "$client" -h "$1" -p "$2" --tls $tls_options ${5-}
}

try_certificates() { # HOST PORT DIRECTORY insecure|verified: sets `handshake`, and `greeting` to the answer. Sends no password.
    handshake=works
    greeting=$(run_client "$@" PING </dev/null 2>&1) || case $greeting in
    *'onnection refused'*) handshake=absent ;;
    *'certificate verify failed'*) handshake=unverified ;;
    # With TLS 1.3, a server rejects a client after the handshake. The client itself rejects damaged files.
    Error:* | *'I/O error'* | *alert* | *Invalid*) handshake=rejected ;;
    *) handshake=silent ;;
    esac
}

find_certificates() { # HOST PORT insecure|verified: sets `tls_files` to the first set that this server works with
    for tls_files in "$certificates" "$kept_certificates"/*; do
        [ -d "$tls_files" ] || continue
        try_certificates "$1" "$2" "$tls_files" "$3"
        case $handshake in unverified | rejected) ;; *) return 0 ;; esac
    done
    [ "$3" = insecure ] || return 0
    tls_files=''
    try_certificates "$1" "$2" '' insecure
}

hang_up='' # the client closes the connection
can_connect() { command -v "$client" >/dev/null; }

without_quit() { # line by line: sed would hold all back until the end
    while IFS= read -r request; do
        case $request in QUIT*) echo 'ECHO +OK' ;; *) printf '%s\n' "$request" ;; esac
    done
}
