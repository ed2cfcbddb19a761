"""Plays the workflows of docs/ci as GitHub and GitLab would: it picks the jobs of an event, and runs each in a fresh clone.

It knows only the keywords that these files use. Their syntax is judged by actionlint, in the static checks.
"""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path
from string import Template

import yaml
from tests.docs.pages import blocks
from tests.kit.projects.environments import ROOT, Result
from tests.kit.waiting import wait_for

DEPLOY = blocks((ROOT / "README.md").read_text("utf-8"), "python")[0]
LOCAL_INVENTORY = 'cache = [("@local", {"shardwright_address": "127.0.0.1"})]\n'
LOCAL_SPEC = """\
name: cache
engine: bundled
spread: none
replicas: 1
hosts: {{inventory: inventory.py, group: cache, ports: {ports}}}
ssh: {{sudo: false}}
service_manager: direct
user: ""
bus_offset: 10
paths: {{base: {root}/base}}
security: {{password: {{env: CACHE_PASSWORD}}}}
backup: {{to: {root}/backups}}
"""
"""A cluster on this machine. Its files are below `root`, outside of any clone."""
LIMIT = 600
"""Seconds for one step."""
NIGHTLY, WEEKLY = "17 3 * * *", "17 9 * * 2"


class Repository:
    """A Git repository with both workflows. With `wheel`, it has what their step "Install" needs."""

    def __init__(self, path: Path, *, wheel: bool = False) -> None:
        self.path, self.has_wheel = path, wheel
        self.write(".github/workflows/cache.yml", (ROOT / "docs/ci/github-actions.yml").read_text("utf-8"))
        self.write(".gitlab-ci.yml", (ROOT / "docs/ci/gitlab-ci.yml").read_text("utf-8"))
        if wheel:
            self.write("requirements/run.txt", (ROOT / "requirements/run.txt").read_text("utf-8"))
            build = [sys.executable, "-m", "pip", "wheel", "-q", "--no-deps", "--no-build-isolation"]
            subprocess.run([*build, "--wheel-dir", path / "wheels", ROOT], check=True, timeout=240)
        self.git("init", "-q", "-b", "main")

    def add_project(self, folder: str, inventory: str, spec: str) -> None:
        """Commit the README's project in this folder."""
        self.write(f"{folder}/inventory.py", inventory)
        self.write(f"{folder}/deploy.py", DEPLOY)
        self.write(f"{folder}/cache.yml", spec)
        self.commit()

    def write(self, name: str, text: str) -> None:
        (self.path / name).parent.mkdir(parents=True, exist_ok=True)
        (self.path / name).write_text(text, "utf-8")

    def commit(self) -> None:
        self.git("add", ".")
        self.git("-c", "user.name=test", "-c", "user.email=test@example.org", "commit", "-qm", "Change the project")

    def git(self, *words: str) -> None:
        subprocess.run(["git", *words], cwd=self.path, check=True, timeout=60)


class Job(Result):
    """A job that has run. `code` is that of its first step that failed, and `artifacts` has what it has uploaded."""

    def __init__(self, code: int, out: str, artifacts: Path) -> None:
        super().__init__(code, out, "")
        self.artifacts = artifacts

    @property
    def summary(self) -> str:
        """The Markdown on the job's page (GitHub), or among the files that the merge request links to (GitLab)."""
        files = [*self.artifacts.parent.glob("summary.md"), *self.artifacts.glob("*-plan.md")]
        return "".join(file.read_text("utf-8") for file in files)


@dataclass
class _Workspace:
    """The folders of one job, and its log."""

    root: Path

    def __post_init__(self) -> None:
        self.clone, self.temp, self.artifacts = self.root / "clone", self.root / "temp", self.root / "artifacts"
        self.log = self.root / "log"
        self.temp.mkdir()
        self.log.touch()

    def output(self) -> str:
        return self.log.read_text("utf-8", "replace")

    def upload(self, folder: str) -> None:
        if (self.clone / folder).exists():
            shutil.copytree(self.clone / folder, self.artifacts, dirs_exist_ok=True)


