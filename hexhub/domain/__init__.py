"""Business logic: functions over a View or a Transaction, one subject per module."""
