"""`service install --cluster` and `--join`: `plan` only reads, and `changes` applies its result."""
