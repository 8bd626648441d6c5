"""The OpenID Connect authorization code flow with PKCE (RFC 7636).

Claims are trusted only after `openid.Issuer` has verified the token's signature, issuer, audience
and validity period.
"""

from __future__ import annotations

import base64
import contextlib
import hashlib
import hmac
from datetime import UTC, datetime, timedelta

from yarl import URL

from hexhub.domain.sso import groups_claim
from hexhub.domain.sso.groups_claim import UNKNOWN, Groups
from hexhub.runtime.outbound.http_client import Client
from hexhub.services.limits.sso_failures import Failures
from hexhub.services.oidc.openid import (
    CLOCK_SKEW_MAX,
    BadToken,
    Claims,
    Discovery,
    Issuer,
    Issuers,
    IssuerUnavailable,
    TokenTimeError,
)
from hexhub.services.oidc.sso_client.endpoints import Endpoints
from hexhub.services.oidc.sso_client.values import (
    AuthorizationRequest,
    InvalidGrant,
    ProviderSettings,
    ProviderUser,
    RefreshedTokens,
    RequestRejected,
    SignInError,
    SignInResult,
)

SUBJECT_LENGTH_MAX = 255
"""OpenID Connect Core §2."""
MAX_AGE_S = 365 * 86400
"""Sending `max_age` makes the provider return `auth_time`. A year avoids forcing a new sign-in."""
ID_TOKEN_LENGTH_MAX = 120_000
"""Allows for thousands of group names. The token comes directly from the provider."""


class Provider:
    """The SSO identity provider. `settings` is None if SSO is not configured."""

    def __init__(self, issuers: Issuers, client: Client, settings: ProviderSettings | None) -> None:
        self.settings = settings
        self.failures = Failures()
        self._issuers = issuers
        self.endpoints = Endpoints(client, issuers.now)

    async def close(self) -> None:
        """Close the outbound HTTP connections."""
        await self.endpoints.close()

    async def authorization_url(self, attempt: AuthorizationRequest, *, again: bool) -> str:
        """Build the authorization URL. `again` forces reauthentication.

        Raises IssuerUnavailable.
        """
        settings = self._settings()
        found = await self._issuers.get(settings.issuer).discovery()
        if found.authorization_endpoint is None:
            raise IssuerUnavailable(f"{settings.issuer} advertises no authorization_endpoint")
        digest = hashlib.sha256(attempt.verifier.encode()).digest()
        parameters = {
            "response_type": "code",
            "client_id": settings.client_id,
            "redirect_uri": attempt.back_to,
            "scope": " ".join(_scopes(settings, found)),
            "state": attempt.state,
            "nonce": attempt.nonce,
            "code_challenge": base64.urlsafe_b64encode(digest).decode().rstrip("="),
            "code_challenge_method": "S256",
            "max_age": str(MAX_AGE_S),
        }
        if again:
            # Authentik and GitLab check the age again after their own login form.
            parameters |= {"prompt": "login", "max_age": "60"}
        if settings.prompt_consent and "offline_access" in _scopes(settings, found):
            parameters["prompt"] = (
                "login consent" if again else "consent"
            )  # OpenID Connect Core §11
        try:
            address = URL(found.authorization_endpoint).update_query(parameters)
        except ValueError:
            address = URL()
        if address.scheme not in ("http", "https"):
            raise IssuerUnavailable(
                f"{settings.issuer} advertises an invalid authorization_endpoint"
            )
        return str(address)

    async def exchange_code(
        self, attempt: AuthorizationRequest, code: str, *, ask_groups: bool
    ) -> SignInResult:
        """Exchange the authorization code for the user's identity and raw claims.

        With `ask_groups`, queries userinfo if the ID token has no groups claim.
        Raises SignInError, BadToken, IssuerUnavailable.
        """
        settings = self._settings()
        if settings.is_group_disputed:
            cause = "this node lacks HEXHUB_OIDC_REQUIRED_GROUP, and the voters' values differ"
            raise SignInError(
                f"You cannot sign in: {cause}. Ask an administrator to set it.", cause
            )
        issuer = self._issuers.get(settings.issuer)
        found = await issuer.discovery()
        answer = await self.endpoints.request_tokens(
            settings,
            found,
            {
                "grant_type": "authorization_code",
                "code": code,
                "redirect_uri": attempt.back_to,
                "code_verifier": attempt.verifier,
            },
        )
        token = answer.get("id_token")
        if not isinstance(token, str):
            raise BadToken("the provider sent no id_token: request the openid scope")
        try:
            claims = await issuer.verify(token, settings.client_id, ID_TOKEN_LENGTH_MAX)
        except TokenTimeError as error:
            raise self._clock_skew_error(error) from error
        _check(claims, attempt.nonce, settings.client_id)
        groups = groups_claim.read(claims, settings.groups_claim)
        asks = groups is None and (ask_groups or settings.required_group is not None)
        more = None
        if asks or not (claims.get("preferred_username") and claims.get("email")):
            more = await self.endpoints.userinfo(found, answer.get("access_token"), claims["sub"])
        if groups is None and asks:
            groups = self._groups(claims, more)
        elif groups is None and more is not None:
            groups = groups_claim.read(more, settings.groups_claim)
        person = _person(settings, (more or {}) | claims, answer.get("refresh_token"), groups)
        return SignInResult(person, claims, more)

    async def refresh(self, token: str) -> RefreshedTokens:
        """Redeem a refresh token to check that its user is still active.

        Raises InvalidGrant for a rejected token, SignInError for a rejected client,
        and IssuerUnavailable.
        """
        settings = self._settings()
        found = await self._issuers.get(settings.issuer).discovery()
        fields = {"grant_type": "refresh_token", "refresh_token": token}
        answer = await self.endpoints.request_tokens(settings, found, fields)
        fresh = _refresh_token(answer.get("refresh_token")) or token
        return RefreshedTokens(fresh, answer.get("access_token"), answer.get("id_token"))

    async def confirm(
        self, renewed: RefreshedTokens, subject: str, *, ask_groups: bool
    ) -> ProviderUser:
        """Return the user's identity from refreshed tokens, fetching userinfo if needed.

        Raises RequestRejected, BadToken, IssuerUnavailable.
        """
        settings = self._settings()
        issuer = self._issuers.get(settings.issuer)
        claims = await self._renewed_claims(issuer, renewed, subject)
        groups = groups_claim.read(claims, settings.groups_claim)
        needs_groups = groups is None and (ask_groups or settings.required_group is not None)
        more = None
        if needs_groups or settings.scim_claim not in claims:
            found = await issuer.discovery()
            more = await self.endpoints.userinfo(found, renewed.access_token, subject)
            if more is None and not claims:
                # GitLab may refresh the token of a blocked user, but returns no claims.
                cause = "the provider returned neither an ID token nor userinfo"
                raise RequestRejected(f"{settings.name} did not confirm your account.", cause)
        if needs_groups:
            groups = self._groups(claims, more)
        return _person(settings, {"sub": subject} | (more or {}) | claims, None, groups)

    async def _renewed_claims(
        self, issuer: Issuer, renewed: RefreshedTokens, subject: str
    ) -> Claims:
        """Verify the ID token of a refresh response and return its claims, if it has one."""
        if not isinstance(renewed.id_token, str):
            return {}
        client_id = self._settings().client_id
        claims = await issuer.verify(renewed.id_token, client_id, ID_TOKEN_LENGTH_MAX)
        if claims.get("sub") != subject:
            raise BadToken("the refreshed token belongs to a different user (sub)")
        return claims

    def _groups(self, claims: Claims, more: Claims | None) -> Groups:
        """Return the groups from userinfo, or the reason that they are unknown."""
        settings = self._settings()
        return groups_claim.read(
            more or {}, settings.groups_claim
        ) or groups_claim.interpret_missing(
            claims,
            settings.groups_claim,
            # If a refresh yields neither an ID token nor userinfo, the groups are unknown.
            answered=more is not None and bool(claims or more),
        )

    def _clock_skew_error(self, error: TokenTimeError) -> SignInError:
        """Build the error for clock skew, detected when a newly issued token is not valid."""
        ahead, cause = self.endpoints.ahead, str(error)
        if ahead is not None and abs(ahead) > CLOCK_SKEW_MAX:
            side = "ahead of" if ahead > timedelta() else "behind"
            seconds = int(abs(ahead).total_seconds())
            cause = f"the provider's clock is {seconds:,} s {side} this node's"
        return SignInError(
            f"The clocks of {self._settings().name} and this hub differ by more than a minute. "
            "Contact an administrator.",
            cause,
        )

    async def check(self) -> None:
        """Raise IssuerUnavailable or SignInError unless users can sign in now."""
        settings = self._settings()
        issuer = self._issuers.get(settings.issuer)
        await issuer.check()
        # Discovery is often served from a cache. A working token endpoint rejects an unknown token.
        with contextlib.suppress(InvalidGrant, RequestRejected):
            await self.refresh("hexhub-availability-check")

    def _settings(self) -> ProviderSettings:
        if self.settings is None:
            raise IssuerUnavailable("HEXHUB_OIDC_ISSUER is not set")
        return self.settings


