# Tells us early when a new release of a dependency breaks shardwright, and checks the oldest pyinfra that we allow.
name: other dependencies

"on":
  schedule:
    - cron: "43 4 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  try:
    name: ${{ matrix.versions || 'the newest of each' }}
    strategy:
      fail-fast: false
      matrix:
        versions: ["", "pyinfra==3.9.2"]
    runs-on: ${{ vars.TEST_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 90
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          fetch-depth: 0 # tests run the code of earlier releases
          persist-credentials: false

      - name: Install the languages and micromamba
        run: .github/prepare-runner

      - name: Test
        env:
          VERSIONS: ${{ matrix.versions }}
        run: |
          sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
          sudo git config --system --add safe.directory "$GITHUB_WORKSPACE/.git"
          sudo env "PATH=$PATH" scripts/try-dependencies ${VERSIONS:+"$VERSIONS"}
