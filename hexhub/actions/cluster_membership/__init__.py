"""Reports the cluster's members, and removes, promotes or demotes one."""
