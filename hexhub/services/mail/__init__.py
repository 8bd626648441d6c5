"""Email rendering and delivery."""

from hexhub.services.mail.sender import Sender
from hexhub.services.mail.text import RenderedEmail, render_email

__all__ = ["RenderedEmail", "Sender", "render_email"]
