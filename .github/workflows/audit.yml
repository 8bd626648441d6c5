name: Audit

on:
  schedule:
    - cron: "41 5 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  pins:
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: pipx run pip-audit --strict --no-deps --disable-pip --requirement constraints.txt
  image:
    runs-on: ubuntu-latest
    timeout-minutes: 30
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - run: docker build --pull --tag hexhub:audit .
      - uses: anchore/scan-action@v7
        with:
          image: hexhub:audit
          fail-build: true
          severity-cutoff: high
          only-fixed: true # a rebuild cannot remove the others
          output-format: table
