"""Credential patterns, based on vendors' documented formats. RE2 matches them in linear time.

A rule runs only near one of its keywords: short, case-insensitive expressions that are all matched
in one pass. The credential is the pattern's first group, or the whole match if it has no group.
"""

from __future__ import annotations

import re
from dataclasses import dataclass

ENTROPY = 2.8
"""Default threshold in bits per character. It excludes values like `xxxxxxxx` and `12341234`."""
RANDOM = 3.5
"""For values that are recognizable only by the name they are assigned to."""
GENERIC = 4.2
"""For values with a generic name, such as `password`."""
SYMBOLIC = 3.8
"""For such values with arbitrary symbols, as from a password manager."""
CHOSEN = 1.5
"""For passwords that a user may have chosen."""

B62 = "[0-9A-Za-z]"
URL_SAFE = "[0-9A-Za-z_-]"
B64 = "[0-9A-Za-z+/]"
HEX = "[0-9a-f]"
UUID = f"{HEX}{{8}}-{HEX}{{4}}-{HEX}{{4}}-{HEX}{{4}}-{HEX}{{12}}"

_NAME_END = r"""["']?(?:>>)?(?:\(\))?[\])]?(?:[ \t]*(?::|->)[ \t]*String)?"""
"""Closes a quoted name, a binary or a call, and skips a Gleam type annotation."""
_OPERATOR = r"(?:=>|:=|=|:|,\s*(?:do|default):|,|\|\||\\\\|->|\{|do\b|\|>\s*[a-z]+\.unwrap\()"
_FALLBACK = (
    r"""(?:(?:System\.get_env\(|os:getenv\(|\{:system,)\s*"[0-9A-Za-z_]*"\s*(?:,|\)\s*\|\|)\s*)?"""
)
"""The default of an environment variable."""
_QUOTE = r"""(?:["']|"{3}\s*|<<\s*"|~[sScCbB]?(?:["'(\[{|<]|"{3}\s*))"""
"""Opens a string, a heredoc, a binary or a sigil."""
BINDS_STRING = rf"{_NAME_END}(?:\s*{_OPERATOR}\s*|[ \t]+){_FALLBACK}{_QUOTE}"
"""The syntax that assigns a string to a name in Elixir, Erlang, Gleam and configuration files."""
BINDS = rf"""(?:{BINDS_STRING}|["']?[ \t]*(?:=>|:=|=|:|,)[ \t]*)"""
"""The same, or an unquoted value on the same line."""
_STRING_END = r"""(?:["')\]}|>]|\s+"{3})"""


@dataclass(frozen=True, slots=True)
class Rule:
    """Detects one kind of credential. `entropy` is the minimum entropy of the value."""

    kind: str
    keywords: tuple[str, ...]
    pattern: str
    entropy: float = ENTROPY


@dataclass(frozen=True, slots=True)
class FileRule:
    """Detects a credential file by its path."""

    kind: str
    path: re.Pattern[str]


def _prefixed(kind: str, body: str, *prefixes: str) -> Rule:
    """Build a rule for tokens with a distinctive prefix."""
    either = "|".join(re.escape(prefix) for prefix in prefixes)
    keyword = rf"(?-i:\b(?:{either})[0-9A-Za-z_./+=$-]{{14}})"
    return Rule(kind, (keyword,), rf"\b((?:{either})(?:{body}))(?:[^0-9A-Za-z_]|$)")


def _named(kind: str, body: str, *names: str, entropy: float = RANDOM) -> Rule:
    """Build a rule for tokens without a prefix that are assigned to one of `names`."""
    either = "|".join(re.escape(name).replace("_", "[_. -]?") for name in names)
    return Rule(
        kind,
        (either,),
        rf"(?i:{either})[0-9A-Za-z_.-]{{0,30}}{BINDS}({body})(?:[^0-9A-Za-z_+/-]|$)",
        entropy,
    )


