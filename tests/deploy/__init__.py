"""Tests of images, manifests and generated configuration files."""
