# Runs staging and production from GitHub Actions. Copy to .github/workflows/cache.yml. More: shardwright explain ci
#
# The folders staging/ and production/ each have an inventory.py, a deploy.py and a cache.yml.
# Commit the wheel of shardwright in wheels/, and a copy of its requirements/run.txt under the same path.
#
# Secrets of each of the environments staging, production and production-preview:
#   CACHE_PASSWORD   the servers' password
#   SSH_KEY          Ed25519 private key of the deploying user, without a passphrase
#   KNOWN_HOSTS      the hosts' ssh keys, one a line
#   CA_KEY           with tls: true, the text of tls-cache/ca.key; commit ca.crt with git add -f
# Let production admit only main. Give production-preview required reviewers: it runs the code of pull requests.
# Your own runner needs git, and python3.15 with venv. It must reach the hosts by ssh, and their client ports
# unless cache.yml says transport: ssh.
name: cache

on:
  pull_request:
  push:
    branches: [main]
  schedule:
    - cron: "17 3 * * *" # each night: a backup, and drift
    - cron: "17 9 * * 2" # each week: a deploy, which renews the certificates
  workflow_dispatch:
    inputs:
      environment:
        description: What to deploy
        type: choice
        options: [staging, production]
      allow:
        description: Hazards to allow in this run, separated by commas
        type: string
      from_backup:
        description: To rebuild hosts without data, the folder of a backup
        type: string

permissions:
  contents: read

