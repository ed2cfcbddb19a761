# shellcheck shell=sh disable=SC2034,SC2154
# A program that rewrites its configuration gets a copy in its data directory. The copy has the deployed lines, and the lines
# that the program wrote into the last copy. Sentinels write passwords without quotes, but need quotes to read them.
copy_configuration() { # DIRECTIVES: what those lines begin with; sets conf to the copy
    copied=$data/started.conf
    lines=$(
        [ ! -f "$copied" ] || learned_lines "$1"
        deployed_lines || exit 1
        [ ! -f "$copied" ] || awk '
            sub(/^sentinel sentinel-pass /, "") && FILENAME == ARGV[1] { password = $0 }
            sub(/^sentinel sentinel-user /, "") && FILENAME == ARGV[1] { user = $0 }
            /^sentinel monitor / && user != "" { print "sentinel auth-user", $3, user }
            /^sentinel monitor / && password != "" { print "sentinel auth-pass", $3, password }' "$conf" "$copied"
    ) && write_file "$copied" "$lines" || exit 1
    conf=$copied
}

# Valkey 8.0 has second names for three questions to a Sentinel. Other programs don't start with a rule for them. Only here is it
# known which program reads the file, also in an upgrade or a rollback.
deployed_lines() {
    if grep -q '^user .* +sentinel|master ' "$conf" && grep -qsiF get-primary-addr-by-name "$(command -v "$server")"; then
        sed '/^user .* +sentinel|master /s/$/ +sentinel|get-primary-addr-by-name +sentinel|primary +sentinel|primaries/' "$conf"
    else
        cat "$conf"
    fi
}

learned_lines() { # DIRECTIVES
    awk -v kept=" $1 " 'NF && index(kept, " " tolower($1) " ") && $2 !~ /^(auth|sentinel)-(user|pass)$/' "$copied"
}
