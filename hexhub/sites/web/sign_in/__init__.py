"""Sign-in, sign-up, password resets, SSO and OAuth consent."""
