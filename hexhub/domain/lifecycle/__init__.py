"""Operations that span subjects: retention, removal, moves, account deletion, access review.

A release without a `Package` row is never served, so a removal deletes that row first. A move
copies the releases, repeats the changes made meanwhile, validates again and switches the row.
Deleting the `Organization` row likewise ends all access.
"""