def _url_password(kind: str, *schemes: str) -> Rule:
    """Build a rule for passwords in URLs. `plausibility` excludes local hosts and placeholders."""
    either = "|".join(re.escape(scheme) for scheme in schemes)
    return Rule(
        kind,
        (rf"\b(?:{either})://[^\s/:@]{{0,64}}:[^\s/@]{{4,64}}@",),
        rf"\b(?:{either})://[^\s:@/\"'`<>{{}}$#]{{0,}}:([^\s:@/\"'`<>{{}}#]{{4,}})"
        r"@[0-9A-Za-z\[][0-9A-Za-z_.:\[\]-]{2,}",
        CHOSEN,
    )


_KEYS = (
    Rule(
        "private key",
        ("private key-----",),
        r"-----BEGIN (?:RSA |EC |DSA |OPENSSH |ENCRYPTED |ED25519 )?PRIVATE KEY-----"
        r"(?:\\n|\\r|[\s\"'+<>|,])*(?:[A-Z][0-9A-Za-z-]+: [^\n]*\s+)*([0-9A-Za-z+/=]{40})",
    ),
    Rule(
        "PGP private key",
        ("pgp private key block",),
        r"-----BEGIN PGP PRIVATE KEY BLOCK-----(?:[^\n]*\n){1,6}?([0-9A-Za-z+/=]{40})",
    ),
    Rule(
        "PuTTY private key",
        ("putty-user-key-file-",),
        r"PuTTY-User-Key-File-[23]: [^\n]+",
        0,
    ),
    _prefixed("age secret key", "[02-9AC-HJ-NP-Z]{58}", "AGE-SECRET-KEY-1"),
    Rule("private JSON Web Key", ('"d"',), rf"\"d\"\s{{0,4}}:\s{{0,4}}\"({URL_SAFE}{{43,}})\""),
)

_CLOUD = (
    Rule(
        "AWS access key",
        ("(?-i:(?:AKIA|ASIA|ABIA|ACCA)[2-7A-Z]{16})",),
        r"\b((?:AKIA|ASIA|ABIA|ACCA)[2-7A-Z]{16})\b",
    ),
    _named(
        "AWS secret access key",
        f"{B64}{{40}}",
        "aws_secret",
        "secret_access_key",
        "secretaccesskey",
        entropy=4,
    ),
    _named("AWS session token", f"{B64}{{100,}}={{0,2}}", "aws_session_token", entropy=4),
    _prefixed("Amazon Bedrock API key", f"{B64}{{40,}}={{0,2}}", "ABSKQmVkcm9ja0FQSUtleS"),
    _prefixed("Google API key", f"{URL_SAFE}{{35}}", "AIza"),
    _prefixed("Google OAuth client secret", f"{URL_SAFE}{{28}}", "GOCSPX-"),
    _prefixed("Google OAuth access token", f"{URL_SAFE}{{30,}}", "ya29."),
    _prefixed("Google OAuth refresh token", f"{URL_SAFE}{{40,}}", "1//0"),
    Rule(
        "Google Cloud service account key",
        ("private_key_id",),
        rf"\"private_key_id\"\s{{0,4}}:\s{{0,4}}\"({HEX}{{40}})\"",
    ),
    Rule(
        "Azure storage account key",
        ("accountkey=",),
        rf"(?i:AccountKey)=({B64}{{86}}==)",
    ),
    Rule(
        "Azure shared access key",
        ("sharedaccesskey=",),
        rf"(?i:SharedAccessKey)=({B64}{{43}}=)",
    ),
    Rule(
        "Azure shared access signature",
        ("sig=",),
        r"[?&]sv=20[0-9-]{8}&[^\s\"'<>]{0,}?sig=([0-9A-Za-z%+/]{43,80}(?:=|%3D))",
    ),
    Rule(
        "Microsoft Entra client secret",
        ("8q~", "7q~", "9q~"),
        r"(?:^|[^0-9A-Za-z_.~-])([0-9A-Za-z_.~-]{3}[789]Q~[0-9A-Za-z_.~-]{31,34})(?:[^0-9A-Za-z_.~-]|$)",
    ),
    Rule(
        "Azure DevOps access token",
        ("azdo",),
        rf"\b({B62}{{76}}AZDO{B62}{{4}})\b",
    ),
    _prefixed("Alibaba Cloud access key", f"{B62}{{20}}", "LTAI"),
    _named("Alibaba Cloud secret", f"{B62}{{30}}", "alibaba", "aliyun"),
    _prefixed("Tencent Cloud secret id", f"{B62}{{32}}", "AKID"),
    _prefixed("DigitalOcean token", f"{HEX}{{64}}", "dop_v1_", "doo_v1_", "dor_v1_"),
    _prefixed("Heroku API key", f"{URL_SAFE}{{58,62}}", "HRKU-"),
    _named("Heroku API key", UUID, "heroku"),
    _prefixed("Cloudflare API credential", f"{B62}{{40,60}}", "cfk_", "cfut_", "cfat_"),
    _named("Cloudflare API key", f"{HEX}{{37}}|{URL_SAFE}{{40}}", "cloudflare"),
    Rule(
        "Cloudflare origin CA key",
        (r"v1\.0-[0-9a-f]{20}",),
        rf"\bv1\.0-({HEX}{{24}}-{HEX}{{146}})\b",
    ),
    Rule(
        "Fly.io token",
        ("(?-i:fm2_|fo1_)",),
        rf"\b(?:fo1_{URL_SAFE}{{43}}|fm2_{B64}{{100,}}={{0,3}})",
    ),
    _prefixed("Netlify access token", f"{B62}{{36,60}}", "nfp_", "nfc_", "nfo_", "nfu_"),
    _prefixed("Render API key", f"{B62}{{28,60}}", "rnd_"),
    _prefixed("Vercel token", f"{B62}{{24,80}}", "vcp_", "vci_", "vca_", "vcr_", "vck_"),
    _prefixed("Scaleway access key", "[0-9A-Z]{17}", "SCW"),
    _named("Scaleway secret key", UUID, "scaleway", "scw_secret"),
    _named("Linode token", f"{HEX}{{64}}", "linode"),
    _named("Hetzner Cloud token", f"{B62}{{64}}", "hcloud", "hetzner"),
    _named("Fastly API token", f"{URL_SAFE}{{32}}", "fastly"),
    _prefixed("IBM Cloud API key", f"{URL_SAFE}{{44}}", "ApiKey-"),
)

