"""Settings for tests of node states."""

from hexhub import config


def settings_of(hub):
    return config.load({"UPSTREAM_ENABLED": "false"}, checkout=hub.folder)
