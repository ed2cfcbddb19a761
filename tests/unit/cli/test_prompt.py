"""`shardwright cli` on a machine without valkey-cli and redis-cli."""

from tests.kit.projects.quick_project import project_in


def test_no_prompt_opens_on_a_server_that_does_not_run(tmp_path):
    with project_in(tmp_path) as project:
        done = project.types('PATH=$(dirname "$(command -v shardwright)") shardwright cli cache')
    assert done.returncode != 0
    assert "[server-unreachable]" in done.stdout
    assert "hint: shardwright status" in done.stdout