_SOURCES = (
    _prefixed("GitHub token", f"{B62}{{36,}}", "ghp_", "gho_", "ghu_", "ghs_", "ghr_"),
    Rule(
        "GitHub token",  # ghs_APPID_JWT, in which only the signature is random
        (r"(?-i:\bghs_[0-9]{1,20}_ey)",),
        rf"\bghs_[0-9]{{1,20}}_ey{URL_SAFE}{{10,}}\.{URL_SAFE}{{10,}}\.({URL_SAFE}{{40,}})",
    ),
    _prefixed("GitHub fine-grained access token", f"{B62}{{22}}_{B62}{{59}}", "github_pat_"),
    _prefixed("GitLab personal access token", f"{URL_SAFE}{{20,}}", "glpat-"),
    _prefixed(
        "GitLab token",
        f"{URL_SAFE}{{20,}}",
        *("gldt-", "glrt-", "glptt-", "glcbt-", "glft-", "glimt-", "glagent-", "gloas-"),
        *("glsoat-", "glffct-", "glwt-", "glrtr-"),
    ),
    _prefixed("GitLab runner registration token", f"{URL_SAFE}{{20}}", "GR1348941"),
    _prefixed("Bitbucket app password", f"{B62}{{32,60}}", "ATBB"),
    _prefixed("Atlassian API token", "[0-9A-Za-z_=-]{100,}", "ATATT3", "ATCTT3"),
    _named("Gitea or Forgejo token", f"{HEX}{{40}}", "gitea", "forgejo", "codeberg"),
    _prefixed("Sourcegraph token", f"(?:{HEX}{{16}}_|local_)?{HEX}{{40}}", "sgp_"),
    _prefixed("Buildkite token", f"{B62}{{40}}", "bkua_"),
    _prefixed("CircleCI token", f"{B62}{{20,24}}_{HEX}{{40}}", "CCIPAT_", "CCIPRJ_"),
    _named("Travis CI token", f"{URL_SAFE}{{22}}", "travis_token", "travis_api"),
    _named("Codecov token", UUID, "codecov"),
    _prefixed("SonarQube token", f"{HEX}{{40}}", "sqp_", "squ_", "sqa_"),
    _named("Snyk token", UUID, "snyk"),
)

