"""Forms a cluster, and adds, connects, resynchronizes and removes its members."""
