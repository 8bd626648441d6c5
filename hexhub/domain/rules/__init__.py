"""Block rules, license rules, dependency policies and reserved names."""
