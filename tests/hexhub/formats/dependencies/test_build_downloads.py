"""The packages that are known to download further files."""

import pytest

from hexhub.formats.dependencies.build_downloads import describe_other_download


@pytest.mark.parametrize(
    "name", ["nerves_system_rpi4", "nerves_toolchain_aarch64_nerves_linux_gnu"]
)
def test_nerves_systems_and_toolchains_download_archives(name):
    assert "NERVES_DL_DIR" in describe_other_download(name)


@pytest.mark.parametrize("name", ["nerves", "nerves_system_br", "nerves_toolchain_ctng"])
def test_other_nerves_packages_download_nothing(name):
    assert describe_other_download(name) is None
