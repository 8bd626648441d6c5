"""OAuth consent pages for the device and authorization code flows."""

from __future__ import annotations

import base64
import hashlib
import re
from datetime import timedelta
from urllib.parse import parse_qs, urlencode, urlsplit

import pyotp
import pytest

from hexhub.domain.auth import oauth_clients
from hexhub.domain.core.audit import OPERATOR
from hexhub.schema import OauthClient, Session
from tests.hexhub import hubs
from tests.hexhub.browser import Browser, Page
from tests.hexhub.grants import bearer, device, poll, second_factor
from tests.hexhub.hubs import Person, TestHub

pytestmark = pytest.mark.extended

PASSWORD = "a good password"
APP = "00000000-0000-4000-8000-000000000001"
BACK = "https://app.example/back"
VERIFIER = "v" * 64
CHALLENGE = (
    base64.urlsafe_b64encode(hashlib.sha256(VERIFIER.encode()).digest()).rstrip(b"=").decode()
)


@pytest.fixture
async def mara(hub: TestHub) -> Person:
    """A user with a password."""
    return await hub.user("mara", password=PASSWORD)


@pytest.fixture
async def browser(hub: TestHub, mara: Person) -> Browser:
    """Mara's browser, signed in."""
    browser = Browser(hub)
    await browser.sign_in("mara", PASSWORD)
    return browser


async def _consent(browser: Browser, requested: dict[str, str]) -> Page:
    """The page that asks, reached as `mix hex.user auth` opens it."""
    address = urlsplit(requested["verification_uri_complete"])
    page = await browser.open(f"{address.path}?{address.query}")
    assert requested["user_code"] in page.text.replace("-", "")
    assert "If someone sent you this link" in " ".join(page.text.split())
    return page


async def test_approving_a_device_issues_its_tokens(hub: TestHub, browser: Browser) -> None:
    await second_factor(hub, "mara")
    authorization = await device(hub)
    page = await _consent(browser, authorization)
    assert "Hex CLI" in page.text
    assert "laptop" in page.text
    done = await browser.submit(page, "/oauth/device/authorize", decision="approve")
    assert "Device authorized" in done.text
    tokens = (await poll(hub, authorization["device_code"])).value
    assert tokens["scope"] == "api:read api:write repository:hexpm"
    assert (await bearer(hub, "mara", tokens).get("/api/users/me")).status == 200


async def test_a_user_code_accepts_lowercase_and_a_dash(hub: TestHub, browser: Browser) -> None:
    authorization = await device(hub)
    code = authorization["user_code"].lower()
    page = await browser.send(
        "/oauth/device", "/oauth/device", user_code=f" {code[:4]}-{code[4:]} "
    )
    assert page.status == 303


async def test_writing_needs_a_second_factor_on_the_account(hub: TestHub, browser: Browser) -> None:
    authorization = await device(hub)
    page = await _consent(browser, authorization)
    form = page.form("/oauth/device/authorize")
    assert form.disabled == {"scope:api:write"}
    forced = await browser.submit(
        page, "/oauth/device/authorize", decision="approve", scope__api__write="on"
    )
    assert forced.status == 422
    assert (await poll(hub, authorization["device_code"])).value["error"] == "authorization_pending"
    await browser.submit(page, "/oauth/device/authorize", decision="approve")
    tokens = (await poll(hub, authorization["device_code"])).value
    assert tokens["scope"] == "api:read repository:hexpm"


async def test_at_least_one_scope_must_be_chosen(hub: TestHub, browser: Browser) -> None:
    authorization = await device(hub, "api:read")
    page = await _consent(browser, authorization)
    none = await browser.submit(
        page, "/oauth/device/authorize", "scope:api:read", decision="approve"
    )
    assert none.status == 422
    assert (await poll(hub, authorization["device_code"])).value["error"] == "authorization_pending"


async def test_unrequested_scopes_are_not_granted(hub: TestHub, browser: Browser) -> None:
    await second_factor(hub, "mara")
    authorization = await device(hub, "api:read")
    page = await _consent(browser, authorization)
    await browser.submit(
        page,
        "/oauth/device/authorize",
        decision="approve",
        scope__api__write="on",
        scope__repositories="on",
    )
    assert (await poll(hub, authorization["device_code"])).value["scope"] == "api:read"


@pytest.mark.parametrize("decision", ["deny", "", "APPROVE"])
async def test_any_decision_but_approve_denies_the_device(
    hub: TestHub, browser: Browser, decision: str
) -> None:
    authorization = await device(hub)
    page = await _consent(browser, authorization)
    done = await browser.submit(page, "/oauth/device/authorize", decision=decision)
    assert "Device denied" in done.text
    assert (await poll(hub, authorization["device_code"])).status == 403


