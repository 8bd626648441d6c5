name: Full run

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:
    inputs:
      complete:
        description: Include the whole matrices.
        type: boolean
  workflow_call:
    inputs:
      complete:
        description: Include the whole matrices.
        type: boolean

permissions:
  contents: read

jobs:
  stage:
    strategy:
      fail-fast: false
      matrix:
        stage:
          - checks
          - default-3.11
          - default-3.12
          - default-3.13
          - default-3.14
          - default-3.15
          - extended
          - shard-1
          - shard-2
          - shard-3
          - shard-4
          - shard-5
          - shard-6
    uses: ./.github/workflows/ci.yml
    with:
      stage: ${{ matrix.stage }}
      complete: ${{ inputs.complete || false }}
  oldest-clients:
    if: inputs.complete
    uses: ./.github/workflows/ci.yml
    with:
      stage: oldest-clients
      complete: true
