# Deploys staging from GitHub Actions. Copy to .github/workflows/staging.yml. More: shardwright explain ci
#
# First build the wheel of shardwright, and commit it:  pip wheel --no-deps --wheel-dir wheels PATH_OF_ITS_CHECKOUT
# Also commit a copy of that checkout's requirements/run.txt, under the same path.
#
# Secrets of the environment "staging", which must admit pull requests as well as main:
#   SHARDWRIGHT_PASSWORD   the servers' password
#   STAGING_SSH_KEY        private key of the deploying user
#   STAGING_KNOWN_HOSTS    the hosts' ssh keys, one a line
#   STAGING_CA_KEY         with tls: true, the text of inventories/staging/tls/ca.key; commit ca.crt with git add -f
# If forks can open pull requests, remove pull_request: their code would run on your runner.
# The runner needs Python 3.11 or newer with venv. It must reach the hosts by ssh, and their client ports unless
# cluster.yml says transport: ssh.
name: staging

on:
  pull_request:
    paths: ["inventories/staging/**", "deploy/**", "config.py", "requirements/**", "wheels/**"]
  push:
    branches: [main]
    paths: ["inventories/staging/**", "deploy/**", "config.py", "requirements/**", "wheels/**"]
  workflow_dispatch:
    inputs:
      allow:
        description: Hazards to allow in this run, separated by commas
        required: false

permissions:
  contents: read

concurrency:
  group: staging-${{ github.ref }} # a pull request has its own group, so it never cancels a deploy that waits
  cancel-in-progress: false

jobs:
  deploy:
    runs-on: self-hosted # inside the network of the hosts
    environment: staging
    timeout-minutes: 30
    env:
      ALLOW: ${{ inputs.allow }}
    steps:
      - uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false

      - name: Install
        run: |
          python3 -m venv .venv
          .venv/bin/pip install --require-hashes --no-deps -r requirements/run.txt
          .venv/bin/pip install --no-index --no-deps wheels/shardwright-*.whl

      - name: Write the keys
        env:
          HOME: ${{ runner.temp }}/job-home # the job's own: the runner's ~/.ssh is not touched
          STAGING_SSH_KEY: ${{ secrets.STAGING_SSH_KEY }}
          STAGING_KNOWN_HOSTS: ${{ secrets.STAGING_KNOWN_HOSTS }}
          STAGING_CA_KEY: ${{ secrets.STAGING_CA_KEY }}
        run: |
          umask 077
          mkdir -p "$HOME/.ssh"
          printf '%s\n' "$STAGING_SSH_KEY" > "$HOME/.ssh/id_ed25519"
          printf '%s\n' "$STAGING_KNOWN_HOSTS" > "$HOME/.ssh/known_hosts"
          if [ -n "$STAGING_CA_KEY" ]; then
            mkdir -p inventories/staging/tls
            printf '%s\n' "$STAGING_CA_KEY" > inventories/staging/tls/ca.key
          fi

      - name: Show what would change
        env:
          HOME: ${{ runner.temp }}/job-home
          SHARDWRIGHT_PASSWORD: ${{ secrets.SHARDWRIGHT_PASSWORD }}
        run: .venv/bin/shardwright deploy staging --dry ${ALLOW:+--allow "$ALLOW"}

      - name: Deploy and prove
        if: github.ref == 'refs/heads/main'
        env:
          HOME: ${{ runner.temp }}/job-home
          SHARDWRIGHT_PASSWORD: ${{ secrets.SHARDWRIGHT_PASSWORD }}
        run: .venv/bin/shardwright deploy staging ${ALLOW:+--allow "$ALLOW"}

      - name: Keep the report
        if: ${{ !cancelled() }}
        uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: staging-report
          path: reports/
          if-no-files-found: ignore

      - name: Remove the keys
        if: always()
        run: rm -rf "${RUNNER_TEMP:?}/job-home" inventories/staging/tls
