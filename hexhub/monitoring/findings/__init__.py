"""The hub's one list of findings, for `doctor`, the overview, the admin API and the metric.

A check is a pure function from the released JSON of an operator route to findings. A node runs the
checks on itself. `doctor` runs the same functions for a node that cannot, so they accept the JSON of
every release.
"""
