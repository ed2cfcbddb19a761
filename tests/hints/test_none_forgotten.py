"""Each code whose hint has a command or an option is followed by a test.

A test follows a hint if it gives the code to `advised` or `Case` of `tests/kit/hints/advice.py`. For all hints,
`tests/unit/report/test_hints.py` checks that the parser accepts them.
"""

from __future__ import annotations

import ast
import fnmatch
import re

from tests.unit.report.printed_texts import ROOT, hints

from shardwright.app.options.run_options import CONSENTS
from shardwright.frontends.cli import main
from shardwright.report.codes import catalogue

VERBS = "|".join(main.commands.keys() - {"explain", "logs"})  # these only read, and mend nothing
TO_TYPE = re.compile(rf"\b(shardwright ({VERBS})|pyinfra -y)\b|(?<!\S)--[a-z]")

TYPED = "hints/test_first_steps.py"
ELSEWHERE = {
    f"{TYPED}::test_doing_what_the_hint_says_ends_the_problem": "spec-missing environment-exists drill-unconfirmed",
    f"{TYPED}::test_hints_lead_from_servers_that_do_not_run_to_the_deploy": "server-unreachable servers-not-running",
    f"{TYPED}::test_the_option_of_the_hint_allows_what_was_refused": " ".join(CONSENTS),
    "integration/sentinel/test_sentinel_mutations.py::"
    "test_a_replica_at_a_wrong_address_is_found_and_the_hint_repairs_it": "address-differs",
    "integration/ansible/test_ansible_lab.py::test_each_failure_has_its_code_and_can_be_repaired": "sudo-refused",
    "integration/ansible/test_inventory_commands.py::test_what_only_a_play_knows_is_named": (
        "ansible-variable-undefined password-env-missing"
    ),
    "integration/ansible/test_inventory_commands.py::"
    "test_a_closed_vault_of_another_group_does_not_matter_with_a_group": "ansible-inventory-failed",
    "integration/ansible/test_vaulted_keys.py::test_without_the_vaults_password_the_error_names_the_key": "tls-file",
    "released/test_upgrade.py::"
    "test_what_was_set_by_hand_is_named_and_the_hint_brings_the_former_default_back": "other-release",
    "integration/helm/test_defaults.py::test_the_password_and_the_image_of_the_first_install_stay": "password-missing",
    "integration/deploy/test_edits_lab.py::test_another_user": "user-changed",
    "integration/deploy/test_edits_lab.py::test_another_id_for_the_user": "user-id-conflict",
    "integration/deploy/test_edits.py::test_a_field_is_changed_and_reverted": "sentinel-port-changed",
    "integration/network/test_firewall_lab.py::test_one_server_behind_ufw": "drift-firewall",
    "integration/deploy/test_hosts_local.py::test_a_cluster_is_moved_to_other_paths_as_the_refusal_says": (
        "data-path-changed"
    ),
    "integration/deploy/test_hosts_local.py::test_damaged_data_is_kept_aside_and_given_back_by_another_member": (
        "data-damaged"
    ),
    "integration/pyinfra/test_inventory_lab.py::test_sentinels_from_a_pyinfra_inventory": "host-vanished",
    "integration/data_safety/test_two_sites_lab.py::test_the_hint_gives_each_shard_its_second_site": "domain-shared",
    "integration/data_safety/test_returning_host_lab.py::"
    "test_a_password_leaks_while_a_host_is_down_for_days": "member-behind password-retired",
    "integration/settings/test_replaced_values.py::test_the_lines_of_a_preview_keep_what_a_restart_would_drop": (
        "config-refused user-kept drift-user-rights"
    ),
    "integration/security/test_module_rules.py::"
    "test_a_command_that_a_script_was_refused_is_named_and_the_hint_allows_it": "command-refused",
    "integration/backup/test_shared_backups.py::test_each_keeps_and_gets_its_own_backups": "backup-of-another",
    "integration/data_safety/test_newest_copy.py::"
    "test_replicas_take_over_from_all_silent_primaries_and_these_follow_later": "shard-data",
    "integration/kubernetes/test_architectures.py::"
    "test_a_node_with_another_architecture_gets_its_engine_by_the_command_of_the_hint": "node-architecture",
}


def read_by_tests() -> set[str]:
    """The codes that tests give to `advised` or `Case`."""
    sources = (file.read_text(encoding="utf-8") for file in (ROOT / "tests").rglob("test_*.py"))
    nodes = (node for source in sources if "tests.kit.hints.advice" in source for node in ast.walk(ast.parse(source)))
    calls = (node for node in nodes if isinstance(node, ast.Call) and ast.unparse(node.func) in ("advised", "Case"))
    return {str(call.args[0].value) for call in calls if isinstance(call.args[0], ast.Constant)}


def test_no_hint_with_a_command_is_forgotten() -> None:
    to_type = {hint.place for hint in hints() if TO_TYPE.search(hint.words)}
    followed = read_by_tests() | set(" ".join(ELSEWHERE.values()).split())
    assert len(to_type) > 100
    assert {code for code in to_type if not fnmatch.filter(followed, code)} == set()
    assert followed <= catalogue().keys()


def test_the_other_tests_that_follow_hints_exist() -> None:
    for file, _, name in (test.partition("::") for test in ELSEWHERE):
        assert f"def {name}(" in (ROOT / "tests" / file).read_text(encoding="utf-8")
