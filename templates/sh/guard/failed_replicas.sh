# shellcheck shell=sh disable=SC2154
# --- which replicas were down before an outage -----------------------------------------------------------------------------

# If a primary's disk is lost in an outage, only the lists of the other nodes show that its replica had failed before. They forget
# that as soon as they meet the replica again. So a start after a crash notes it, for the run that would promote the replica.
# Each line has its ID, the time of its last answer, and the time of the note. Earlier notes stay, in case of a second outage.
note_failed_replicas() {
    [ -f "$running" ] && grep -qs 'slave,fail' "$nodes" || return 0
    notes=$data/.shardwright-failed
    failures=$(
        tail -n 200 "$notes" 2>/dev/null
        awk -v now="$(date +%s)" '
            NR == FNR { well[$1] = $3 !~ /(^|,)fail/; next }
            $3 ~ /slave,fail(,|$)/ && well[$4] && $6 > 0 { printf "%s %.0f %s\n", $1, $6 / 1000, now }' "$nodes" "$nodes"
    )
    write_file "$notes" "$failures"
}
