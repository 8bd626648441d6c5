"""The demo runs without a network, verifies its steps, and leaves nothing behind."""

import os
import re
import signal
import subprocess
import tempfile
from dataclasses import replace

import pytest

from hexhub.formats.crypto import signing_key
from hexhub.formats.packages import tarball
from hexhub.runtime.local.nodes import nodes
from scripts import demo
from scripts.sample_packages import EXAMPLES, pack
from scripts.temporary_hub import StepFailed
from tests.end_to_end.support.clean import Machine
from tests.end_to_end.support.mix import mix_home, require_mix
from tests.support.node import ROOT
from tests.support.own_network import own_network

pytestmark = pytest.mark.release


def results(text):
    return [re.sub(r"node\d", "NODE", each) for each in re.findall(r"(?m)^ok +\S+ s  (.*)", text)]


@pytest.fixture
def machine(tmp_path):
    require_mix()
    return Machine(tmp_path / "home", tmp_path, {"MIX_HOME": mix_home()})


@pytest.mark.mix
def test_the_demo_matches_the_readme_and_mix_compiles_its_packages(tmp_path, machine):
    (temporary := tmp_path / "t").mkdir()
    foreign = {"DATA_DIR": str(temporary / "real"), "HEXHUB_HUB": "http://127.0.0.1:1"}
    environment = os.environ | foreign | {"TMPDIR": str(temporary)}
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.PIPE, "text": True}
    with (
        own_network(),
        subprocess.Popen([ROOT / "scripts/demo.sh"], env=environment, **pipes) as process,
    ):
        try:
            printed = ""
            while "Ctrl-C" not in printed:
                line = process.stdout.readline()
                assert line, process.stderr.read()
                printed += line
            assert not [each for each in nodes(ROOT / "data") if str(temporary) in each.data_dir]
            url, password = re.search(r"(http\S+)/login as demo, password (\w+)", printed).groups()
            body = '{"name": "mix", "permissions": [{"domain": "repositories"}]}'
            created = machine.run(
                f"curl -fsS -u demo:{password} -H Content-Type:application/json -d '{body}' {url}/api/keys"
            )
            machine.environment["HUB_KEY"] = re.search(r'"secret": ?"(\w+)"', created)[1]
            built = machine.run(f"""
                curl -fsSO {url}/hexhub-setup && mix new shop && cd shop
                sed -i 's/# {{:dep_from_hexpm.*/{{:storefront, "~> 0.1", repo: "acme"}}/' mix.exs
                escript ../hexhub-setup acme --yes --no-install && mix deps.get
                mix run -e 'IO.inspect(Storefront.check_out("Acme Inc.", 7, [{{2, 450}}]))'
            """)
        finally:
            process.send_signal(signal.SIGINT)
        assert (process.communicate(), process.returncode) == (("", ""), 0)
        assert machine.try_run(f"curl -sS {url}/health").code == 7

    assert results(printed) == results((ROOT / "README.md").read_text()) != []
    assert ("due: 900" in built, "acme-inc-7.pdf" in built) == (True, True)
    assert list(temporary.iterdir()) == []


@pytest.mark.mix
@pytest.mark.parametrize("name", ["slugs", "initials", "invoices"])
def test_a_sample_has_the_metadata_that_mix_builds(tmp_path, machine, name):
    machine.run(f"cp -r {EXAMPLES / name} . && cd {name} && mix hex.build -o ../built.tar")
    ours, built = map(tarball.read, (pack(name).tarball, (tmp_path / "built.tar").read_bytes()))
    ignored = dict.fromkeys(["files", "build_env"])  # the latter is the version of Hex
    assert ours.metadata | ignored == built.metadata | ignored


def test_a_wrong_result_fails_the_demo(tmp_path, monkeypatch, capsys):
    def steps(upstream, members):
        sample, node = pack("slugs"), members[0]
        upstream.build([sample])
        upstream.start()
        del node.settings["HEXHUB_CLUSTERING_ENABLED"], node.settings["HEXHUB_CLUSTER_NODES"]
        demo.start(node)
        key = demo.create_key(node)
        with pytest.raises(StepFailed, match="invalid registry entry"):
            node.fetch(sample, key, signing_key.public_key_pem(signing_key.generate()))
        node.fetch(replace(sample, tarball=b"other"), key, node.download("/repo/public_key"))
        yield "Fetched"

    monkeypatch.setattr(demo, "run_steps", steps)
    monkeypatch.setattr(demo, "SIGNALS", ())
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))

    assert demo.main(["--exit"]) == 1

    printed = capsys.readouterr()
    assert (printed.out, "wrong tarball" in printed.err) == ("", True)
    assert list(tmp_path.glob("hexhub-demo-*")) == []
