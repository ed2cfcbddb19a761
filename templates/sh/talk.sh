# shellcheck shell=sh disable=SC2034,SC2154
# FILE: prints the arguments of AUTH: the login of replicas from the server's configuration in FILE.
login_of() {
    name=$(sed -n 's/^masteruser //p' "$1" | tail -n 1)
    printf '%s' "${name:+$name }$(sed -n 's/^masterauth //p' "$1" | tail -n 1)"
}

# HOST PORT COMMAND...: sets `said` to the answer, without carriage returns. Returns 1 if the connection is refused, and 2 if no
# complete answer comes in time. The password is sent with the quotes that it has in the configuration: servers accept them.
talk() {
    at=$1 on=$2
    shift 2
    said=$({
        [ -z "$secret" ] || printf 'AUTH %s\r\n' "$secret"
        printf '%s\r\n' "$@" QUIT
    } | connect "$at" "$on" 2>&1 | tr -d '\r')
    case $said in
    '+OK' | *"$newline+OK") return 0 ;;
    *'onnection refused'*) return 1 ;;
    esac
    return 2
}
