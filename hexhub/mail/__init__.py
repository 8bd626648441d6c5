"""Email rendering and delivery."""

from hexhub.mail.sender import Sender
from hexhub.mail.text import Written, write

__all__ = ["Sender", "Written", "write"]
