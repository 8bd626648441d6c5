"""Example hub.yaml files."""

from __future__ import annotations

from pathlib import Path

from hexhub.formats.network import webhooks_signature

WHOLE = """\
organizations:
  acme:
    members:
      mara: admin
      'yes': write
    seats: 20
    quota:
      bytes: 10737418240
      packages: 100
    rules:
    - deny left_pad < 1.4.0
    policies:
      strict:
        description: What may be used at Acme
        repositories:
        - repository: hexpm
          cooldown: 7d
          overrides:
          - action: allow
            package: acorn
            requirement: ~> 1.0
    publishers:
      core:
      - claims:
          repository: acme/core
        workflow: publish.yml
        environment: release
        owner: org:acme
        grantors:
          acme: org:acme
    publishing:
      secret_scan: block
      approvals: 1
    retention:
      keep: 5
      keep_days: 90
      only: all
    hooks:
      chat:
        url:
          env: CHAT_HOOK
        events:
        - release.*
      ci:
        url: https://ci.example.org/hex
        secret:
          file: ci.secret
issuers:
  gitlab:
    url: https://gitlab.example.com
    kind: gitlab
groups:
  developers:
  - admin
  - acme:write
rules:
- advisory high
- allow jason ~> 1.0
- cooldown 7d
hooks:
  operators:
    url:
      env: CHAT_HOOK
    format: json
    active: false
reserved_names:
- acme_*
notice:
  text: Maintenance on Sunday
"""
CHAT = "https://hooks.slack.com/services/T0/B0/abcdef"
KEY = webhooks_signature.encode_secret(bytes(range(24)))


def write_config(folder: Path, text: str, name: str = "hub.yaml") -> str:
    path = folder / name
    path.parent.mkdir(exist_ok=True)
    path.write_bytes(text.encode())
    return str(path)