jobs:
  preview:
    # A fork gets no secrets.
    if: github.event_name == 'pull_request' && github.event.pull_request.head.repo.full_name == github.repository
    strategy:
      fail-fast: false
      matrix:
        include:
          - {folder: staging, environment: staging}
          - {folder: production, environment: production-preview}
    runs-on: &runner self-hosted # inside the network of the hosts
    timeout-minutes: 30
    environment: ${{ matrix.environment }}
    env:
      FOLDER: ${{ matrix.folder }}
    steps:
      - &checkout
        uses: actions/checkout@de0fac2e4500dabe0009e67214ff5f5447ce83dd # v6.0.2
        with:
          persist-credentials: false

      - &install
        name: Install
        run: |
          python3.15 -m venv .venv
          .venv/bin/pip install --require-hashes --no-deps -r requirements/run.txt
          .venv/bin/pip install --no-index --no-deps wheels/shardwright-*.whl

      - &write-keys
        name: Write the keys
        id: keys
        working-directory: ${{ env.FOLDER }}
        env:
          HOME: ${{ runner.temp }}/job-home # the job's own: the runner's ~/.ssh is not touched
          SSH_KEY: ${{ secrets.SSH_KEY }}
          KNOWN_HOSTS: ${{ secrets.KNOWN_HOSTS }}
          CA_KEY: ${{ secrets.CA_KEY }}
        run: |
          write_secret() { # name, file
            if [ -z "${!1}" ]; then
              echo "::error::The secret $1 is empty. Store it in the environment of this job."
              exit 2
            fi
            printf '%s\n' "${!1}" > "$2"
          }
          umask 077
          mkdir -p "$HOME/.ssh"
          write_secret SSH_KEY "$HOME/.ssh/id_ed25519"
          write_secret KNOWN_HOSTS "$HOME/.ssh/known_hosts"
          if [ -e tls-cache/ca.crt ]; then write_secret CA_KEY tls-cache/ca.key; fi

      # Keep each `exec`. A cancel signals only the step's own process, so behind a shell the run would go on.
      - name: Show what would change
        working-directory: ${{ env.FOLDER }}
        env: &variables # add the other secrets that your spec or your backups need
          HOME: ${{ runner.temp }}/job-home
          CACHE_PASSWORD: ${{ secrets.CACHE_PASSWORD }}
        run: exec ../.venv/bin/pyinfra --dry inventory.py deploy.py

      - name: Put it on the page of the job
        if: ${{ !cancelled() }} # also if the deploy would be refused
        working-directory: ${{ env.FOLDER }}
        run: |
          for summary in reports/*-plan.md; do
            if [ -e "$summary" ]; then cat "$summary"; fi
          done >> "$GITHUB_STEP_SUMMARY"

      - &remove-keys
        name: Remove the keys
        if: always()
        run: rm -rf "${RUNNER_TEMP:?}/job-home" "${FOLDER:?}/tls-cache"

  validate: # also for forks: it needs no secret
    if: github.event_name == 'pull_request'
    strategy:
      fail-fast: false
      matrix:
        folder: [staging, production]
    runs-on: ubuntu-24.04 # outside the network of the hosts: a fork can change what it installs
    timeout-minutes: 10
    env:
      FOLDER: ${{ matrix.folder }}
    steps:
      - *checkout
      - uses: actions/setup-python@6d4fd22b20465ccc0f7354476588e8df7c9ca0e0 # v7.1.0
        with:
          python-version: "3.15"
      - *install
      - name: Check the spec
        working-directory: ${{ env.FOLDER }}
        run: exec ../.venv/bin/shardwright validate cache.yml --inventory inventory.py

  staging:
    if: github.event_name == 'push' || github.event.schedule == '17 9 * * 2'
    runs-on: *runner
    timeout-minutes: 120
    environment: staging
    # One job at a time works on an environment. Without `queue`, a new job would cancel the one that waits.
    concurrency: {group: cache-staging, queue: max}
    env:
      FOLDER: staging
    steps:
      - *checkout
      - *install
      - *write-keys

      # The inputs arrive as variables, so that the shell never reads them as code. Empty ones count as not set.
      - &deploy-and-prove
        name: Deploy and prove
        working-directory: ${{ env.FOLDER }}
        env: *variables
        run: exec ../.venv/bin/pyinfra -y inventory.py deploy.py --data "allow=$ALLOW" --data "from_backup=$FROM_BACKUP"

      # A deploy with other changes puts a security patch off. Production may have none, and would get the patch first.
      - name: Deploy again, for a patch that is due
        working-directory: ${{ env.FOLDER }}
        env: *variables
        run: exec ../.venv/bin/pyinfra -y inventory.py deploy.py

      - &keep-report
        name: Keep the report
        if: always()
        uses: actions/upload-artifact@043fb46d1a93c77aae656e7c1c64a875d1fc6a0a # v7.0.1
        with:
          name: report-${{ env.FOLDER }}-${{ github.run_attempt }}
          path: ${{ env.FOLDER }}/reports/
          if-no-files-found: ignore

      - *remove-keys

  production:
    needs: staging
    runs-on: *runner
    timeout-minutes: 120
    environment: production
    concurrency: {group: cache-production, queue: max}
    env:
      FOLDER: production
    steps: &deploy
      - *checkout
      - *install
      - *write-keys
      - *deploy-and-prove
      - *keep-report
      - *remove-keys

  by-hand:
    if: github.event_name == 'workflow_dispatch'
    runs-on: *runner
    timeout-minutes: 120
    environment: ${{ inputs.environment }}
    concurrency: {group: "cache-${{ inputs.environment }}", queue: max}
    env:
      FOLDER: ${{ inputs.environment }}
      ALLOW: ${{ inputs.allow }}
      FROM_BACKUP: ${{ inputs.from_backup }}
    steps: *deploy

  nightly:
    if: github.event.schedule == '17 3 * * *'
    strategy:
      fail-fast: false # a failure in staging must not cancel the backup of production
      matrix:
        folder: [staging, production]
    runs-on: *runner
    timeout-minutes: 120
    environment: ${{ matrix.folder }}
    concurrency: {group: "cache-${{ matrix.folder }}", queue: max}
    env:
      FOLDER: ${{ matrix.folder }}
    steps:
      - *checkout
      - *install
      - *write-keys

      - name: Back up
        working-directory: ${{ env.FOLDER }}
        env: *variables
        run: exec ../.venv/bin/shardwright backup cache.yml

      - name: Find drift
        if: ${{ !cancelled() && steps.keys.outcome == 'success' }}
        working-directory: ${{ env.FOLDER }}
        env: *variables
        run: exec ../.venv/bin/shardwright drift cache.yml --hosts

      - *keep-report
      - *remove-keys
