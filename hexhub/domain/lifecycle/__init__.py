"""Operations that span subjects: retention, removal, moves, account deletion, access review."""
