"""What any process needs: tasks, logs, outbound connections and this machine's nodes."""
