# shellcheck shell=sh
# Reads the firewalls of a host, and changes nothing. Prints lines of `firewall`, a key and a text, with tabs between them.
# Arguments: the name of our table, its file, its unit, the priority of our rules in firewalld, our ports in hexadecimal,
# and `all` if firewalld and ufw are to have rules.

tag=$1 file=$2 unit=$3 priority=$4 ports=$5 scope=$6
PATH=$PATH:/usr/sbin:/sbin
newline='
'

say() { printf 'firewall\t%s\t%s\n' "$1" "${2-}"; }

rows() { awk -v key="$1" 'NF { gsub(/\t/, " "); print "firewall\t" key "\t" $0; fflush() }'; } # <key>: each line of stdin

ask() { # <key> <command>...: its output, or why it failed. Warnings on stderr are not part of its answer.
  key=$1
  shift
  {
    complaint=$(timeout 60 "$@" 2>&1 >&3 </dev/null) ||
      say failed "$*: $(printf %s "${complaint:-it failed, or took more than 60 s}" | tr '\n\t' '  ')" >&4
  } 3>&1 | rows "$key"
}
exec 4>&1

has_line() { case $newline$1$newline in *"$newline$2$newline"*) ;; *) return 1 ;; esac; } # <text> <line>

if command -v nft >/dev/null; then
  say nft
  if ! tables=$(timeout 60 nft list tables 2>&1 </dev/null); then
    echo "nft list tables: ${tables:-it failed, or took more than 60 s}" | head -n 1 | rows nft-refused
  elif has_line "$tables" "table inet $tag"; then
    ask table nft list table inet "$tag"
  elif ! said=$(timeout 60 nft -c "table inet $tag { chain input { type filter hook input priority filter; }; }" 2>&1 </dev/null); then
    echo "nft: ${said:-it failed, or took more than 60 s}" | head -n 1 | rows nft-refused
  fi
elif grep -qs '^CapEff:.*[02468ace]...$' /proc/self/status; then
  say nft-refused 'root lacks CAP_NET_ADMIN there'
fi
grep -s '^# rules ' "$file" | rows record
if systemctl -q is-enabled "$unit" 2>/dev/null; then say enabled; fi

# Rules for the bus alone are only in our table. But an earlier deploy may have had others.
if [ -e "$file" ] || [ -e "/etc/systemd/system/$unit" ]; then
  grep -qs '^# rules .*"client_ports": \[\]' "$file" || scope=all
fi

if [ "$scope" != all ]; then
  :
elif systemctl -q is-active firewalld.service 2>/dev/null; then
  # Side by side, because each is slow. `rows` writes whole lines.
  ask default-zone firewall-cmd --get-default-zone &
  ask zones-runtime firewall-cmd --list-all-zones &
  ask zones-permanent firewall-cmd --permanent --list-all-zones &
  wait
elif command -v firewall-offline-cmd >/dev/null && grep -qs "priority=\"$priority\"" /etc/firewalld/zones/*.xml; then
  ask zones-offline firewall-offline-cmd --list-all-zones
fi

if [ "$scope" = all ] && command -v ufw >/dev/null; then
  if grep -qsi '^ENABLED=.\{0,1\}yes' /etc/ufw/ufw.conf; then ask ufw ufw status | grep Status:; fi
  if grep -qsi '^IPV6=.\{0,1\}yes' /etc/default/ufw; then set -- /etc/ufw/user6.rules; else set --; say ufw-without-ipv6; fi
  grep -hs '^### tuple ###' /etc/ufw/user.rules "$@" | rows ufw-rule
fi

# Who is connected (01), or was within the last minute (06). And whom the user that listens (0A) on our ports has called.
cat /proc/net/tcp /proc/net/tcp6 2>/dev/null | awk -v ports="$ports" '
  BEGIN { n = split(ports, p, " "); for (i = 1; i <= n; i++) ours[p[i]] }
  $4 == "01" || $4 == "06" {
    split($2, here, ":"); split($3, there, ":")
    if (here[2] in ours && !seen[there[1], here[2], $4]++) print "firewall-peer\t" there[1] "\t" here[2] "\t" $4
  }
  $4 == "0A" { split($2, here, ":"); listening[here[2]]; if (here[2] in ours) users[$8] }
  $4 == "01" && $8 in users && !(here[2] in listening) && !called[there[1]]++ { print "firewall-called\t" there[1] }'

# sudo drops SSH_CONNECTION, but a parent process still has it.
pid=$$ connection=${SSH_CONNECTION-}
while [ -z "$connection" ]; do
  parent=0
  while read -r key value; do
    [ "$key" != PPid: ] || { parent=$value && break; }
  done 2>/dev/null <"/proc/$pid/status"
  [ "$parent" -gt 1 ] || exit 0
  pid=$parent
  connection=$(tr '\0' '\n' 2>/dev/null <"/proc/$pid/environ" | sed -n 's/^SSH_CONNECTION=//p')
done
say ssh "$connection"