_REGISTRIES = (
    Rule("Hex API key", (rf"(?-i:\bhex_{HEX}{{16}})",), rf"\bhex_({HEX}{{40}})\b"),
    _named("Hex API key", f"{HEX}{{32}}", "hex_api_key", "hexpm", "hexhub", "hub_key", entropy=3),
    Rule(
        "key of a Hex configuration",
        ("auth[_-]key", "write_key", "read_key", "repo_key"),
        rf"(?:auth[_-]key|write_key|read_key|repo_key)(?:{BINDS}|[ \t]+)({HEX}{{32}})\b",
        3,
    ),
    _prefixed("npm access token", f"{B62}{{36}}", "npm_"),
    Rule(
        "npm registry password",
        ("_authtoken", "_auth=", "_password="),
        r"(?:_authToken|_auth|_password)[ \t]{0,4}=[ \t]{0,4}[\"']?([0-9A-Za-z+/=_.-]{20,})",
    ),
    _prefixed(
        "PyPI API token",
        f"{URL_SAFE}{{50,}}",
        "pypi-AgEIcHlwaS5vcmc",
        "pypi-AgENdGVzdC5weXBpLm9yZw",
    ),
    _prefixed("RubyGems API key", f"{HEX}{{48}}", "rubygems_"),
    _prefixed("crates.io token", f"{B62}{{32}}", "cio"),
    _prefixed("NuGet API key", "[0-9a-z]{43}", "oy2"),
    _prefixed("Clojars deploy token", f"{HEX}{{60}}", "CLOJARS_"),
    _prefixed("Docker Hub access token", f"{URL_SAFE}{{27,40}}", "dckr_pat_", "dckr_oat_"),
    Rule(
        "password of a container registry",
        ('"auth"',),
        rf"\"auth\"\s{{0,4}}:\s{{0,4}}\"({B64}{{16,}}={{0,2}})\"",
        3,
    ),
    _prefixed("JFrog API key", f"{B62}{{60,80}}", "AKCp"),
    _prefixed("JFrog reference token", f"{B62}{{58,62}}", "cmVmdGtu"),
    _prefixed(
        "Packagist token",
        f"(?:org_|user_)?(?:read_|update_|token_|ack_|ort_|oat_|out_|uut_|uat_)?{HEX}{{68}}",
        "packagist_",
    ),
    _prefixed("Cloudsmith API key", f"{HEX}{{40}}", "csa_"),
)

