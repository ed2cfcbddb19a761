# shellcheck shell=sh disable=SC2154,SC2034,SC2016
# Reads the configuration of an old server, and makes it say what a server is now. Runs in dash and busybox, after old_server.sh.
# The last line of a directive counts, so lines are added at the end. Those that may stand only once become comments first.

config_lines() ( # <file> <depth>: its directives, with those of included files in their place; `#file PATH` names each file
  [ "$2" -le 8 ] && text=$(on_file "$old_user" "$1" cat 2>/dev/null) || exit 1
  printf '#file %s\n' "$1"
  printf '%s\n' "$text" | tr -d '\r' | sed 's/^[[:blank:]]*//; /^#/d; /^$/d' | while IFS= read -r line; do
    case $line in [Ii][Nn][Cc][Ll][Uu][Dd][Ee][[:blank:]]*) ;; *) printf '%s\n' "$line" && continue ;; esac
    pattern=$(in_old_dir "$(printf '%s\n' "$line" | value_in include)")
    as "$old_user" sh -c 'IFS=; for file in $1; do [ ! -e "$file" ] || printf "%s\n" "$file"; done' sh "$pattern" |
      while IFS= read -r file; do config_lines "$file" $(($2 + 1)) || exit 1; done || exit 1
  done
)

read_old_config() { old_lines='' && [ -n "$old_config" ] && old_lines=$(config_lines "$old_config" 0); }

# For awk: sets `name` and `value` from a line, without quotes.
directive='{
  name = tolower($1); sub(/^slaveof$/, "replicaof", name); sub(/^primary/, "master", name)
  value = $0; sub(/^[^ \t]+[ \t]*/, "", value); sub(/[ \t]+$/, "", value)
  if (value ~ /^(".*"|\047.*\047)$/) value = substr(value, 2, length(value) - 2)
}'

value_in() { awk -v wanted="$1" "$directive"' name == wanted { last = value } END { print last }'; } # <name>, on stdin

old_value() { printf '%s\n' "$old_lines" | value_in "$1"; }

quoted() { printf '"%s"\n' "$(printf %s "$1" | sed 's/["\\]/\\&/g')"; }

differing() { # <lines>: those whose value the old configuration does not have
  printf '%s\n' "$old_lines" '#wanted' "$1" | awk '
    BEGIN {
      n = split("appendonly=no,appendfsync=everysec,save=3600 1 300 100 60 10000,dbfilename=dump.rdb,replicaof=no one," \
        "appenddirname=appendonlydir,appendfilename=appendonly.aof,maxmemory=0,maxmemory-policy=noeviction", pairs, ",")
      while (n) { split(pairs[n--], pair, "="); has[pair[1]] = pair[2] }
    }
    $0 == "#wanted" { wanted = 1; next }
    '"$directive"'
    name == "dir" { sub(/\/+$/, "", value) }
    name == "maxmemory" && match(tolower(value), /[kmg]b?$/) {
      value = sprintf("%.0f", value * (RLENGTH == 2 ? 1024 : 1000) ^ index("kmg", tolower(substr(value, RSTART, 1))))
    }
    !wanted && name == "save" && saves++ && value != "" && has[name] != "" { value = has[name] " " value }
    # This pair of lines is never what is wanted: see `former_primary`.
    !wanted && name == "replicaof" && value == "no one" && has[name] != value { value = "undone" }
    !wanted { has[name] = value; next }
    # A relative directory stays the same, unless CONFIG SET may change it.
    name == "dir" && has[name] !~ /^\// && has["enable-protected-configs"] !~ /yes|local/ { next }
    name != "" && has[name] != value { if (name == "save" && value != "") print "save \"\""; print }'
}

data_lines() { # the lines with which the old server loads the files that the facts name, and takes that role
  [ -n "$old_dir" ] || return 0
  echo "dir $(quoted "$old_dir")"
  [ -z "$old_rdb" ] || echo "dbfilename $(quoted "$old_rdb")"
  if [ -n "$old_aof" ]; then
    printf '%s\n' 'appendonly yes' "appenddirname $(quoted "$old_aof_dir")" "appendfilename $(quoted "$old_aof")"
  else
    echo 'appendonly no'
  fi
  [ -n "$old_nodes" ] || echo "replicaof ${old_primary:-no one}"
}

# In Redis 7.0, `replicaof no one` does not undo an earlier line: the server copies whatever has that port on its own host.
former_primary() { # <lines to add>: the pattern of the lines that must become comments, if the server is to be a primary
  ! printf '%s\n' "$1" | grep -qx 'replicaof no one' || echo 'replicaof|slaveof'
}

edited() { # <pattern of the lines that become comments> <lines to add>; the file on stdin. The text never gets shorter.
  pattern=$1 awk 'ENVIRON["pattern"] != "" && tolower($0) ~ "^[ \t]*(" ENVIRON["pattern"] ")[ \t]" { printf "# replaced: " } 1'
  [ -z "$2" ] || printf '%s\n' '# Added by shardwright, from the running server' "$2"
  printf .
}

has_our_port() { # on stdin. A file without a port must be the main one, and look like a configuration.
  awk -v ours="$port" -v main="$1" "$directive"'
    name ~ /^(tls-)?port$/ { ports++; if (value == ours) found = 1 }
    name ~ /^(bind|dir|save|appendonly|requirepass|protected-mode|daemonize|logfile|replicaof)$/ { known = 1 }
    name == "include" && value ~ /redis|valkey/ { known = 1 }
    END { exit !(found || (!ports && known && main && ours == 6379)) }'
}

edit_stdin() { # <main or nothing> <pattern> <lines>: in place, and without cutting the file first
  [ "$old_user" = root ] || has_our_port "$1" </proc/self/fd/0 || return 1
  text=$(edited "$2" "$3" </proc/self/fd/0) && printf %s "${text%.}" 1<>/proc/self/fd/0 && sync -d /proc/self/fd/0
}

# The old server has named this file, and its user may control the path. If that user can't write the file, root does; but
# only if it is a configuration for our port, and if no link of that user leads to it.
edit_file() { # <file> <main or nothing> <pattern> <lines>
  if [ "$own_uid" = 0 ] && { [ "$old_user" = root ] || ! as "$old_user" test -w "$1"; }; then
    with_file "$1" edit_stdin "$2" "$3" "$4"
  else
    text=$(on_file "$old_user" "$1" cat && printf .) && text=$(printf %s "${text%.}" | edited "$3" "$4") &&
      printf %s "${text%.}" | as "$old_user" sh -c 'cat 1<>"$1" && sync -d "$1"' sh "$1"
  fi 2>/dev/null
}

amend_old_config() { # <pattern of the lines that become comments, or nothing> <lines to add>
  [ -n "$1$2" ] || return 0
  [ -z "$1" ] || printf '%s\n' "$old_lines" | sed -n '1d; s/^#file //p' | while IFS= read -r file; do
    ! on_file "$old_user" "$file" grep -qiE "^[[:blank:]]*($1)[[:blank:]]" || edit_file "$file" '' "$1" '' || exit 1
  done || return 1
  edit_file "$old_config" main "$1" "$2"
}

pin_old_config() { # sets `lacking`: what CONFIG SET or REPLICAOF have changed, and could not be added to the file
  lacking=
  [ -n "$old_dir" ] && read_old_config || return 0
  lacking=$(differing "$(data_lines)")
  amend_old_config "$(former_primary "$lacking")" "$lacking" && lacking= && return 0
  amend_old_config '' "$lacking" # an included file can't be changed, but the main one can still name the right data
  return 1
}
