"""Explains which releases and names a rule or an advisory affects."""
