"""Commands for hosted packages."""
