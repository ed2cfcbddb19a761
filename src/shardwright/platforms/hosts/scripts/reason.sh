# shellcheck shell=sh
last_words() { # of a log on stdin, without those lines in which the server repeats its configuration
  tail -n 30 | grep -v '^>>>' | grep -E 'shardwright-guard:|[#*] |rror|denied|refused|FATAL' | tail -n 2
}

reason() { # <unit>: its last words
  journalctl -u "$1" -n 30 -o cat --no-pager 2>/dev/null | last_words
}
