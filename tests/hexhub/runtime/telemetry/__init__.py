"""Tests of hexhub/runtime/telemetry."""
