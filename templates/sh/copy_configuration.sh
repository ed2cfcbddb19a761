# shellcheck shell=sh disable=SC2034,SC2154
# A program that rewrites its configuration gets a copy in its data directory. The copy has the deployed lines, and the lines
# that the program wrote into the last copy. Sentinels write passwords without quotes, but need quotes to read them.
copy_configuration() { # DIRECTIVES: what those lines begin with; sets conf to the copy
    copied=$data/started.conf
    lines=$(
        [ ! -f "$copied" ] || learned_lines "$1"
        cat "$conf" || exit 1
        [ ! -f "$copied" ] || awk '
            sub(/^sentinel sentinel-pass /, "") && FILENAME == ARGV[1] { password = $0 }
            sub(/^sentinel sentinel-user /, "") && FILENAME == ARGV[1] { user = $0 }
            /^sentinel monitor / && user != "" { print "sentinel auth-user", $3, user }
            /^sentinel monitor / && password != "" { print "sentinel auth-pass", $3, password }' "$conf" "$copied"
    ) && write_file "$copied" "$lines" || exit 1
    conf=$copied
}

learned_lines() { # DIRECTIVES
    awk -v kept=" $1 " 'NF && index(kept, " " tolower($1) " ") && $2 !~ /^(auth|sentinel)-(user|pass)$/' "$copied"
}
