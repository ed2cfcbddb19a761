# shellcheck shell=sh disable=SC2034,SC2154
# The functions of repository.sh for dnf. dnf.sh comes before this text, and for an installation packages.sh, too.
# Redis doesn't sign its index, so each package is checked, with an rpm database that has only the pinned key.
# The host's own would accept any key that it knows.

quoted() { printf '%s\n' "$said" | grep . | tail -n 5 | tr -s '\n ' ' '; }

download() { # <URL> <file>
  said=$(
    proxy=$(sed -n 's/^proxy *= *//p' /etc/dnf/dnf.conf 2>/dev/null | tail -n 1)
    case $proxy in *://*) export http_proxy="$proxy" https_proxy="$proxy" ;; esac
    curl -fsSLg --connect-timeout 20 --max-time "$fetch_seconds" -o "$2" "$1" 2>&1
  )
}

query() { # <argument>...: asks only this repository
  timeout "$fetch_seconds" dnf -q --noplugins --setopt=reposdir="$place/repos" --setopt=cachedir="$place/cache" --setopt=logdir="$place" \
    --setopt=persistdir="$place/state" --disableexcludes=all --repo=shardwright repoquery --arch="$(uname -m),noarch" "$@" \
    2>"$place/errors" && return 0
  said=$(cat "$place/errors")
  said=$(quoted)
  return 1
}

open_repository() { # <URL> <key>
  mkdir repos keys && printf %s "$2" | base64 -d >key.asc || exit 1
  printf '%s\n' '[shardwright]' name=shardwright "baseurl=$1" module_hotfixes=1 skip_if_unavailable=0 repo_gpgcheck=0 \
    timeout=20 retries=2 >repos/shardwright.repo
  said=$(rpmkeys --dbpath "$place/keys" --import key.asc 2>&1) ||
    refuse repository-key-unreadable "rpm does not accept the key: $(quoted)" "ask the publisher for a current key"
}

offered() { query --qf '%{version}-%{release}\n' "$1"; } # <package>

fetch_package() { # <URL> <package> <version>
  file=$place/packages/$2.rpm
  query --location "$2-$3" >location || unreadable "$1" "$said"
  location=$(grep :// location | tail -n 1)
  [ -n "$location" ] || unreadable "$2 $3 of $1" "it is not in the index"
  download "$location" "$file" || unreadable "$location" "$said"
  said=$(rpmkeys --dbpath "$place/keys" --define '_pkgverify_level all' --checksig "$file" 2>&1)
  case $said in *': digests signatures OK') ;; *) unsigned "$location" "${said##*: }" ;; esac
  found=$(rpm --dbpath "$place/keys" -qp --qf '%{NAME}-%{VERSION}-%{RELEASE}' "$file")
  [ "$found" = "$2-$3" ] || unreadable "$location" "it is $found, and the index says $2-$3"
}

with_files() { # <option>...: the host's rpm database lacks the key, and `fetch_package` has checked the signatures
  dnf_with "$@" --setopt=localpkg_gpgcheck=0 --disablerepo='shardwright-*' install "$place"/packages/*.rpm
}

try_files() { # <version>
  patience=120
  with_files --assumeno && return 0
  [ $? != "$locked" ] || refuse dnf-locked "$(dnf_complaints)" "wait until that process has ended, then run again"
  case $said in
    *'Operation aborted'*) ;;
    *'No match for argument'*)
      refuse package-pinned "an exclude keeps dnf from installing the engine $1" \
        "remove the engine from exclude or excludepkgs in /etc/dnf/dnf.conf"
      ;;
    *) uninstallable "$1" "$(quoted)" ;;
  esac
  printf '%s\n' "$said" | awk '/^[^ ]/ { on = /^Upgrading/ } on && /^ / && NF > 4 && $4 != "@commandline" { print $1, $3 }' |
    while read -r name new; do
      printf 'upgrade\t%s\t%s\t%s\n' "$name" "$(rpm -q --qf '%{VERSION}-%{RELEASE}\n' "$name" | head -n 1)" "$new"
    done
}

install_files() { # <seconds to wait for locks>
  patience=$1
  with_files -y && return 0
  [ $? != "$locked" ] || dnf_refused "$locked" install
  with_files -y --refresh || dnf_refused $? install # dnf's lists may name files that the mirror has replaced
}
