"""The import pipeline, and the sources that it reads: `static`, `hub` and `phoenix`.

Sources only read. Changes that no import made are derived from the package's audit log
(`domain/publishing/import_history.py`).
"""
