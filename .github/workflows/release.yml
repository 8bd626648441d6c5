name: Release

on:
  push:
    tags: ["v*"]

permissions:
  contents: read

jobs:
  gate:
    uses: ./.github/workflows/ci.yml
  full:
    uses: ./.github/workflows/full.yml
    with:
      complete: true
  build:
    needs: [gate, full]
    runs-on: ubuntu-latest
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v7
        with:
          persist-credentials: false
      - uses: mamba-org/setup-micromamba@v3
        with:
          environment-name: release
          create-args: python=3.11 uv kubernetes-helm
          init-shell: none
      - run: ./scripts/release.sh "$GITHUB_REF" dist
        shell: micromamba-shell {0}
      - uses: actions/upload-artifact@v7
        with:
          name: hexhub-${{ github.ref_name }}
          path: dist/
          if-no-files-found: error
