name: macOS

on:
  schedule:
    - cron: "47 2 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  readme:
    runs-on: macos-latest
    timeout-minutes: 45
    defaults:
      run:
        shell: zsh -e {0}
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: ./scripts/cluster.sh start --detach
      # As on a laptop, the tests that need a missing program are skipped.
      - run: env -u CI ./scripts/test.sh
      - run: env -u CI ./scripts/test.sh --extended
