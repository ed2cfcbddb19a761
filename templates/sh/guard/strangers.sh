# shellcheck shell=sh disable=SC2030,SC2031,SC2034,SC2154
# --- before the start of a Sentinel without a password, on hosts ------------------------------------------------------------

# It would believe and command any open server at an address that it remembers. If that is its primary's, it watches none
# until the next deploy. It hears of other members again when they return.
forget_strangers() {
    learned=$data/started.conf
    grep -q '^sentinel sentinel-user shardwright:member:stranger$' "$conf" && [ -f "$learned" ] && can_connect || return 0
    strangers=$(find_strangers | tr '\n' ' ')
    [ -n "$strangers" ] || return 0
    tell "this Sentinel forgets ${strangers% }: what answers there lacks the users of this deployment; hint: correct the \
addresses, then deploy"
    kept=$(awk -v strangers=" $strangers" '
        $1 != "sentinel" { next }
        $2 ~ /^(monitor|known-)/ && index(strangers, " " $4 ":" $5 " ") { if ($2 == "monitor") dropped = $3; next }
        $2 ~ /^(myid|current-epoch)$/ || $3 != dropped "" { print }' "$learned") || return 0
    write_file "$learned" "$kept" || unwritable "$learned"
}

find_strangers() ( # prints ADDRESS:PORT of each. It asks all at once, so silent hosts cost `patience` only once.
    secret="shardwright:member:stranger $(sed -n 's/^sentinel sentinel-pass //p' "$conf")"
    own_user=$(awk '/^user shardwright:member:replication:/ { print $2 }' "$conf")
    known=$(awk '/^sentinel (monitor|known-)/ { print $4 ":" $5 }' "$learned")
    for where in $known; do
        { lacks_own_user "$where" && echo "$where"; } &
    done
    wait
)

# Only a whole list counts. Silence may be a slow member, and whoever refuses this command refuses the Sentinel, too.
lacks_own_user() { # ADDRESS:PORT
    talk "${1%:*}" "${1##*:}" 'ACL USERS' PING "$hang_up"
    says '^default$' && says '^[+]PONG$' && ! printf '%s\n' "$said" | grep -qxF "$own_user"
}
