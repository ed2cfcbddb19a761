"""Cuts the power of three lab hosts, and compares what comes back with plain servers. Prints one line a cut."""

import argparse
import sys

from tests.faults.power.command import add_options, play
from tests.faults.power.histories import MODES, PERSISTENCE, draw_cuts
from tests.kit.lab.disk import FILE_SYSTEMS


def main():
    parser = argparse.ArgumentParser("python -m tests.faults.power", description=__doc__)
    add_options(parser, cuts=16)
    add = parser.add_argument
    add("--mode", choices=MODES, help="instead of the seed's")
    add("--file-system", choices=FILE_SYSTEMS, help="instead of the seed's")
    add("--replicas", type=int, choices=(1, 2), help="instead of the seed's")
    add("--persistence", choices=PERSISTENCE, help="at the start of each series, instead of the seed's")
    add("--release", metavar="VERSION", help="judge this release, instead of the checkout")
    options = parser.parse_args()
    names = ("mode", "file_system", "replicas", "persistence")
    fixed = {name: getattr(options, name) for name in names if getattr(options, name)}
    verdicts = list(play(options, draw_cuts(options.seed, options.cuts, **fixed), options.release))
    return int(any(verdict.problems for verdict in verdicts))


if __name__ == "__main__":
    sys.exit(main())
