"""Rendering, sessions, forms and components that all pages share."""
