name: long tests

"on":
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    strategy:
      fail-fast: false
      matrix:
        part: [1, 2, 3, 4, 5, 6, 7, 8, 9, 10, 11, 12]
    uses: ./.github/workflows/suite.yml
    with:
      part: ${{ matrix.part }}/${{ strategy.job-total }}
      results: results-${{ matrix.part }}

  lives:
    name: new lives on ${{ matrix.site }}
    strategy:
      fail-fast: false
      matrix:
        include:
          - {site: memory, lives: 300}
          - {site: fake-pods, lives: 100}
          - {site: loopback, lives: 30}
          - {site: hosts, lives: 4}
          - {site: helm, lives: 2}
    runs-on: ${{ vars.TEST_RUNNER || 'ubuntu-24.04' }}
    timeout-minutes: 240
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false

      - name: Install the languages and micromamba
        run: .github/prepare-runner

      - name: Install the sidecars, and make .venv
        run: |
          sudo git config --system --add safe.directory "$GITHUB_WORKSPACE"
          sudo apt-get update
          sudo apt-get install --yes debian-archive-keyring haproxy prometheus-redis-exporter redis-tools
          sudo env "PATH=$PATH" scripts/test tests/faults/test_drawn_lives.py

      - name: Install Helm, and build Kubernetes
        if: matrix.site == 'helm'
        run: |
          micromamba create --yes --quiet --prefix "$RUNNER_TEMP/helm" --channel conda-forge kubernetes-helm
          echo "$RUNNER_TEMP/helm/bin" >>"$GITHUB_PATH"
          sudo env "PATH=$PATH" .venv/bin/python -m tests.kit.kubernetes build

      - name: Play seeds that no earlier night has had
        env:
          SITE: ${{ matrix.site }}
          LIVES: ${{ matrix.lives }}
        run: |
          sudo env "PATH=$PATH" .venv/bin/python -m tests.faults.lives \
            --on "$SITE" --seed "$((100000 + 1000 * GITHUB_RUN_NUMBER))" --lives "$LIVES" --logs build/lives

      - name: Give the files back to the runner
        if: failure()
        run: sudo chown -R "$(id -u):$(id -g)" "$GITHUB_WORKSPACE"

      - name: Keep the lives that have failed
        if: failure()
        uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: lives-${{ matrix.site }}
          path: |
            build/lives/*/*/*.json
            build/lives/*/*/life.log
