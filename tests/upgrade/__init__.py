"""This release on the data of earlier ones. `releases` lists their commits.

Each release writes to `archives/` once (`python -m tests.upgrade.write`), and those never change:
`format-NAME.tar.gz` is a data directory after a clean shutdown, `killed-NAME.tar.gz` one after a
kill during writes, and `backup-NAME.tar.gz` a backup. NAME starts with the journal format: `1` was
written by 786dbe0, `1-f7dc888` by f7dc888. Since 0.4.0, the data directory has an unfinished
package move. `saved-COMMIT.tar.gz` has the files that users save, and the mirror state. `raised`
simulates the next release.
"""
