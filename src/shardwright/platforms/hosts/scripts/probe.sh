# shellcheck shell=sh disable=SC2016,SC2154
# Tries to open a TCP connection to each line of $targets (host and port), with the tools of this host. For each failure, prints
# `closed`, host, port and reason, with tabs between them. Then prints `end`, or `no-means` if the host has no suitable tool.
# $targets, $at_once, and $limit and $patience (seconds of the first and the second try) are set above this text. With $trust, a
# directory with the host's certificates, both sides must also accept each other's certificate. It must have the
# address if $by_address is not empty.
export LC_ALL=C
if [ -n "$trust" ] && command -v openssl >/dev/null; then how=openssl
elif command -v bash >/dev/null && bash -c ': 3<>/dev/null' 2>/dev/null; then how=bash
elif command -v python3 >/dev/null; then how=python3
elif command -v nc >/dev/null; then how=nc
else echo 'no-means'; exit 0; fi
try() {
  case $how in
    openssl)
      case $1 in *:*) place=[$1]:$2 ;; *) place=$1:$2 ;; esac
      # TLS 1.2 tells at once. With TLS 1.3, the server refuses a certificate only after the handshake, and accepts it in silence.
      for manner in -no_tls1_3 -ign_eof; do
        heard=$(timeout "$limit" openssl s_client "$manner" -verify_return_error ${by_address:+-verify_ip "$1"} -connect "$place" \
          -CAfile "$trust/ca.crt" -cert "$trust/server.pem" -cert_chain "$trust/server.pem" -key "$trust/server.pem" \
          2>&1 </dev/null) && return
        code=$?
        [ $code = 124 ] || continue
        case $heard in *'Verify return code: 0 '*) return 0 ;; *) break ;; esac
      done
      printf '%s\n' "$heard" | grep -m 1 -e '^verify error' -e alert -e refused -e route -e 'wrong version' || echo 'no TLS'
      return "$code"
      ;;
    bash) timeout "$limit" bash -c 'exec 3<>"/dev/tcp/$0/$1"' "$1" "$2" 2>&1 ;;
    python3) timeout "$limit" python3 -c '
import socket, sys
try:
    socket.create_connection((sys.argv[1], int(sys.argv[2])), 10).close()
except OSError as error:
    sys.exit(str(error))' "$1" "$2" 2>&1 ;;
    nc) nc -z -w "$limit" "$1" "$2" 2>&1 ;;
  esac
}
one() {
  said=$(try "$1" "$2") && return
  code=$?
  if [ $code = 124 ]; then
    limit=$patience
    said=$(try "$1" "$2") && return
    code=$?
  fi
  [ $code = 124 ] && said='no answer within '$limit' s'
  printf 'closed\t%s\t%s\t%s\n' "$1" "$2" "$(printf %s "${said##*: }" | tail -n 1 | tr '\t' ' ')"
}
running=0
while read -r host port; do
  one "$host" "$port" &
  running=$((running + 1))
  if [ "$running" -ge "$at_once" ]; then wait; running=0; fi
done <<END
$targets
END
wait
echo end
