"""Scans packages for credentials in worker processes with time and memory limits.

An incomplete scan sets `ScanResult.why_not` and is never reported as clean.
"""