def _check(claims: Claims, nonce: str, client_id: str) -> None:
    """Validate the `nonce`, `azp` and `sub` claims. Raises BadToken."""
    given = claims.get("nonce")
    if not isinstance(given, str) or not hmac.compare_digest(given.encode(), nonce.encode()):
        raise BadToken("the token belongs to another sign-in (nonce)")
    if claims.get("azp", client_id) != client_id:
        raise BadToken("the token was issued to another client (azp)")
    subject = claims.get("sub")
    if not isinstance(subject, str) or not 0 < len(subject) <= SUBJECT_LENGTH_MAX:
        raise BadToken("the token has no valid subject (sub)")
    if "\0" in subject:
        raise BadToken("the token's subject contains a NUL (sub)")


def _person(
    settings: ProviderSettings, claims: Claims, refresh_token: object, groups: Groups | None
) -> ProviderUser:
    """Build an identity from claims, ignoring values that are not short, printable strings."""

    def text(name: str) -> str:
        value = claims.get(name)
        fine = isinstance(value, str) and len(value) <= 255 and value.isprintable()
        return value.strip() if fine and isinstance(value, str) else ""

    since, moment = None, claims.get("auth_time")
    if isinstance(moment, int | float) and not isinstance(moment, bool) and moment > 0:
        with contextlib.suppress(ValueError, OverflowError, OSError):
            since = datetime.fromtimestamp(moment, UTC)
    return ProviderUser(
        issuer=settings.issuer,
        subject=claims["sub"],
        username=text("preferred_username"),
        address=text("email"),
        address_verified=claims.get("email_verified") in (True, "true"),
        full_name=text("name"),
        signed_in_at=since,
        refresh_token=_refresh_token(refresh_token),
        groups=groups or UNKNOWN,
        session=text("sid"),
        directory_id=text(settings.scim_claim),
    )


def _refresh_token(value: object) -> str | None:
    return value if isinstance(value, str) and value else None


def _scopes(settings: ProviderSettings, found: Discovery) -> tuple[str, ...]:
    """Return the configured scopes, plus `offline_access` if it is needed and supported."""
    wanted = settings.recheck and settings.offline_access and "offline_access" in found.scopes
    return tuple(dict.fromkeys((*settings.scopes, *(("offline_access",) if wanted else ()))))