_CHAT = (
    _prefixed(
        "Slack token",
        "[0-9]{6,14}-[0-9A-Za-z-]{10,250}",
        *("xoxb-", "xoxp-", "xoxa-", "xoxr-", "xoxs-", "xoxo-"),
    ),
    _prefixed("Slack configuration token", "[0-9A-Za-z.-]{40,}", "xoxe-", "xoxe."),
    _prefixed("Slack app-level token", f"[0-9]-{B62}{{9,14}}-[0-9]{{10,15}}-{HEX}{{64}}", "xapp-"),
    Rule(
        "Slack webhook address",
        ("hooks.slack.com",),
        rf"hooks\.slack\.com/(?:services|workflows|triggers)/[0-9A-Z]{{8,14}}/[0-9A-Z]{{8,20}}/({B62}{{20,50}})",
    ),
    Rule(
        "Discord bot token",
        (r"(?-i:\b[MNO][0-9A-Za-z_-]{23,27}\.[0-9A-Za-z_-]{6}\.)",),
        r"\b([MNO][0-9A-Za-z_-]{23,27}\.[0-9A-Za-z_-]{6}\.[0-9A-Za-z_-]{27,40})(?:[^0-9A-Za-z_-]|$)",
    ),
    Rule(
        "Discord webhook address",
        ("/api/webhooks/",),
        r"discord(?:app)?\.com/api/webhooks/[0-9]{17,20}/([0-9A-Za-z_-]{60,80})",
    ),
    Rule(
        "Microsoft Teams webhook address",
        ("webhook.office.com",),
        rf"webhook\.office\.com/webhookb2/{UUID}@{UUID}/IncomingWebhook/({HEX}{{32}})",
    ),
    Rule(
        "Microsoft Teams webhook address",  # a Workflows URL
        (r"powerplatform\.com", r"logic\.azure\.com"),
        r"\.(?:powerplatform|logic\.azure)\.com[:/][^\s\"'<>]*?/paths/invoke[^\s\"'<>]*?"
        rf"sig=({URL_SAFE}{{40,}})",
    ),
    Rule(
        "Telegram bot token",
        ("[0-9]{8}:(?-i:AA)",),
        r"\b([0-9]{8,10}:AA[0-9A-Za-z_-]{33})(?:[^0-9A-Za-z_-]|$)",
    ),
    _named("Mattermost token", "[0-9a-z]{26}", "mattermost"),
    _named("Zulip API key", f"{B62}{{32}}", "zulip"),
)

_MAIL = (
    _prefixed("SendGrid API key", f"{URL_SAFE}{{22}}\\.{URL_SAFE}{{43}}", "SG."),
    _named(
        "Mailgun API key", f"(?:key-)?{HEX}{{32}}(?:-{HEX}{{8}}-{HEX}{{8}})?", "mailgun", entropy=3
    ),
    Rule("Mailchimp API key", ("[0-9a-f]-us[0-9]",), rf"\b({HEX}{{32}}-us[0-9]{{1,2}})\b", 3),
    _prefixed("Mandrill API key", f"{URL_SAFE}{{22}}", "md-"),
    _named("Postmark server token", UUID, "postmark"),
    _prefixed("Brevo API key", f"{HEX}{{64}}-{B62}{{16}}", "xkeysib-", "xsmtpsib-"),
    _prefixed("Resend API key", f"{B62}{{8}}_{B62}{{20,30}}", "re_"),
    _prefixed("MailerSend API token", f"{HEX}{{64}}", "mlsn."),
    Rule("Twilio API key", ("(?-i:SK[0-9a-f]{16})",), rf"\b(SK{HEX}{{32}})\b", 3),
    _named("Twilio auth token", f"{HEX}{{32}}", "twilio", entropy=3),
    _named("Vonage API secret", f"{B62}{{16}}", "vonage", "nexmo"),
)

_PAYMENT = (
    _prefixed("Stripe secret key", f"{B62}{{16,}}", "sk_live_", "rk_live_"),
    _prefixed("Stripe webhook secret", f"{B62}{{32,64}}", "whsec_"),
    _prefixed("Square access token", f"{URL_SAFE}{{22,60}}", "EAAA", "sq0atp-"),
    _prefixed("Square OAuth secret", f"{URL_SAFE}{{43}}", "sq0csp-"),
    _prefixed(
        "Braintree access token", f"[0-9a-z]{{16}}\\${HEX}{{32}}", "access_token$production$"
    ),
    _named("PayPal secret", f"{URL_SAFE}{{80}}", "paypal"),
    _named("Adyen API key", f"AQE{URL_SAFE}{{5}}{B64}{{60,}}={{0,2}}", "adyen"),
    _prefixed("Razorpay key", f"{B62}{{14}}", "rzp_live_"),
    _prefixed("Paddle API key", f"[0-9a-z]{{26}}_{B62}{{22}}_{B62}{{3}}", "pdl_live_apikey_"),
    _prefixed("Flutterwave secret key", f"{HEX}{{32}}-X", "FLWSECK-"),
    _prefixed("GoCardless or Mollie key", f"{URL_SAFE}{{40}}|{B62}{{30}}", "live_"),
    _named("Plaid secret", f"{HEX}{{30}}", "plaid", entropy=3),
    _prefixed("Shopify token", f"{HEX}{{32}}", "shpat_", "shpca_", "shppa_", "shpss_"),
    _named("Coinbase API secret", f"{B62}{{32,64}}", "coinbase"),
)

