"""Configuration as code: exporting, planning and applying hub.yaml.

Comparing the file with the tables, item by item, yields steps (`steps.py`). One transaction runs up
to 500 of them, and `batches.py` applies a larger plan.
"""
