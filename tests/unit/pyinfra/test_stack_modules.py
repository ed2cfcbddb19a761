"""pyinfra finds the same lines in the call stack, without a search through all modules."""

import subprocess
import sys

PROGRAM = """
import os, sys, types
import pyinfra.api.operation
from pyinfra.api.util import get_operation_order_from_stack
from shardwright.frontends.pyinfra.stack_modules import cache_modules_of_stack

resolved, realpath = [], os.path.realpath
os.path.realpath = lambda path, **options: resolved.append(path) or realpath(path, **options)
script, cached = sys.argv[1:]

def verb():
    if cached == "yes":
        cache_modules_of_stack()
    return get_operation_order_from_stack(types.SimpleNamespace(current_deploy_filename=script))

names = {"__file__": script, "verb": verb}
exec(compile(open(script).read(), script, "exec"), names)
print(len(resolved), *names["order"])
"""


def test_the_order_of_an_operation_is_the_same_and_no_path_is_resolved(tmp_path):
    script, program = tmp_path / "deploy.py", tmp_path / "program.py"
    script.write_text("\n\norder = verb()\n")
    program.write_text(PROGRAM)

    def run(cached):
        words = [sys.executable, program, script, cached]
        return subprocess.run(words, capture_output=True, text=True, timeout=120, check=True).stdout.split()

    (_, *plain_order), (paths, *order) = run("no"), run("yes")
    assert order == plain_order
    assert order[0] == "3"
    assert paths == "0"
