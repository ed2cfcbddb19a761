# shellcheck shell=sh
# Prints the password in the first start script of a sidecar in the directory "$1". Changes nothing.
# An exporter has its 64 hex digits as they are, and haproxy has them as hex again. Front ends may log what a script
# prints, so each digit is added to one of the random digits in "$2".
for note in "$1"/*.sidecar; do
  [ -f "${note%.sidecar}.conf" ] || continue
  sed -n -e 's/^{"redis.*": "\([0-9a-f]\{64\}\)"}$/\1/p' \
    -e 's/^ *tcp-check send-binary .*2436340d0a\([0-9a-f]\{128\}\)0d0a$/\1/p' "${note%.sidecar}.conf"
done | awk -v pad="$2" 'NR == 1 {
  hex = "0123456789abcdef"
  for (n = 1; n <= length($0); n++) {
    sum = index(hex, substr($0, n, 1)) + index(hex, substr(pad, n, 1)) - 2
    printf "%s", substr(hex, sum % 16 + 1, 1)
  }
  print ""
}'
