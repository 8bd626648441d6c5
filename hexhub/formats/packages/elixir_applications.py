"""The applications of Elixir itself, which have docs archives but no registry entries."""

APPLICATIONS = ("eex", "elixir", "ex_unit", "iex", "logger", "mix")
