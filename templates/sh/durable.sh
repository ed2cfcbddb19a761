# shellcheck shell=sh
# --- the one way to write a file -------------------------------------------------------------------------------------------

# After a power cut, the file has its old content or the new one. Without the first sync, XFS would leave it empty.
# The steps are text, so that root can have another user run them. The functions take the content as an argument, because
# a pipe would hide that its writer has failed. It reaches no command line.
# shellcheck disable=SC2016  # expanded by the inner shell
durable_write='rm -f "$1.new" && (umask "$2" && set -C && cat >"$1.new") && sync -d "$1.new" && mv -f "$1.new" "$1" &&
    sync -d "${1%/*}" && exit 0
    rm -f "$1.new"
    exit 1'

write_file() { printf '%s\n' "$2" | sh -c "$durable_write" sh "$1" "${3:-077}"; } # PATH TEXT [UMASK]

write_as_user() { printf '%s\n' "$2" | as_user sh -c "$durable_write" sh "$1" 077; } # PATH TEXT
