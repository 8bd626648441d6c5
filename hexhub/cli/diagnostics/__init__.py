"""The checks of `hexhub doctor` and `hexhub health`, which other commands reuse."""