async def test_viewing_the_consent_page_does_not_authorize_a_device(
    hub: TestHub, browser: Browser
) -> None:
    authorization = await device(hub)
    await browser.get(f"/oauth/device/authorize?user_code={authorization['user_code']}")
    assert (await poll(hub, authorization["device_code"])).value["error"] == "authorization_pending"
    response = await browser.post(
        "/oauth/device/authorize", {"user_code": authorization["user_code"], "decision": "approve"}
    )
    assert response.status == 403


async def test_ten_wrong_user_codes_cause_a_15_minute_lockout(
    hub: TestHub, browser: Browser
) -> None:
    authorization = await device(hub)
    page = await browser.get("/oauth/device")
    for _ in range(10):
        response = await browser.submit(page, "/oauth/device", user_code="BCDF2345")
        assert response.status == 422
    response = await browser.submit(page, "/oauth/device", user_code=authorization["user_code"])
    assert response.status == 429
    direct = await browser.get(f"/oauth/device/authorize?user_code={authorization['user_code']}")
    assert direct.status == 429
    hub.clock.ahead = timedelta(minutes=15, seconds=1)
    response = await browser.submit(page, "/oauth/device", user_code="BCDF2345")
    assert response.status == 422


async def test_a_used_or_expired_user_code_is_rejected(hub: TestHub, browser: Browser) -> None:
    authorization, late = await device(hub), await device(hub)
    page = await _consent(browser, authorization)
    await browser.submit(page, "/oauth/device/authorize", decision="approve")
    again = await browser.submit(page, "/oauth/device/authorize", decision="approve", once="new")
    assert again.status == 404
    hub.clock.ahead = timedelta(seconds=601)
    response = await browser.send("/oauth/device", "/oauth/device", user_code=late["user_code"])
    assert response.status == 422


async def test_the_device_name_is_escaped(hub: TestHub, browser: Browser) -> None:
    response = await hub.nobody.post(
        "/api/oauth/device_authorization",
        {
            "client_id": next(iter(oauth_clients.SEEDED)),
            "scope": "api",
            "name": "<script>x</script>",
        },
    )
    page = await _consent(browser, response.value)
    assert "<script>x" not in page.text
    assert "&lt;script&gt;x" in page.text


# Web applications


@pytest.fixture
async def application(hub: TestHub) -> None:
    """A public web application that may ask for two scopes."""
    await hub.hub.store.transact(
        oauth_clients.put,
        OPERATOR,
        OauthClient(
            client_id=APP,
            name="Build server",
            grants=(oauth_clients.CODE, oauth_clients.REFRESH),
            redirect_uris=(BACK, "https://*.apps.example/back"),
            scopes=("api:read", "api:write"),
        ),
        hub.hub.now(),
    )


def _address(**fields: str) -> str:
    wanted = {
        "client_id": APP,
        "redirect_uri": BACK,
        "response_type": "code",
        "scope": "api:read",
        "state": "a state",
        "code_challenge": CHALLENGE,
        "code_challenge_method": "S256",
    } | fields
    return f"/oauth/authorize?{urlencode({k: v for k, v in wanted.items() if v})}"


@pytest.mark.usefixtures("application")
async def test_an_authorization_code_is_exchanged_for_tokens(
    hub: TestHub, browser: Browser
) -> None:
    page = await browser.get(_address())
    assert "Build server" in page.text
    policy = page.answer.headers["Content-Security-Policy"]
    assert "form-action 'self' https://app.example;" in policy
    done = await browser.submit(page, "/oauth/authorize", decision="approve")
    assert done.location.startswith(f"{BACK}?")
    query = parse_qs(urlsplit(done.location).query)
    assert query["state"] == ["a state"]
    response = await hub.nobody.post(
        "/api/oauth/token",
        {
            "grant_type": "authorization_code",
            "client_id": APP,
            "code": query["code"][0],
            "redirect_uri": BACK,
            "code_verifier": VERIFIER,
        },
    )
    assert response.status == 200
    assert (await bearer(hub, "mara", response.value).get("/api/users/me")).status == 200
    with hub.hub.store.view() as view:
        assert {row.kind for row in view.scan(Session)} == {"browser", "oauth"}


@pytest.mark.usefixtures("application")
async def test_denied_consent_redirects_with_access_denied(browser: Browser) -> None:
    page = await browser.get(_address())
    done = await browser.submit(page, "/oauth/authorize", decision="deny")
    assert parse_qs(urlsplit(done.location).query) == {
        "error": ["access_denied"],
        "state": ["a state"],
    }


