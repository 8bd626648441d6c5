"""Serves, renders and compares the files of releases."""
