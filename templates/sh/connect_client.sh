# shellcheck shell=sh disable=SC2034,SC2154
# Images have no openssl. The engine's client prints answers without their first character, and answers QUIT itself.
connect() {
    case $1 in localhost | 127.0.0.1 | ::1) trust=--insecure ;; *) trust="--cacert $certificates/ca.crt" ;; esac
    # shellcheck disable=SC2086  # an option and its value
    without_quit | timeout "$patience" "$client" -h "$1" -p "$2" --tls $trust \
        --cert "$certificates/tls.crt" --key "$certificates/tls.key" |
        sed 's/^PONG$/+&/; $!s/^OK$/+&/; s/^[A-Z][A-Z]* /-&/' # a last OK means that the answer was cut off
}

hang_up='' # the client closes the connection
can_connect() { command -v "$client" >/dev/null; }

without_quit() { # line by line: sed would hold all back until the end
    while IFS= read -r request; do
        case $request in QUIT*) echo 'ECHO +OK' ;; *) printf '%s\n' "$request" ;; esac
    done
}