_DATA = (
    _url_password(
        "database address with a password",
        "postgres",
        "postgresql",
        "ecto",
        "mysql",
        "mysql2",
        "mariadb",
        "mssql",
        "sqlserver",
        "cockroachdb",
        "clickhouse",
        "tds",
    ),
    _url_password("MongoDB address with a password", "mongodb", "mongodb+srv"),
    _url_password("Redis address with a password", "redis", "rediss", "valkey"),
    _url_password(
        "message queue address with a password", "amqp", "amqps", "nats", "mqtt", "mqtts"
    ),
    _url_password("mail server address with a password", "smtp", "smtps"),
    _url_password("web address with a password", "https", "http", "ftp", "ftps", "sftp"),
    _prefixed(
        "PlanetScale credential",
        "[0-9A-Za-z_.=-]{32,64}",
        "pscale_tkn_",
        "pscale_pw_",
        "pscale_oauth_",
    ),
    _prefixed("Supabase access token", f"(?:v0_|oauth_|fc_)?{HEX}{{40}}", "sbp_"),
    _prefixed("Supabase secret key", f"{URL_SAFE}{{22}}_{URL_SAFE}{{8}}", "sb_secret_"),
    _prefixed("Neon API key", f"{B62}{{40,80}}", "napi_"),
    _prefixed("Aiven credential", f"{URL_SAFE}{{19}}", "AVNS_"),
    _prefixed("Databricks token", f"{HEX}{{32}}(?:-[0-9])?", "dapi"),
    _prefixed("ClickHouse Cloud key", f"{B62}{{38}}", "4b1d"),
    _named("Algolia admin key", f"{HEX}{{32}}", "algolia", entropy=3),
    _named("Elastic Cloud API key", f"{B64}{{40,}}={{0,2}}", "elastic"),
    _named("Confluent secret", f"{B64}{{64}}", "confluent"),
    _prefixed("Contentful token", f"{URL_SAFE}{{43}}", "CFPAT-"),
    _prefixed("Airtable access token", f"{B62}{{14}}\\.{HEX}{{64}}", "pat"),
    _prefixed("Mapbox secret token", f"{URL_SAFE}{{50,}}\\.{URL_SAFE}{{20,40}}", "sk.eyJ"),
    Rule("MaxMind license key", ("_mmk",), rf"\b({B62}{{6}}_{B62}{{29}}_mmk)\b"),
)

