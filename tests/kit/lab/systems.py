"""Lab hosts with the parts in which other systems differ from Debian: SELinux, and the Rust programs of Ubuntu."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager

from tests.kit.lab.guest import own_kernel
from tests.kit.lab.lab import LabHost

# The programs get sid's C library for themselves. To install it would need a systemd that does not boot on cgroup v1.
RUST = """\
set -e
sources=/etc/apt/sources.list.d
sed -n '1,/^$/p' $sources/debian.sources | sed 's/^Suites:.*/Suites: sid/' >$sources/sid.sources
apt-get update -q
sid=/usr/lib/sid
mkdir $sid && cd $sid
apt-get download -q sudo-rs/sid rust-coreutils/sid
apt-get download -q libc6/sid libgcc-s1/sid libselinux1/sid libssl3t64/sid libsystemd0/sid libpcre2-8-0/sid
rm $sources/sid.sources
apt-get install -qy patchelf
for package in *.deb; do dpkg-deb -x $package .; done
libraries=$(dirname $sid/usr/lib/*/libc.so.6)
for program in usr/bin/sudo-rs usr/bin/coreutils; do
    patchelf --set-interpreter $libraries/ld-linux*.so.? --force-rpath --set-rpath $libraries $(readlink -f $program)
done
chmod 4755 usr/bin/sudo-rs
cp /bin/ln .
replace() { # PROGRAM REPLACEMENT
    dpkg-divert --quiet --local --no-rename --divert "$1.replaced" "$1"
    ./ln -Lf "$2" "$1"
}
replace /usr/bin/sudo usr/bin/sudo-rs
names=$(usr/bin/coreutils --list)
for program in $(dpkg -L coreutils | grep -E '^(/usr)?/s?bin/.'); do
    if echo "$names" | grep -qxF "${program##*/}"; then replace "$program" usr/bin/coreutils; fi
done
"""
SELINUX_PACKAGES = ("selinux-policy-default", "policycoreutils", "auditd")
# The disk is made without labels. So the first process labels it, and systemd then loads the policy.
SELINUX_BOOT = """\
sed -i 's/^SELINUX=.*/SELINUX=enforcing/' /etc/selinux/config
mount -t proc proc /proc
setfiles -F -e /proc -e /dev /etc/selinux/default/contexts/files/file_contexts /
umount /proc
"""


def use_rust_programs(host: LabHost) -> None:
    """Put Debian sid's sudo-rs and Rust coreutils in the place of sudo and GNU coreutils."""
    host.exec(RUST, timeout=900)


@contextmanager
def enforcing_selinux(host: LabHost) -> Iterator[None]:
    """Boot the host with a kernel of its own that enforces Debian's policy. Then only `host.ssh` reaches it."""
    with own_kernel(host, *SELINUX_PACKAGES, before_init=SELINUX_BOOT):
        yield
