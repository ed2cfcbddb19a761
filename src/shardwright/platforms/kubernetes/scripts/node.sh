# shellcheck shell=sh disable=SC2154
# Prepares a Kubernetes node for pods of a cluster. `nodes` writes `image=...` and `digest=...` above this text, and calls a function
# below it. Runs in dash and busybox.
set -u

row() { printf '%s\t%s\n' "$1" "$(printf %s "$2" | tr '\n\t' '  ')"; }

refuse() { # CODE WHAT-IS HINT
    printf '[%s] %s; hint: %s\n' "$1" "$2" "$3" >&2
    exit 1
}

containerd() { # ARGUMENT...: the client of the containerd that the kubelet uses, in the kubelet's namespace
    if [ -z "${client-}" ]; then
        # Try plain ctr last: on a k3s node it may belong to Docker, and the kubelet does not use Docker's containerd.
        for client in 'k3s ctr' '/var/lib/rancher/rke2/bin/ctr --address /run/k3s/containerd/containerd.sock' \
            'microk8s ctr' ctr ''; do
            # shellcheck disable=SC2086  # several words
            [ -z "$client" ] || ! $client version >/dev/null 2>&1 || break
        done
    fi
    [ -n "$client" ] || return 1
    # shellcheck disable=SC2086
    $client --namespace k8s.io "$@"
}

chosen() { # FILE: its value; of several words, the one in brackets
    sed 's/.*\[\(.*\)\].*/\1/' "$1" 2>/dev/null
}

look() { # one line a fact
    row arch "$(uname -m)"
    row hostname "$(hostname)"
    row clock "$(date +%s)"
    row overcommit "$(chosen /proc/sys/vm/overcommit_memory)"
    row huge_pages "$(chosen /sys/kernel/mm/transparent_hugepage/enabled)"
    row nfs "$(PATH=$PATH:/usr/sbin:/sbin command -v mount.nfs4)"
    if words=$(containerd images list "name==$image" 2>&1); then
        row image "$(printf '%s\n' "$words" | awk -v name="$image" '$1 == name { print $3 }')"
        case $words in *io.cri-containerd.pinned=pinned*) row pinned yes ;; *) row pinned no ;; esac
    else
        row containerd "${words:-there is no ctr}"
    fi
}

write() { # PATH TEXT: whole or not at all
    mkdir -p "$(dirname "$1")" && printf '%s\n' "$2" >"$1.new" && sync -d "$1.new" && mv -f "$1.new" "$1" && sync -d "${1%/*}"
}

set_kernel() { # now, and after each boot
    comment='# Written by shardwright for the servers in the pods of this node.'
    echo 1 >/proc/sys/vm/overcommit_memory &&
        write /etc/sysctl.d/60-shardwright.conf "$comment
vm.overcommit_memory = 1" || return 1
    pages=/sys/kernel/mm/transparent_hugepage/enabled
    [ ! -e $pages ] || echo madvise >$pages && write /etc/tmpfiles.d/shardwright.conf "$comment
w $pages - - - - madvise"
}

install_nfs() {
    if command -v apt-get >/dev/null; then
        set -- env DEBIAN_FRONTEND=noninteractive apt-get -q -y -o DPkg::Lock::Timeout=120 install nfs-common
    elif command -v dnf >/dev/null; then
        set -- dnf -q -y install nfs-utils
    elif command -v apk >/dev/null; then
        set -- apk add nfs-utils
    else
        refuse node-no-nfs "there is no mount.nfs4, and none of apt-get, dnf and apk to install it" "install the NFS client by hand"
    fi
    said=$("$@" 2>&1) || refuse node-no-nfs "$*: $(printf '%s\n' "$said" | tail -n 2)" "install the NFS client by hand"
}

give_directory() ( # PATH USER:GROUP: from inside, because the owner of its parent may replace it with a link
    parent=$(readlink -f "${1%/*}/") && mkdir -p "$1" && cd "$1" || exit 1
    [ "$(readlink /proc/self/cwd)" = "${parent%/}/${1##*/}" ] || { echo "$1 was replaced by a link"; exit 1; }
    chown "$2" . && chmod 00770 .
)

make_directory() { # PATH POD USER:GROUP: for a new volume. Without a POD, any pod may get it, so it must be empty.
    [ -d "${1%/*}/" ] ||
        refuse volume-directory-failed "there is no directory ${1%/*}" "mount its disk, create it, or correct kubernetes.storage"
    [ ! -L "$1" ] || refuse volume-directory-failed "$1 is a symbolic link" "remove the link"
    if [ -z "$2" ] && [ -e "$1" ] && ! said=$(ls -A "$1" 2>&1); then
        refuse volume-directory-failed "$1 may have the data of an earlier volume: $said" "log in as root, or as a user with sudo"
    elif [ -n "$(ls -A "$1" 2>/dev/null)" ]; then
        [ -n "$2" ] || refuse volume-directory-used "$1 has the data of an earlier volume" "move it away, or delete it"
    elif [ "$(stat -c %u:%g:%a "$1" 2>/dev/null)" != "$3:770" ]; then
        said=$(give_directory "$1" "$3" 2>&1) ||
            refuse volume-directory-failed "$1: $said" "log in as root, or as a user with sudo"
        row made "$1"
    fi
}

import_image() { # DIRECTORY: the image's archive is in the script, behind the last line that is run
    sed -n '/^#payload$/,/^#end of payload$/p' "$1/script" | sed '1d;$d' | base64 -d | gzip -d >"$1/image.tar" || return 1
    said=$(containerd images import "$1/image.tar" 2>&1) || refuse image-not-imported "ctr images import: $said" "see the node's containerd"
    said=$(containerd images label "$image" io.cri-containerd.pinned=pinned 2>&1) ||
        refuse image-not-imported "ctr images label: $said" "see the node's containerd"
}
