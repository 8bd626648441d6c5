"""The paths and signed registry resources of a Hex repository."""
