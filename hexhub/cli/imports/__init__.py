"""The import pipeline, and the sources that it reads: `static`, `hub` and `phoenix`."""
