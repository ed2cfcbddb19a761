"""Which security fixes a version lacks, and which faults it has, from `data/releases.toml`.

Packages of a distribution contain fixes under their own suffix (``7.0.15-1~deb12u7``), which servers do not report. So
only the caller can tell whether the version is the whole truth.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from shardwright.engines.releases import PRODUCTS, release_data
from shardwright.engines.version import Version, VersionRange


@dataclass(frozen=True, slots=True)
class Advisory:
    """Security releases of one month: what they mend, and the first version that has them."""

    month: str
    flaws: str
    fixed: Version


@dataclass(frozen=True, slots=True)
class Fault:
    """A fault that can cost data: what the engine does, how to avoid it, and where it is described."""

    text: str
    advice: str
    source: str


def known_faults(product: str, version: Version) -> list[Fault]:
    """The faults that this version may have."""
    faults = []
    for row in release_data()[product].get("faults", ()) if product in PRODUCTS else ():
        if VersionRange.parse(row["versions"]).contains(version):
            faults.append(Fault(row["fault"], row["advice"], row["source"]))
    return faults


def newest_advisory(product: str, version: Version, *, cluster: bool) -> Advisory | None:
    """The last security releases that a version lacks, with the nearest version that lacks none; None if it lacks none.

    Args:
        product: that of the server.
        version: that of the server.
        cluster: whether it runs in cluster mode.
    """
    found = None
    for row in release_data()[product]["advisories"] if product in PRODUCTS else ():
        if row.get("cluster_only") and not cluster:
            continue
        if fixed := _first_fixed(found.fixed if found else version, row):
            found = Advisory(row["month"], row["flaws"], fixed)
    return found


def lacks_fixes(product: str, version: Version) -> bool:
    """Whether the table calls this version insecure in any mode. No hint recommends such a version."""
    return newest_advisory(product, version, cluster=True) is not None


def advisable(product: str, versions: str) -> str:
    """The given `engine.version` if it admits a release with all fixes; otherwise the nearest series that does."""
    wanted = VersionRange.parse(versions)
    advisory = newest_advisory(product, wanted.low, cluster=True)
    return versions if advisory is None or wanted.contains(advisory.fixed) else "{}.{}".format(*advisory.fixed.series)


def fixed_patch(product: str, version: Version, wanted: VersionRange, *, cluster: bool) -> Version | None:
    """The newest security release of this version's own series that `wanted` admits; None if there is no later one.

    So a range that is one exact version admits none. For the other arguments, see `newest_advisory`.
    """
    patch = None
    for row in release_data()[product]["advisories"] if product in PRODUCTS else ():
        if row.get("cluster_only") and not cluster:
            continue
        for fix in map(Version.parse, row["fixed"]):
            if fix.series == version.series and fix > (patch or version) and wanted.contains(fix):
                patch = fix
    return patch


def _first_fixed(version: Version, row: Mapping[str, Any]) -> Version | None:
    """None if the version has the fixes of this row, or the row says nothing about its series."""
    later = [fix for fix in map(Version.parse, row["fixed"]) if fix > version]
    unfixed = {Version.parse(number).series for number in row.get("unfixed", ())}
    if later and (later[0].series == version.series or version.series in unfixed):
        return later[0]
    return None