class Runner:
    """A runner inside the hosts' network, with an ssh key of its own. Each event returns its jobs that have run, by name.

    Attributes:
        secrets: the secrets of each environment, by name.
        only: the folder whose jobs run; empty for both.
        cancel_when: gets a job's log so far. The job is cancelled as soon as it returns something true.
        dry: whether the jobs are only picked. Each then ends with the code that `dry_codes` has for it, or with 0.
    """

    def __init__(self, repository: Repository, root: Path, secrets: dict[str, dict[str, str]], only: str = "") -> None:
        self.repository, self.root, self.secrets, self.only = repository, root, secrets, only
        self.cancel_when: Callable[[str], object] | None = None
        self.dry = False
        self.dry_codes: dict[str, int] = {}
        self._cancelled = False
        self._own_key = root / "home/.ssh/id_ed25519"
        self._own_key.parent.mkdir(parents=True)
        self._own_key.write_text("the runner's own")
        self._env = {name: value for name, value in os.environ.items() if re.match(r"(?i)pip_|ssl_|\w+_proxy", name)}
        self._env |= {
            "CI": "true",
            "HOME": str(root / "home"),
            "LANG": "C.UTF-8",
            "PATH": f"{Path(sys.base_prefix, 'bin')}:{os.defpath}",
            "PIP_COMPILE": "no",
            "XDG_CACHE_HOME": os.environ.get("XDG_CACHE_HOME", str(Path.home() / ".cache")),
        }

    def _play(self, name: str, steps: Callable[[_Workspace], int]) -> Job:
        if self.dry:
            return Job(self.dry_codes.get(name, 0), "", self.root)
        self._cancelled = False
        space = _Workspace(Path(tempfile.mkdtemp(prefix="job-", dir=self.root)))
        subprocess.run(["git", "clone", "-q", self.repository.path, space.clone], check=True, timeout=60)
        if not self.repository.has_wheel:
            (space.clone / ".venv").symlink_to(sys.prefix)
        job = Job(steps(space), space.output(), space.artifacts)
        print(f"--- the job {name}\n{job.out}exit {job.code}")
        assert [*self._own_key.parent.iterdir()] == [self._own_key]
        assert self._own_key.read_text() == "the runner's own"
        search = ["grep", "-rl", "--exclude-dir=.venv", "BEGIN .*PRIVATE KEY", space.root]
        assert subprocess.run(search, capture_output=True, text=True, check=False).stdout == ""
        return job

    def _is_left_out(self, script: str) -> bool:
        """Without a wheel, the environment of the tests stands in for the one that a job installs."""
        return not self.repository.has_wheel and bool(re.match(r"python[\d.]+ -m venv|\.venv/bin/pip", script))

    def _run(self, space: _Workspace, script: str, folder: str, env: Mapping[str, str]) -> int:
        file = space.root / "step.sh"
        file.write_text(script, "utf-8")
        with space.log.open("ab") as log:
            process = subprocess.Popen(
                ["env", "--default-signal", "bash", "-e", file],
                cwd=space.clone / folder,
                env=self._env | env,
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                start_new_session=True,
            )

        def is_cancelled_now() -> object:
            return self.cancel_when is not None and not self._cancelled and self.cancel_when(space.output())

        try:
            wait_for(lambda: process.poll() is not None or is_cancelled_now(), "the step has ended", LIMIT)
            if process.poll() is None:
                self._cancelled = True
                self._cancel(process)
        finally:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
        return process.wait()

    def _cancel(self, process: subprocess.Popen[bytes]) -> None:
        raise NotImplementedError


