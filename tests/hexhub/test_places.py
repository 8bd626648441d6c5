"""Default and unusable data directories."""

from __future__ import annotations

import os
import subprocess
import sys
from pathlib import Path

import pytest

from hexhub.config import check_data_dir, data_directories, find_home, load, make_data_dir
from hexhub.errors import CannotStart
from hexhub.node.wiring.components import open_storage
from tests.ports import free_port


@pytest.fixture
def installed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """An empty current directory, of a program that was installed as a package."""
    monkeypatch.setattr(data_directories, "_ROOT", tmp_path / "site-packages")
    monkeypatch.chdir(tmp_path)
    return tmp_path


def test_a_checkout_stores_data_in_its_own_data_directory() -> None:
    assert find_home({"XDG_DATA_HOME": "/elsewhere"}) == data_directories.find_checkout() / "data"


@pytest.mark.parametrize(
    ("environ", "home"),
    [
        ({"HOME": "/home/mara"}, "/home/mara/.local/share/hexhub"),
        ({"HOME": "/home/mara", "XDG_DATA_HOME": "/big"}, "/big/hexhub"),
        ({"HOME": "/home/mara", "XDG_DATA_HOME": "relative"}, "/home/mara/.local/share/hexhub"),
        ({"HOME": "/", "STATE_DIRECTORY": "/var/lib/hub:/var/lib/other"}, "/var/lib/hub"),
        ({}, "/var/lib/hexhub"),
    ],
)
@pytest.mark.usefixtures("installed")
def test_an_installed_package_uses_a_fixed_data_directory(
    environ: dict[str, str], home: str
) -> None:
    assert find_home(environ) == Path(home)


def test_the_data_directory_of_an_earlier_version_is_found(installed: Path) -> None:
    (installed / "data" / "run").mkdir(parents=True)
    assert find_home({"HOME": "/home/mara"}) != installed / "data"
    (installed / "data" / "run" / "hex_hub1.lock").touch()
    assert find_home({"HOME": "/home/mara"}) == installed / "data"


def _refused(data_dir: str) -> str:
    config = load({"DATA_DIR": data_dir}, checkout=Path("/checkout"))
    with pytest.raises(CannotStart) as checked:
        check_data_dir(config)
    with pytest.raises(CannotStart) as created:
        make_data_dir(config)
    assert str(checked.value) == str(created.value)
    return str(checked.value)


def test_an_unusable_data_directory_is_reported_in_one_line(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    for path in ("file", "file/below"):
        assert f"{tmp_path}/file is a file. Set DATA_DIR" in _refused(f"{tmp_path}/{path}")
    assert "/proc/hexhub cannot be used: " in _refused("/proc/hexhub")


def test_checking_the_data_directory_creates_no_files(tmp_path: Path) -> None:
    config = load({"DATA_DIR": str(tmp_path / "a" / "b")}, checkout=Path("/checkout"))
    check_data_dir(config)
    assert os.listdir(tmp_path) == []
    make_data_dir(config)
    assert (tmp_path / "a" / "b").stat().st_mode & 0o777 == 0o700


@pytest.mark.release
@pytest.mark.skipif(os.getuid() != 0, reason="only root can give a directory away")
@pytest.mark.parametrize("command", [["serve"], ["config", "check"]])
def test_another_users_data_directory_is_a_one_line_permission_error(
    tmp_path: Path, command: list[str]
) -> None:
    theirs = tmp_path / "theirs"
    theirs.mkdir(mode=0o700)
    os.chown(theirs, 65534, 65534)
    # Root as any other user: without the right to pass permissions over.
    plain = ["setpriv", "--bounding-set", "-dac_override,-dac_read_search"]
    done = subprocess.run(
        [*plain, sys.executable, "-m", "hexhub", *command],
        cwd=data_directories.find_checkout(),
        env={"DATA_DIR": str(theirs), "PORT": str(free_port()), "PATH": os.environ["PATH"]},
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 1, done
    output = done.stdout + done.stderr
    assert len(output.splitlines()) == 1, output
    assert f"{theirs} cannot be used: permission denied" in output


async def test_unusable_storage_path_is_a_startup_error(tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    config = load({"STORAGE_PATH": "file/objects"}, checkout=tmp_path)
    with pytest.raises(CannotStart, match=r"Not a directory\. Set STORAGE_PATH"):
        await open_storage(config)
