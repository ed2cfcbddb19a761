"""What a proved run should not have left. It knows no list of temporary settings: it compares all of them."""

from __future__ import annotations

from contextlib import suppress

from tests.faults.ends.site import SECRETS, USERS

SNAPSHOTS = (b"REDIS0", b"VALKEY")


def leftovers(site):
    return [*_settings(site), *_passwords(site), *_snapshots(site)]


def _settings(site):
    commit, members = site.commit, site.members
    wanted = site.usual | {
        "maxmemory-samples": str(commit.samples),
        "tcp-backlog": str(commit.backlog),
        "appendonly": "yes" if commit.aof else "no",
        "users": site.usual["users"] | set(USERS),
        "keys": [],
    }
    # With one replica, the primary must go on without it.
    if site.mode == "sentinel" and site.replicas == 1:
        wanted |= {"min-replicas-to-write": "0", "min-slaves-to-write": "0"}
    places = {}
    for place in (*members.places, *members.sentinels):
        settings = members.settings(place)
        # A spare may be held, and a new one gets the settings when it joins.
        if members.is_spare(place):
            settings = {"users": settings["users"]}
        # A deploy leaves users alone that the spec does not name.
        if "users" in settings and not commit.users:
            settings["users"] |= set(USERS)
        for name, value in settings.items():
            # A new series has new settings.
            if name in wanted and value != wanted[name]:
                places.setdefault(f"{name} is {value!r}, not {wanted[name]!r}", []).append(place)
    return [f"{difference} on {where}" for difference, where in places.items()]


def _passwords(site):
    # Only `retired` takes a password away from clients, so a reverted commit leaves it.
    if site.commit.password == "first":
        return
    members = site.members
    is_wanted = site.commit.password in ("second", "swapped")
    places = (*members.places, *members.sentinels)
    if wrong := [place for place in places if members.accepts(place, SECRETS["NEXT_PASSWORD"]) != is_wanted]:
        yield f"the second password is {'refused' if is_wanted else 'accepted'} by {wrong}"


def _snapshots(site):
    """All backups are encrypted, so any snapshot on the control machine is a plaintext copy."""
    for path in (*site.directory.glob("tmp/**/*"), *site.directory.glob("backups/**/*")):
        if path.is_file():
            with suppress(FileNotFoundError), path.open("rb") as file:
                if file.read(6) in SNAPSHOTS:
                    yield f"{path.relative_to(site.directory)} is a plaintext snapshot"
