"""Parses and formats the stored strings that name an owner, an author or a grantor."""


class Account:
    """A parsed `user:NAME`, `org:NAME` or `admin:NAME`, or a constant below, which has no name.

    `admin:` occurs only among a publisher's grantors: a user who acted as a hub administrator.
    """

    OPERATOR, ANONYMOUS, UNKNOWN = "operator", "nobody", ""

    def __init__(self, stored: str) -> None:
        self.kind, _, self.name = stored.partition(":")
        self.user = self.name if self.kind == "user" else None
        self.org = self.name if self.kind == "org" else None
        self.admin = self.name if self.kind == "admin" else None
        self.label = self.user or stored  # for display

    @staticmethod
    def format_user(name: str) -> str:
        return f"user:{name}"

    @staticmethod
    def format_org(name: str) -> str:
        return f"org:{name}"

    @staticmethod
    def format_admin(name: str) -> str:
        return f"admin:{name}"
