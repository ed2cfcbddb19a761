# shellcheck shell=sh disable=SC2034,SC2154
# The functions of repository.sh for apt. They use the host's proxy and logins. An installation needs packages.sh.

quoted() { printf '%s\n' "$said" | grep -E '^(E|W):|Depends:|Breaks:|Conflicts:|^Remv ' | tail -n 4 | tr -s '\n ' ' '; }

download() { # <URL> <file>
  said=$(timeout "$fetch_seconds" /usr/lib/apt/apt-helper -o Acquire::http::Timeout=20 download-file "$1" "$2" 2>&1) && return 0
  said=$(printf '%s\n' "$said" | grep '^E:' | head -n 1)
  return 1
}

private_settings() { # <name>: an apt.conf with its own lists and cache, and without the host's hooks
  mkdir -p "$place/$1/lists/partial" "$place/$1/cache/archives/partial" || exit 1
  printf '%s\n' '#clear APT::Update;' "Dir::State::lists \"$place/$1/lists\";" "Dir::Cache \"$place/$1/cache\";" \
    'Dir::Cache::srcpkgcache "";' 'Acquire::Languages "none";' 'Acquire::Retries "2";' 'Acquire::http::Timeout "20";'
}

open_repository() { # <source> <key>: reads the index and checks its signature
  mkdir empty && : >nothing && printf %s "$2" | base64 -d >key.gpg || exit 1
  printf 'deb [signed-by=%s arch=%s] %s\n' "$place/key.gpg" "$(dpkg --print-architecture)" "$1" >source.list
  {
    private_settings repository
    printf '%s\n' '#clear APT::Default-Release;' 'APT::Update::Error-Mode "any";' "Dir::State::status \"$place/nothing\";" \
      "Dir::Etc::sourcelist \"$place/source.list\";" "Dir::Etc::sourceparts \"$place/empty\";" \
      "Dir::Etc::preferences \"$place/nothing\";" "Dir::Etc::preferencesparts \"$place/empty\";"
  } >repository.conf
  # On the command line, because the host's settings must not switch the check off.
  said=$(timeout "$fetch_seconds" apt-get -q -c "$place/repository.conf" -o Acquire::AllowInsecureRepositories=false \
    -o Acquire::AllowWeakRepositories=false update 2>&1) && return 0
  case $said in
    *'GPG error'* | *'signature verification failed'*) unsigned "$1" "$(quoted)" ;;
    *'Failed to fetch'*) ;;
    *'is not signed'*) unsigned "$1" "$(quoted)" ;;
  esac
  unreadable "$1" "$(quoted)"
}

offered() { # <package>
  said=$(apt-cache -c "$place/repository.conf" madison "$1" 2>&1) || return 1
  printf '%s\n' "$said" | awk -v name="$1" '$1 == name && $2 == "|" { print $3 }'
}

is_installed() { dpkg-query -W -f '${db:Status-Abbrev}' -- "$1" 2>/dev/null | grep -q '^.i'; }

fetch_package() { # <source> <package> <version>
  mkdir "$2.download" || exit 1
  chown _apt "$2.download" 2>/dev/null # apt downloads as this user if it can
  said=$(cd "$2.download" && timeout 120 apt-get -q -c "$place/repository.conf" -o APT::Get::AllowUnauthenticated=false \
    download "$2=$3" 2>&1) || unreadable "$2 $3 of $1" "$(quoted)"
  mv "$2.download"/*.deb "packages/$2.deb" || exit 1
}

# Another package of the same version may sort lower, by its epoch or suffix. The plan has refused an older version.
install_options='--no-install-recommends --no-remove --allow-downgrades'

simulate() { # <option>...
  # shellcheck disable=SC2086
  said=$(timeout 240 apt-get -s -q -y -o Dir::Cache::srcpkgcache= "$@" install $install_options "$place"/packages/*.deb 2>&1)
}

try_files() { # <version>
  if ! simulate; then # The host's lists may be old, or missing.
    private_settings host >host.conf
    timeout 300 apt-get -q -c "$place/host.conf" update >/dev/null 2>&1
    simulate -c "$place/host.conf" || uninstallable "$1" "$(quoted)"
  fi
  printf '%s\n' "$said" | awk '/^Inst / && $3 ~ /^\[/ && !/local-deb/ { gsub(/[][()]/, ""); print "upgrade\t" $2 "\t" $3 "\t" $4 }'
}

# shellcheck disable=SC2086
install_files() { # <seconds to wait for locks>
  hold_services || return 1
  trap release_services EXIT
  (apt "$1" install $install_options "$place"/packages/*.deb) 2>first && return 0
  if grep -q apt-locked first; then cat first >&2 && return 1; fi
  refresh "$1"
  apt "$1" install $install_options "$place"/packages/*.deb
}
