"""Background work on accounts and keys: reminders, revocations and missing administrators."""
