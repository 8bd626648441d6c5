"""The full-text index of documentation.

`entries` assigns each word of an entry a level of importance, and `index` stores one posting list
per word and level. `matching` scores all matches from those lists alone. `ranking` then reads only
the best entries, and orders them by their titles.

FTS5's own BM25 is not used. It reads a row for every match, and its word frequencies would include
packages that the caller may not see.
"""
