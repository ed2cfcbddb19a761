"""The pages of `docs/`. The wheel contains them, so that messages can refer to them on every machine."""

from __future__ import annotations

import re

from shardwright.app.project.files import source_directory

SECTIONS = {
    "addresses": ("network", "Addresses"),
    "backup-remote": ("backup", "Back up with restic or rclone"),
    "backup-schedule": ("backup", "Back up on a schedule"),
    "bundle": ("engines", "The bundled engine"),
    "ci": ("deploying", "Deploy from CI"),
    "drift": ("reports", "Find drift"),
    "drill": ("crash", "Failure drills"),
    "fact": ("pyinfra", "Read members and roles in your deploy"),
    "firewall": ("network", "Firewall"),
    "helm-backups": ("helm", "Back up and restore"),
    "image": ("helm", "Build the image"),
    "import-live": ("import", "Import from running servers"),
    "reboot": ("restart", "Patch and reboot hosts"),
    "reconcile": ("helm", "The reconciler"),
    "repository": ("engines", "Install the engine from its makers"),
    "rotating": ("users", "Change a password"),
    "selinux": ("systems", "SELinux and hardened hosts"),
    "settings": ("rolling", "Settings that need your consent"),
    "standalone": ("sentinel", "One server, or two"),
    "takeover": ("adopt", "Take over the servers where they run"),
}
"""Names that stand for a section: its page and its title. Hints use them, and released versions know most as pages."""


def page(name: str) -> str | None:
    """Return the text of a page by its name without suffix, such as ``growing``; None if there is no such page."""
    if name in SECTIONS:
        whole, title = SECTIONS[name]
        return f"## {title}\n{_sections(whole)[title]}"
    docs = source_directory() / "docs"
    pages = [*docs.glob("*.md"), *docs.glob("*.yaml"), *docs.glob("ci/*.yml")]
    return next((file.read_text("utf-8") for file in pages if file.stem == name), None)


def incidents_with(code: str) -> list[str]:
    """Return the titles of the sections of the page of incidents that name this code."""
    return [title for title, text in _sections("incidents").items() if f"`{code}`" in text]


def _sections(name: str) -> dict[str, str]:
    """The text below each second-level heading of a page, by its title."""
    _, *parts = re.split(r"(?m)^## (.*)\n", page(name) or "")
    return dict(zip(parts[::2], parts[1::2], strict=True))
