# shellcheck shell=sh disable=SC2034,SC2154
# The `timeout` of busybox leaves a process for process 1 to reap. Here that is the server, which does not reap it, so each
# probe would leave a zombie.
if command -v busybox >/dev/null; then
    timeout() { # SECONDS COMMAND...
        read -r now _ </proc/uptime
        last=$((${now%.*} * 100 + 1${now#*.} + $1 * 100)) # hundredths; with a 1 in front, 08 is not read as octal
        shift
        { "$@" <&4 & } 4<&0
        while kill -0 "$!" 2>/dev/null; do
            read -r now _ </proc/uptime
            [ $((${now%.*} * 100 + 1${now#*.})) -lt "$last" ] || kill -9 "$!"
            sleep 0.05
        done
        wait "$!"
    }
fi
