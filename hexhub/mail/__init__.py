"""Email rendering and delivery."""

from hexhub.mail.sender import Sender
from hexhub.mail.text import RenderedEmail, render_email

__all__ = ["RenderedEmail", "Sender", "render_email"]
