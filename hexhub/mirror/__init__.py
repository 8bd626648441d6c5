"""The caching mirror of the upstream repository.

hexhub/mirror/DESIGN.md follows a download through the modules. An import contract orders them.

One `Mirror` holds all state of one upstream. Its row keys and response cache slots start with
`~NAME/`, and its tasks and peer service end with `/NAME`. Those of `hexpm` have neither, so every
release reads them. Only `cache_index.py` and `domain/operations/cached_files.py` convert between
keys and paths. Upstreams share objects, so garbage collection counts the rows of all of them.
"""
