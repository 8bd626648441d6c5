"""Tests of the operator routes."""
