# shellcheck shell=sh disable=SC2034,SC2154
# The steps of a change of the CA. Only the pod has the old key, so a deploy takes them in the pod, over loopback.
# A step prints `ok` as its last line, or the reason why it has failed.

look() { # prints each set: its name, what a handshake with it finds, and its CAs
    keep_certificates
    for folder in "$kept_certificates"/* "$certificates"; do
        [ -d "$folder" ] && [ "$folder" != "$kept_certificates/$mounted" ] || continue
        name_of_set "$folder"
        try_certificates "$own_host" "$port" "$folder" verified
        printf '\nshardwright-set %s %s\n' "$set_name" "$handshake"
        cat "$folder/ca.crt"
    done
    printf '\nok\n'
}

require_mounted() { # SET
    name_of_set "$certificates"
    [ "$set_name" = "$1" ] || { echo 'it has other files than the Secret had at the start of the run' && exit; }
}

as_operator() { # COMMAND: tries each line of `logins`, and then no login. Ends the step unless the server takes the command.
    find_certificates "$own_host" "$port" insecure
    case $handshake in
    absent) echo ok && exit ;; # it reads the Secret when it starts
    rejected) echo 'its server requires a client certificate of a CA whose files are gone' && exit ;;
    silent) echo "its server does not answer: ${greeting:-no answer in $patience s}" && exit ;;
    esac
    complaint=$(printf '%s\n' "$logins" '' | {
        last_error=''
        while IFS= read -r login; do
            answer=$(printf '%s\n' "${login:-PING}" "$1" | run_client "$own_host" "$port" "$tls_files" insecure 2>&1 | grep .)
            # The first line is the answer to the login.
            case $answer in *"${newline}OK" | *"$newline/"*) exit ;; esac
            case $last_error in ERR*) ;; *) last_error=${answer##*"$newline"} ;; esac
        done
        echo "its server answers: ${last_error:-nothing in $patience s}"
    })
    [ -z "$complaint" ] || { echo "$complaint" && exit; }
}

load() { # FILE with CAs, DIRECTORY with certificate and key
    as_operator "CONFIG SET tls-ca-cert-file $1 tls-cert-file $2/tls.crt tls-key-file $2/tls.key"
}

load_with_cas() { # DIRECTORY, CAs as text
    printf '%s\n' "$2" >"$kept_certificates/.all.crt" || exit
    load "$kept_certificates/.all.crt" "$1"
}

trust() { # NEW-SET CAS SHOWN-SET: the server accepts all CAs, and goes on showing its certificate
    require_mounted "$1"
    shown=$kept_certificates/$3
    [ "$3" != "$1" ] || shown=$certificates
    if [ -f "$shown/tls.key" ]; then
        load_with_cas "$shown" "$2"
        try_certificates "$own_host" "$port" "$certificates" insecure
        [ "$handshake" = works ] || { echo "its server does not accept the new certificate: $greeting" && exit; }
    else # a server loads its CAs only together with its certificate, so only check that the next step can log in
        as_operator 'CONFIG GET tls-ca-cert-file'
    fi
    echo ok
}

show() { # NEW-SET CAS
    require_mounted "$1"
    load_with_cas "$certificates" "$2"
    echo ok
}

distrust() { # NEW-SET: the server has the files of its configuration again
    require_mounted "$1"
    load "$certificates/ca.crt" "$certificates"
    echo ok
}

forget() { # NEW-SET
    require_mounted "$1"
    for folder in "$kept_certificates"/*; do
        [ "${folder##*/}" = "$1" ] || rm -rf "$folder"
    done
    echo ok
}
