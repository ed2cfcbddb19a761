# shellcheck shell=sh disable=SC2034,SC2154
# Most of a probe's cost is the processes that it starts. So these functions use only the shell, and print nothing.

# PATTERN [EXCEPTION]: sets `line` to the first line of `said` that matches, and `previous` to the value before it.
find_line() {
    previous='' IFS=$newline
    set -f
    for line in $said ''; do
        # shellcheck disable=SC2254  # they are patterns
        case $line in
        '$'*) ;; # the length of the next value
        ${2-}) previous=$line ;;
        $1) break ;;
        *) previous=$line ;;
        esac
    done
    set +f
    unset IFS
    [ -n "$line" ]
}

use_login() { # FILE [DIRECTIVE of the user, DIRECTIVE of the password]: sets `secret`, by default to the login of replicas
    login='' secret=''
    [ -f "$1" ] || return 0
    set -- "$1" "${2:-masteruser} " "${3:-masterauth} "
    while IFS= read -r line || [ -n "$line" ]; do
        case $line in
        "$2"*) login=${line#"$2"} ;;
        "$3"*) secret=${line#"$3"} ;;
        esac
    done <"$1"
    secret=${login:+$login }$secret
}