_OPERATIONS = (
    _prefixed("HashiCorp Vault token", f"{URL_SAFE}{{24,}}", "hvs.", "hvb.", "hvr."),
    Rule(
        "Terraform Cloud token",
        (r"\.atlasv1\.",),
        rf"\b({B62}{{14}}\.atlasv1\.{URL_SAFE}{{60,70}})",
    ),
    _prefixed("Pulumi access token", f"{HEX}{{40}}", "pul-"),
    _prefixed(
        "Doppler token",
        f"(?:[0-9a-z_-]{{2,35}}\\.)?{B62}{{40,44}}",
        *("dp.ct.", "dp.pt.", "dp.st.", "dp.sa.", "dp.said.", "dp.scim.", "dp.audit."),
    ),
    _prefixed("1Password service account token", f"{B64}{{200,}}={{0,3}}", "ops_eyJ"),
    _prefixed("Infisical service token", f"{HEX}{{24}}\\.{HEX}{{32}}\\.{HEX}{{32}}", "st."),
    _prefixed("Grafana service account token", f"{B62}{{32}}_{HEX}{{8}}", "glsa_"),
    _prefixed("Grafana Cloud token", f"{B64}{{32,}}={{0,2}}", "glc_"),
    _prefixed("Sentry user token", f"{HEX}{{64}}", "sntryu_"),
    _prefixed("Sentry organization token", f"{B64}{{60,}}={{0,2}}_{B64}{{40,50}}", "sntrys_"),
    _named(
        "Datadog key", f"{HEX}{{32}}|{HEX}{{40}}", "datadog", "dd_api_key", "dd_app_key", entropy=3
    ),
    _prefixed("New Relic user key", "[0-9A-Z]{27}", "NRAK-"),
    _prefixed("New Relic ingest key", f"{URL_SAFE}{{32}}", "NRII-"),
    Rule("New Relic license key", ("nral",), rf"\b({HEX}{{36}}NRAL)\b", 3),
    _prefixed("Dynatrace token", "[0-9A-Z]{24}\\.[0-9A-Z]{64}", "dt0c01.", "dt0s01.", "dt0s16."),
    _prefixed("Honeycomb key", "[0-9a-z]{58}", "hcaik_", "hcxik_", "hcxlk_"),
    _named("AppSignal push key", UUID, "appsignal"),
    _named("Honeybadger key", f"{HEX}{{8}}|hbp_{B62}{{36}}", "honeybadger", entropy=2.5),
    _named("Rollbar access token", f"{HEX}{{32}}", "rollbar", entropy=3),
    _named("Bugsnag API key", f"{HEX}{{32}}", "bugsnag", entropy=3),
    _named("PagerDuty key", f"{HEX}{{32}}|{URL_SAFE}{{20}}", "pagerduty", entropy=3),
    _prefixed("PostHog personal key", f"{B62}{{40,50}}", "phx_", "phs_"),
    _prefixed(
        "Tailscale key",
        f"{B62}{{10,20}}-{B62}{{20,40}}",
        "tskey-auth-",
        "tskey-api-",
        "tskey-client-",
        "tskey-scim-",
    ),
    _prefixed("LaunchDarkly key", UUID, "sdk-", "api-"),
    _named("Okta API token", f"00{URL_SAFE}{{40}}", "okta"),
    _named("Auth0 client secret", f"{URL_SAFE}{{64}}", "auth0"),
    Rule(
        "key of a Kubernetes client",
        ("client-key-data",),
        rf"client-key-data:[ \t]{{0,8}}\"?({B64}{{100}})",
    ),
)

_MODELS = (
    Rule(
        "OpenAI API key",
        ("t3blbkfj",),
        rf"\b(sk-(?:proj-|svcacct-|admin-|None-)?{URL_SAFE}{{20,80}}T3BlbkFJ{URL_SAFE}{{20,80}})",
    ),
    _prefixed(
        "Anthropic API key",
        f"{URL_SAFE}{{80,}}",
        "sk-ant-api03-",
        "sk-ant-admin01-",
        "sk-ant-oat01-",
    ),
    _prefixed("OpenRouter API key", f"{HEX}{{64}}", "sk-or-v1-"),
    _prefixed("Hugging Face token", f"{B62}{{34}}", "hf_", "api_org_"),
    _prefixed("Groq API key", f"{B62}{{52}}", "gsk_"),
    _prefixed("Replicate API token", f"{B62}{{37}}", "r8_"),
    _prefixed("Perplexity API key", f"{B62}{{48}}", "pplx-"),
    _prefixed("xAI API key", f"{B62}{{80}}", "xai-"),
    _prefixed("NVIDIA API key", f"{URL_SAFE}{{60,70}}", "nvapi-"),
    _prefixed("Pinecone API key", f"{B62}{{4,8}}_{B62}{{50,70}}", "pcsk_"),
    _prefixed("LangSmith API key", f"{HEX}{{32}}_{HEX}{{10}}", "lsv2_pt_", "lsv2_sk_"),
    _named("Mistral or Cohere API key", f"{B62}{{32}}|{B62}{{40}}", "mistral", "cohere"),
)

