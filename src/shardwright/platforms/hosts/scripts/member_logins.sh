# shellcheck shell=sh
# Prints the users that the files in the directory "$1" log in as, the guard's notes there, and all listeners. Changes nothing.
for file in "$1"/*.conf "$1"/*.login; do
  [ ! -f "$file" ] || sed -n 's/^masteruser /user /p' "$file" 2>/dev/null || :
done
for file in "$1"/*.expected "$1"/*.give-back; do
  [ ! -f "$file" ] || printf 'note %s\n' "${file##*/}"
done
cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | awk '$4 == "0A" { print "listener", $2 }'
