"""Objects on this node's disk: durable writes, disk errors and free space."""
