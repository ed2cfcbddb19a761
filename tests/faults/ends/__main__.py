"""Ends real runs at one of their effects, crashes a server, and judges what clients find. Prints one line a run."""

import argparse
import sys

from tests.faults.ends.changes import CHANGES, EDITS, FRONT_ENDS, MODES, PLATFORMS
from tests.faults.ends.command import open_site
from tests.faults.ends.ending import ENDINGS
from tests.faults.ends.hosts import Hosts
from tests.faults.ends.search import THEN, Search


def main():
    parser = argparse.ArgumentParser("python -m tests.faults.ends", description=__doc__)
    add = parser.add_argument
    add("--on", choices=PLATFORMS, default="loopback")
    add("--mode", choices=MODES, default="cluster")
    add("--seed", type=int, default=1, help="chooses all that the options leave open")
    add("--runs", type=int, help="default: one for each family of changes")
    add("--change", choices=CHANGES, nargs="+", default=list(CHANGES), metavar="NAME", help=", ".join(CHANGES))
    add("--by", choices=FRONT_ENDS, help="what deploys the edits")
    add("--ending", choices=ENDINGS)
    effects = parser.add_mutually_exclusive_group()
    effects.add_argument("--effect", type=int, metavar="NUMBER", help="0 lets the run finish, and lists its effects")
    effects.add_argument("--every-effect", action="store_true", help="one run for each effect of each change")
    add("--at", metavar="PATTERN", help="count only the effects that match")
    add("--crash", choices=(*Hosts.crashes, "none"))
    add("--then", choices=THEN, help="the commit of the second run")
    add("--node-timeout", type=int, default=5, metavar="SECONDS")
    add("--release", metavar="VERSION", help="judge this release, instead of the checkout")
    options = parser.parse_args()
    names = ("ending", "effect", "at", "crash", "then", "by")
    fixed = {name: getattr(options, name) for name in names if getattr(options, name) is not None}
    changes = [CHANGES[name] for name in options.change]
    if options.by:
        options.on = FRONT_ENDS[options.by]
        changes = [change for change in changes if change in EDITS]
    has_failed = False
    with open_site(options.on, options.mode, release=options.release, node_timeout=options.node_timeout) as site:
        search = Search(site, options.seed, changes, **fixed)
        if not search.changes:
            parser.error(f"mode {options.mode} on {options.on} has none of these changes")
        if options.crash not in (*site.crashes, "none", None):
            parser.error(f"the crashes on {options.on} are: {', '.join(site.crashes)}")
        runs = options.runs or len({change.family for change in search.changes})
        for verdict in search.every_effect() if options.every_effect else map(search.sample, range(1, runs + 1)):
            print(verdict, flush=True)
            for number, effect in enumerate(verdict.effects if options.effect == 0 else (), 1):
                print(f"  {number} {effect}", flush=True)
            has_failed |= bool(verdict.problems)
    return int(has_failed)


if __name__ == "__main__":
    sys.exit(main())
