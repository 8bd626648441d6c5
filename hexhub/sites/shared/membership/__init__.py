"""Reports and changes the members of the cluster."""
