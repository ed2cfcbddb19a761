"""The packages that the everyday commands may load. Imports take most of the time of a run that changes nothing.

If this fails, import the new code where its verb, mode or platform is chosen. To see who imports whom:
``python -X importtime -m shardwright.frontends.cli status``.
"""

import re
import subprocess
import sys

import pytest
from tests.kit.projects.environments import PYINFRA, SHARDWRIGHT
from tests.kit.projects.local_cluster import claimed

pytestmark = pytest.mark.engine

# A package allows its own modules, but not its subpackages. A module allows only itself.
STATUS = """
    shardwright adapters app app.data_safety app.health app.project.find_environment engines frontends frontends.cli
    imports.mark members members.causes members.causes.control members.replication members.replication.control
    members.security members.security.control members.settings members.settings.control model modes modes.cluster
    modes.cluster.control.observation modes.cluster.verify platforms platforms.hosts platforms.hosts.state
    platforms.kubernetes.pod_names report server spec spec.checks spec.local_files spec.model spec.schema spec.text
    spec.values
"""
VERIFY = f"""
    {STATUS} app.clients app.hosts app.options imports.source_url modes.cluster.control.canary_keys
    modes.cluster.control.migration.large_keys modes.cluster.control.migration.migrate_errors modes.cluster.control.proof
    platforms.hosts.blueprint platforms.hosts.bundle platforms.hosts.changes platforms.hosts.control
    platforms.hosts.firewall platforms.hosts.repository platforms.hosts.storage platforms.hosts.takeover rendering
"""
DEPLOY = f"""
    {VERIFY} app.deploy frontends.pyinfra modes.cluster.control modes.cluster.control.migration
    modes.cluster.control.phases modes.cluster.plan platforms.kubernetes.control.client.credential_plugin
"""
SPEC_LIBRARIES = {"annotated_types", "pydantic", "pydantic_core", "ruamel", "typing_extensions", "typing_inspection"}
CLIENT_LIBRARIES = {"cryptography", "hiredis", "redis"}
STATUS_LIBRARIES = {*SPEC_LIBRARIES, *CLIENT_LIBRARIES, "click"}
VERIFY_LIBRARIES = {*STATUS_LIBRARIES, "jinja2", "markupsafe", "rich"}


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    with claimed(tmp_path_factory.mktemp("cluster")) as local:
        result = local.run()
        assert result.proved, result
        yield local


def loaded_by(cluster, *command):
    variables = {**cluster.environ(), "PYTHONVERBOSE": "1"}
    done = subprocess.run(command, cwd=cluster.directory, env=variables, capture_output=True, text=True, timeout=240)
    assert done.returncode == 0, done.stdout
    return set(re.findall(r"^import '([\w.]+)' #", done.stderr, re.MULTILINE))


def libraries_in(modules):
    of_python = {*sys.stdlib_module_names, "_missing_stdlib_info"}  # the build of Python writes that one
    return {module.partition(".")[0] for module in modules} - of_python - {"shardwright"}


def not_allowed(modules, allowed_text):
    allowed = {name if name == "shardwright" else f"shardwright.{name}" for name in allowed_text.split()}
    ours = {module for module in modules if module.partition(".")[0] == "shardwright"}
    assert len(ours) > 100
    packages = {module.rpartition(".")[0] for module in ours}
    return sorted(module for module in ours - packages if not {module, module.rpartition(".")[0]} & allowed)


@pytest.mark.parametrize(
    ("verb", "packages", "libraries"),
    [("status", STATUS, STATUS_LIBRARIES), ("verify", VERIFY, VERIFY_LIBRARIES)],
    ids=["status", "verify"],
)
def test_a_check_loads_only_what_it_uses(cluster, verb, packages, libraries):
    modules = loaded_by(cluster, SHARDWRIGHT, verb, ".") - loaded_by(cluster, sys.executable, "-c", "")
    assert not_allowed(modules, packages) == []
    assert libraries_in(modules) - libraries == set()


def test_a_deploy_without_changes_loads_no_other_verb_mode_or_platform(cluster):
    modules = loaded_by(cluster, *cluster.words("cluster"))
    own_modules_of_pyinfra = loaded_by(cluster, PYINFRA, "-y", "@local", "exec", "--", "true")
    assert not_allowed(modules, DEPLOY) == []
    assert libraries_in(modules) - libraries_in(own_modules_of_pyinfra) - VERIFY_LIBRARIES == set()