@pytest.mark.usefixtures("application")
@pytest.mark.parametrize(
    "redirect_uri",
    [
        "",
        "https://evil.example/back",
        "https://app.example/back/",
        "https://app.example/back?x=1",
        "https://app.example.evil.example/back",
        "http://app.example/back",
        "https://a.b.apps.example/back",
        "https://.apps.example/back",
        "https://x@evil.example#.apps.example/back",
        "https://evil.example/.apps.example/back",
        "https://*.apps.example/back",
        "http://one.apps.example/back",
        "https://one.apps.example:8443/back",
        "https://one.apps.example/other",
        "https://one.apps.example/back\r\nX: y",
        "javascript:alert(1)",
        "//app.example/back",
    ],
)
async def test_an_unregistered_redirect_uri_is_never_followed(
    browser: Browser, redirect_uri: str
) -> None:
    page = await browser.get(_address(redirect_uri=redirect_uri))
    assert page.status == 400
    assert "Location" not in page.answer.headers


@pytest.mark.usefixtures("application")
async def test_a_redirect_uri_wildcard_matches_one_host_label(browser: Browser) -> None:
    page = await browser.get(_address(redirect_uri="https://one.apps.example/back"))
    assert page.status == 200


@pytest.mark.usefixtures("application")
@pytest.mark.parametrize("client_id", ["", "nonsense", "78ea6566-89fd-481e-a1d6-7d9d78eacca9"])
async def test_an_unknown_application_gets_an_error_page(browser: Browser, client_id: str) -> None:
    page = await browser.get(_address(client_id=client_id))
    assert page.status == 400
    assert "Location" not in page.answer.headers


@pytest.mark.usefixtures("application")
@pytest.mark.parametrize(
    "fields",
    [
        {"state": "s" * 2049},
        {"code_challenge": ""},
        {"code_challenge": "short"},
        {"code_challenge_method": "plain"},
        {"code_challenge_method": ""},
        {"scope": ""},
        {"scope": "repositories"},
    ],
)
async def test_an_invalid_request_redirects_to_the_client_with_an_error(
    browser: Browser, fields: dict[str, str]
) -> None:
    page = await browser.get(_address(**fields))
    assert page.status == 303
    assert page.location.startswith(f"{BACK}?error=invalid_request")


@pytest.mark.usefixtures("application")
async def test_a_tampered_consent_form_cannot_change_redirect_uri_or_scope(
    hub: TestHub, browser: Browser
) -> None:
    page = await browser.get(_address())
    bent = await browser.submit(
        page, "/oauth/authorize", decision="approve", redirect_uri="https://evil.example/"
    )
    assert bent.status == 400
    wider = await browser.submit(
        page,
        "/oauth/authorize",
        decision="approve",
        scope="api:read api:write",
        scope__api__write="on",
    )
    assert "access_denied" in wider.location, "writing needs a second factor"
    other = Browser(hub)
    assert (
        await other.post("/oauth/authorize", page.form("/oauth/authorize").fields)
    ).status == 403


@pytest.mark.parametrize("is_required", [False, True])
async def test_enrollment_returns_to_the_request(tmp_path, is_required):
    async with hubs.running(tmp_path, hexhub_require_two_factor=str(is_required)) as hub:
        await hub.user("mara", password=PASSWORD)
        browser, authorization = Browser(hub), await device(hub)
        await browser.sign_in("mara", PASSWORD)
        consent = await _consent(browser, authorization)
        assert ("Authorize read-only" in consent.text) != is_required

        setup = await browser.get(
            (await browser.submit(consent, "/dashboard/security/begin")).location
        )
        app = pyotp.TOTP(re.search(r"<code>([A-Z2-7 ]{39})</code>", setup.text)[1].replace(" ", ""))
        setup = await browser.submit(setup, "/dashboard/security/confirm", code="wrong")
        codes = await browser.submit(
            setup, "/dashboard/security/confirm", code=app.at(hub.hub.now())
        )
        assert f'href="{consent.address}"' in codes.text

        again = await browser.get(consent.address)
        assert "Set up two-factor" not in again.text
        await browser.submit(again, "/oauth/device/authorize", decision="approve")
        assert "api:write" in (await poll(hub, authorization["device_code"])).value["scope"]


async def test_a_request_to_read_offers_no_enrollment(hub, browser):
    page = await _consent(browser, await device(hub, "api:read"))
    assert ("Set up two-factor" in page.text, ">Authorize</button>" in page.text) == (False, True)
