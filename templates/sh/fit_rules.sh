# shellcheck shell=sh
# A server does not start with an ACL rule for a command that it lacks.

without_rules() { # RULE...: copies its input, without these rules in the lines of users
    edits=''
    for rule in "$@"; do edits="$edits/^user /s/\\([ (]\\)$rule\\([ )].*\\)\\{0,1\\}\$/\\1\\2/;"; done
    sed -e :again -e "$edits" -e 't again'
}

# The file's comments say which engine or module a rule needs, and which command's name that must contain.
# In them, 804 stands for version 8.4.
fit_rules() ( # FILE PROGRAM...: removes the rules that the first of these programs to exist would reject
    file=$1
    shift
    grep -q '^# only-' "$file" || exit 0
    for program in "$@"; do engine=$("$program" -v 2>/dev/null) && break; done
    case $engine in Redis*) product=redis ;; *" v="*) product=valkey ;; *) exit 0 ;; esac
    version=${engine#* v=}
    minor=${version#*.}
    series=$((${version%%.*} * 100 + ${minor%%.*}))
    loaded=$(grep '^loadmodule ' "$file" | tr '\n' ' ')
    lacked=$(grep '^# only-' "$file" | while read -r _ kind needed rules; do
        if [ "$kind" = only-with ]; then
            [ "${loaded#*"loadmodule $needed "}" != "$loaded" ] || echo "$rules"
        elif [ "$kind" = only-naming ]; then
            searched=${needed#*:}
            # Not -F: with that, some builds of BusyBox find nothing in a binary.
            grep -qs "${needed%%:*}" "${searched:-$(command -v "$program")}" || echo "$rules"
        elif [ "$kind" = only-without ]; then
            [ "$needed" != "$product" ] || echo "$rules"
        elif [ "${needed%-*}" = "$product" ] && [ "$series" -lt "${needed#*-}" ]; then
            echo "$rules"
        fi
    done)
    # shellcheck disable=SC2086 # one rule a word
    without_rules $lacked <"$file" >"$file.fitted" && mv -f "$file.fitted" "$file"
)
