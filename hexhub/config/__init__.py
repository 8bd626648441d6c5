"""The settings of a node: their sources, valid values and defaults."""

from hexhub.config.data_directories import (
    check_data_dir,
    find_checkout,
    find_home,
    make_data_dir,
)
from hexhub.config.example import example
from hexhub.config.loading import DEFAULT, Setting, check_listening, describe, load
from hexhub.config.reference import reference
from hexhub.config.settings import SETTINGS_FILE, Config, declared
from hexhub.config.values import STARS, Network, Secret

__all__ = [
    "DEFAULT",
    "SETTINGS_FILE",
    "STARS",
    "Config",
    "Network",
    "Secret",
    "Setting",
    "check_data_dir",
    "check_listening",
    "declared",
    "describe",
    "example",
    "find_checkout",
    "find_home",
    "load",
    "make_data_dir",
    "reference",
]
