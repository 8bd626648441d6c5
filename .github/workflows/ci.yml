name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:
    inputs:
      stage:
        description: A stage of the full run. Without it, the gate runs.
        type: string
      complete:
        description: Include the whole matrices.
        type: boolean

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}-${{ inputs.stage || 'gate' }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  ci:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      # The Hex clients come from Debian's archive.
      image: python:3.11-bookworm
      # Tests create network namespaces, mount file systems and build an image.
      options: --privileged --init --shm-size 6g
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0 # the upgrade tests run earlier releases from the history
          persist-credentials: false
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/setup-node@v5
        with:
          node-version: 22
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/run ${STAGE:+"$MODE" "$STAGE"}
        env:
          MODE: ${{ inputs.complete && '--complete' || '--full' }}
          STAGE: ${{ inputs.stage }}