class GitHub(Runner):
    """GitHub Actions."""

    def pull_request(self, *, fork: bool = False) -> dict[str, Job]:
        source = "other/cache" if fork else "team/cache"
        return self._event("pull_request", {"github.event.pull_request.head.repo.full_name": source})

    def merge(self) -> dict[str, Job]:
        return self._event("push", {})

    def night(self) -> dict[str, Job]:
        return self._event("schedule", {"github.event.schedule": NIGHTLY})

    def week(self) -> dict[str, Job]:
        return self._event("schedule", {"github.event.schedule": WEEKLY})

    def by_hand(self, **inputs: str) -> dict[str, Job]:
        return self._event("workflow_dispatch", {f"inputs.{name}": value for name, value in inputs.items()})

    def _event(self, event: str, context: dict[str, str]) -> dict[str, Job]:
        workflow = yaml.safe_load((self.repository.path / ".github/workflows/cache.yml").read_text("utf-8"))
        trigger = workflow[True][event]  # YAML 1.1 reads `on` as true
        if event == "schedule":
            assert {"cron": context["github.event.schedule"]} in trigger
        context |= {"github.event_name": event, "github.repository": "team/cache"}
        jobs: dict[str, Job] = {}
        for key, job in workflow["jobs"].items():
            if "needs" in job and (job["needs"] not in jobs or jobs[job["needs"]].code != 0):
                continue
            if not _holds(job.get("if", "success()"), context):
                continue
            matrix = job.get("strategy", {}).get("matrix", {})
            for row in matrix.get("include") or [{"folder": folder} for folder in matrix.get("folder", [""])]:
                values = context | {f"matrix.{name}": value for name, value in row.items()}
                env = {name: _filled(text, values) for name, text in job["env"].items()}
                if self.only in ("", env["FOLDER"]):
                    name = f"{key} {row['folder']}".strip()
                    jobs[name] = self._job(name, job, env, values)
        return jobs

    def _job(self, name: str, job: dict, env: dict[str, str], context: dict[str, str]) -> Job:
        secrets = self.secrets.get(_filled(job.get("environment", ""), context), {})
        values = context | {f"env.{key}": value for key, value in env.items()}
        values |= {f"secrets.{key}": value.rstrip() for key, value in secrets.items()}

        def steps(space: _Workspace) -> int:
            values["runner.temp"] = str(space.temp)
            failure = 0
            for step in job["steps"]:
                condition = step.get("if", "success()")
                if not _holds(condition, values, failed=bool(failure), cancelled=self._cancelled):
                    continue
                if "upload-artifact" in step.get("uses", ""):
                    space.upload(_filled(step["with"]["path"], values))
                if "run" not in step or self._is_left_out(step["run"]):
                    continue
                variables = env | {key: _filled(text, values) for key, text in step.get("env", {}).items()}
                variables["RUNNER_TEMP"] = str(space.temp)
                variables["GITHUB_STEP_SUMMARY"] = str(space.root / "summary.md")
                folder = _filled(step.get("working-directory", "."), values)
                code = self._run(space, _filled(step["run"], values), folder, variables)
                values[f"steps.{step.get('id')}.outcome"] = "failure" if code else "success"
                failure = failure or code
            return failure

        return self._play(name, steps)

    def _cancel(self, process: subprocess.Popen[bytes]) -> None:
        """Only the step's own process gets the signals, as GitHub's "Workflow cancellation reference" says."""
        for number, seconds in ((signal.SIGINT, 7.5), (signal.SIGTERM, 2.5)):
            process.send_signal(number)
            with suppress(subprocess.TimeoutExpired):
                process.wait(seconds)


def _filled(text: str, context: Mapping[str, str]) -> str:
    """An expression is replaced as text. An unknown name, such as that of a missing secret, is empty."""
    return re.sub(r"\$\{\{ (\S+) }}", lambda match: context.get(match[1], ""), text)


def _holds(condition: str, context: Mapping[str, str], *, failed: bool = False, cancelled: bool = False) -> bool:
    facts = {"success()": not failed and not cancelled, "always()": True, "!cancelled()": not cancelled}

    def value(word: str) -> str:
        return word.strip("'") if word.startswith("'") else context.get(word, "")

    def is_true(term: str) -> bool:
        if term in facts:
            return facts[term]
        left, right = term.split(" == ")
        return value(left) == value(right)

    text = condition.removeprefix("${{ ").removesuffix(" }}")
    if "()" not in text and not facts["success()"]:
        return False
    return any(all(map(is_true, choice.split(" && "))) for choice in text.split(" || "))


