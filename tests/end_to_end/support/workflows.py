"""Runs a generated workflow on a machine, as GitHub Actions, Forgejo Actions or GitLab CI would."""

import re

import yaml


def script_of(step, source):
    """The commands of a step. Actions have those that affect the workspace."""
    if "run" in step:
        return re.sub(r"(?m)^apt-get .*", "", step["run"])
    if step["uses"].startswith("actions/checkout@"):
        return f"cp -r {source}/. ."
    assert step["uses"].startswith("erlef/setup-beam@")
    mirror = step["with"]["hexpm-mirrors"]
    return f"export HEX_MIRROR={mirror}; mix local.rebar --force; mix local.hex --force"


def only_job(text):
    workflow = yaml.safe_load(text)
    (job,) = workflow.get("jobs", workflow).values()
    return job


def run_job(runner, job, source, secrets, variables=None):
    """A step receives the secrets that it names. A GitLab job has only `variables`."""
    exported, shared = runner.home / "exported", runner.environment | {"CI": "true"}
    shared |= variables or {}
    exported.touch()
    if steps := job.get("steps"):
        shared["GITHUB_ENV"] = str(exported)
    else:
        steps = [{"uses": "actions/checkout@"}, {"run": "\n".join(job["script"])}]
    for step in steps:
        shared |= dict(line.split("=", 1) for line in exported.read_text().splitlines())
        runner.environment = shared | {
            name: re.sub(r"\$\{\{ secrets\.(\w+) \}\}", lambda found: secrets[found[1]], value)
            for name, value in step.get("env", {}).items()
        }
        runner.run("set -e\n" + script_of(step, source))
