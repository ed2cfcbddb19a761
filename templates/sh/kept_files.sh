# shellcheck shell=sh
# Reads one set of files aside, for an import. Runs as the user of a server, with the set's directory and a verb.
# After a success, its last line is `done`.
#
#   list                    the files that a server would load, with their sizes; how they were imported, if they were;
#                           and how many bytes the successor of a cut-off primary had not received, if the guard knew that
#   read FILE BYTES NUMBER  this piece of a file, as base64
#   imported HOW            note the import: runs no longer report the set, and it may expire
set -u
umask 077
cd "$1" || exit 1

list() {
    set -- dump.rdb
    if grep -q '^aof ' facts && ! grep -qx stale facts; then set -- appendonly.aof appendonlydir/*; fi
    for file in "$@"; do
        [ ! -f "$file" ] || stat -c 'file %s %n' "$file" || return 1
    done
    grep -s '^unreceived ' replaced
    [ ! -f imported ] || echo "imported $(cat imported)"
}

case $2 in
list) list ;;
read) dd if="$3" bs="$4" skip="$5" count=1 2>/dev/null | base64 ;;
imported) touch reported && echo "$3" >imported && sync -d imported . ;;
esac && echo 'done'