_OFFICE = (
    _prefixed("Linear API key", f"{B62}{{40}}", "lin_api_", "lin_oauth_"),
    _prefixed("Notion token", f"{B62}{{40,60}}", "ntn_"),
    _prefixed("Figma token", f"{URL_SAFE}{{40,50}}", "figd_", "figo_"),
    _prefixed("Typeform token", f"{URL_SAFE}{{40,60}}", "tfp_"),
    _prefixed("Postman API key", f"{HEX}{{24}}-{HEX}{{34}}", "PMAK-"),
    _prefixed("HubSpot access token", UUID, "pat-na1-", "pat-na2-", "pat-eu1-"),
    _prefixed("Dropbox access token", f"{URL_SAFE}{{130,}}", "sl.u.", "sl.B"),
    _prefixed("Duffel access token", f"{URL_SAFE}{{43}}", "duffel_live_"),
    _prefixed("EasyPost API key", f"{B62}{{54}}", "EZAK"),
    _prefixed("Shippo token", f"{HEX}{{40}}", "shippo_live_"),
    _prefixed("Facebook access token", f"{B62}{{90,}}", "EAAC", "EAAG", "EAAB"),
    Rule("X bearer token", ("aaaaaaaaaa",), r"\b(A{20,25}[0-9A-Za-z%]{60,})", 3),
    _named("Asana token", f"[12]/[0-9]{{10,20}}(?:/[0-9]{{10,20}})?:{HEX}{{32}}", "asana"),
    _named("Zendesk token", f"{B62}{{40}}", "zendesk"),
    _named("Intercom token", f"{B64}{{58,62}}={{0,2}}", "intercom"),
)

GENERIC_KIND = "password or key"
_GENERIC_NAMES = "password|passwd|secret|(?:api|private)[_-]?key|(?:access|auth|api)[_-]?token"

_OWN = (
    Rule(
        "secret_key_base of Phoenix",
        ("secret_key_base",),
        rf"(?i:secret_key_base){BINDS}({B64}{{64,}}={{0,2}})",
        4,
    ),
    Rule(
        "signing salt or secret",
        ("signing_secret", "encryption_key", "cloak", "guardian", "joken"),
        rf"(?i:signing_secret|encryption_key|secret_key|default_signer){BINDS_STRING}"
        rf"({B64}{{32,}}={{0,2}}){_STRING_END}",
        4,
    ),
    Rule(
        GENERIC_KIND,
        (_GENERIC_NAMES,),
        rf"(?i:{_GENERIC_NAMES})(?:[0-9A-Za-z_]{{0,20}}{BINDS_STRING}|\({_QUOTE})"
        rf"([0-9A-Za-z+/_=.!@$%^&*-]{{20,200}}){_STRING_END}",
        GENERIC,
    ),
    Rule(
        GENERIC_KIND,
        (_GENERIC_NAMES,),
        rf'(?i:{_GENERIC_NAMES})[0-9A-Za-z_]{{0,20}}{BINDS_STRING}([!#-~]{{20,100}})"',
        SYMBOLIC,
    ),
)

FILES: tuple[FileRule, ...] = tuple(
    FileRule(kind, re.compile(rf"(?:^|.*/)(?:{path})", re.IGNORECASE))
    for kind, path in (
        ("secrets of production", r"config/(?:[^/]+\.)?secrets?\.exs"),
        ("secrets of production", r"config/(?:master|credentials)\.key"),
        ("file of environment variables", r"\.env(?:\.(?:local|prod|production|staging|live))?"),
        ("SSH private key", r"id_(?:rsa|dsa|ecdsa|ed25519)(?:_sk)?"),
        ("key store", r"[^/]+\.(?:p12|pfx|jks|keystore|kdbx)"),
        ("passwords of this machine", r"\.(?:netrc|pgpass|my\.cnf|htpasswd|git-credentials)"),
        ("cookie of an Erlang cluster", r"\.erlang\.cookie"),
        ("keys of a Hex client", r"\.hex/hex\.config|hex\.config"),
        ("AWS credentials", r"\.aws/credentials"),
        ("state of Terraform", r"[^/]*\.tfstate(?:\.backup)?"),
    )
)

RULES: tuple[Rule, ...] = (
    *_KEYS, *_CLOUD, *_SOURCES, *_REGISTRIES, *_CHAT, *_MAIL, *_PAYMENT, *_DATA,
    *_OPERATIONS, *_MODELS, *_OFFICE, *_OWN,
)  # fmt: skip