class GitLab(Runner):
    """GitLab CI. It starts manual jobs, too. Each secret but the password is a variable of type File."""

    def pull_request(self, *, fork: bool = False) -> dict[str, Job]:
        projects = {"CI_MERGE_REQUEST_SOURCE_PROJECT_ID": "2" if fork else "1", "CI_MERGE_REQUEST_PROJECT_ID": "1"}
        return self._pipeline("merge_request_event", {}, CI_COMMIT_BRANCH="", **projects)

    def merge(self) -> dict[str, Job]:
        return self._pipeline("push", {})

    def night(self) -> dict[str, Job]:
        return self._pipeline("schedule", {})

    def week(self) -> dict[str, Job]:
        return self._pipeline("schedule", {"schedule": "deploy"})

    def by_hand(self, **inputs: str) -> dict[str, Job]:
        return self._pipeline("web", inputs)

    def _pipeline(self, source: str, given: dict[str, str], **more: str) -> dict[str, Job]:
        header, body = yaml.safe_load_all((self.repository.path / ".gitlab-ci.yml").read_text("utf-8"))
        inputs = {name: declared["default"] for name, declared in header["spec"]["inputs"].items()} | given
        document = _with_inputs(body, inputs)
        context = {"CI_PIPELINE_SOURCE": source, "CI_COMMIT_BRANCH": "main", "CI_DEFAULT_BRANCH": "main", **more}
        declared = {key: _extended(document, key) for key in document if key[0] != "." and "extends" in document[key]}
        jobs: dict[str, Job] = {}
        for stage in document["stages"]:
            has_failed = any(job.code for job in jobs.values())
            for key, job in declared.items():
                if job["stage"] != stage or (has_failed and job.get("needs") != []):
                    continue
                if not any(_rule_holds(rule["if"], context) for rule in job["rules"]):
                    continue
                for folder in job["parallel"]["matrix"][0]["FOLDER"] if "parallel" in job else [""]:
                    variables = job["variables"] | ({"FOLDER": folder} if folder else {})
                    if self.only in ("", variables["FOLDER"]):
                        name = f"{key} {folder}".strip()
                        jobs[name] = self._job(name, job, variables)
        return jobs

    def _job(self, name: str, job: dict, variables: dict) -> Job:
        environment = Template(job.get("environment", {}).get("name", "")).substitute(variables)
        secrets = self.secrets.get(environment, {})

        def steps(space: _Workspace) -> int:
            env = {"CI_PROJECT_DIR": str(space.clone), "CI_ENVIRONMENT_NAME": environment, **secrets}
            for key in secrets.keys() - {"CACHE_PASSWORD"}:
                (space.temp / key).write_text(secrets[key].rstrip())
                env[key] = str(space.temp / key)
            for key, value in variables.items():
                is_text = isinstance(value, dict) and value["expand"] is False
                env[key] = value["value"] if is_text else Template(value).safe_substitute(env)
            lines = [line for line in (*job["before_script"], *job["script"]) if not self._is_left_out(line)]
            # The runner's shell traps the signal, so it waits for the command that it has started.
            code = self._run(space, "\n".join(["trap 'exit 1' TERM", *lines]), ".", env)
            self._run(space, "\n".join(job["after_script"]), ".", env)
            artifacts = job.get("artifacts", {"paths": [], "when": ""})
            for path in artifacts["paths"] if code == 0 or artifacts["when"] == "always" else ():
                space.upload(Template(path).substitute(env))
            shutil.rmtree(space.temp)
            return code

        return self._play(name, steps)

    def _cancel(self, process: subprocess.Popen[bytes]) -> None:
        """All processes of the job get SIGTERM. In a container, each has 6 seconds."""
        os.killpg(process.pid, signal.SIGTERM)
        with suppress(subprocess.TimeoutExpired):
            process.wait(6)


def _with_inputs(value, inputs: Mapping[str, str]):
    """GitLab puts the inputs into the texts of the parsed document."""
    if isinstance(value, dict):
        return {key: _with_inputs(item, inputs) for key, item in value.items()}
    if isinstance(value, list):
        return [_with_inputs(item, inputs) for item in value]
    if isinstance(value, str):
        return re.sub(r"\$\[\[ inputs\.(\w+) ]]", lambda match: inputs[match[1]], value)
    return value


def _extended(document: dict, name: str) -> dict:
    """`extends` merges mappings, and replaces lists."""
    parents = document[name].get("extends", [])
    layers = [_extended(document, parent) for parent in ([parents] if isinstance(parents, str) else parents)]
    job: dict = {}
    for layer in (*layers, document[name]):
        for key, value in layer.items():
            job[key] = job.get(key, {}) | value if isinstance(value, dict) else value
    return job


def _rule_holds(condition: str, variables: Mapping[str, str]) -> bool:
    def value(word: str) -> str | None:
        return word.strip('"') if word.startswith('"') else variables.get(word.removeprefix("$"))

    comparisons = [term.split(" == ") for term in condition.split(" && ")]
    return all(value(left) == value(right) for left, right in comparisons)
