# Runs staging and production from GitLab 18.1 or newer. Copy to .gitlab-ci.yml. More: shardwright explain ci
#
# The folders staging/ and production/ each have an inventory.py, a deploy.py and a cache.yml.
# Commit the wheel of shardwright in wheels/, and a copy of its requirements/run.txt under the same path.
#
# Variables for each of the scopes staging, production and production-preview, all without "Expand variable reference":
#   CACHE_PASSWORD   masked: the servers' password
#   SSH_KEY          of type File: Ed25519 private key of the deploying user, without a passphrase
#   KNOWN_HOSTS      of type File: the hosts' ssh keys, one a line
#   CA_KEY           of type File: with tls: true, tls-cache/ca.key; commit ca.crt with git add -f
# Protect those of production. The others must reach merge requests, so make production-preview a protected environment.
# Add two pipeline schedules: one for each night, and one for each week with the input schedule set to deploy.
# The runner must reach the hosts by ssh, and their client ports unless cache.yml says transport: ssh.
spec:
  inputs:
    environment:
      description: What to deploy, in a pipeline that you start by hand
      options: [staging, production]
      default: staging
    allow:
      description: Hazards to allow in that pipeline, separated by commas
      default: ""
    from_backup:
      description: To rebuild hosts without data in that pipeline, the folder of a backup
      default: ""
    schedule:
      description: What a scheduled pipeline does. The weekly deploy renews the certificates.
      options: [nightly, deploy]
      default: nightly
---
stages: [staging, production]

workflow:
  auto_cancel:
    on_new_commit: none # a merge must not cancel a backup or a rebuild that waits

.job:
  image: python:3.15-trixie
  timeout: 2 hours
  variables:
    RUNNER_SCRIPT_TIMEOUT: 110m # leaves time to keep the report
  before_script:
    - python3 -m venv .venv
    - .venv/bin/pip install --require-hashes --no-deps -r requirements/run.txt
    - .venv/bin/pip install --no-index --no-deps wheels/shardwright-*.whl
    - cd "$FOLDER"
    - export HOME="$CI_PROJECT_DIR/.job-home" # the job's own: the runner's ~/.ssh is not touched
    - |
      write_secret() { # name, file
        if [ ! -s "${!1}" ]; then
          echo "The secret $1 is empty. Store it as a variable of type File, with the scope $CI_ENVIRONMENT_NAME."
          exit 2
        fi
        install -m 600 "${!1}" "$2"
      }
    - install -d -m 700 "$HOME/.ssh"
    - write_secret SSH_KEY "$HOME/.ssh/id_ed25519"
    - write_secret KNOWN_HOSTS "$HOME/.ssh/known_hosts"
    - if [ -e tls-cache/ca.crt ]; then write_secret CA_KEY tls-cache/ca.key; fi
  after_script:
    - rm -rf .job-home "${FOLDER:?}/tls-cache"

.with-report:
  extends: .job
  artifacts:
    when: always
    paths: [$FOLDER/reports/]
    reports:
      junit: $FOLDER/reports/latest.xml

.preview:
  extends: .job
  needs: []
  rules:
    # The code of a fork must not get the secrets.
    - if: $CI_PIPELINE_SOURCE == "merge_request_event" && $CI_MERGE_REQUEST_SOURCE_PROJECT_ID == $CI_MERGE_REQUEST_PROJECT_ID
  script:
    - ../.venv/bin/pyinfra --dry inventory.py deploy.py

preview staging:
  extends: .preview
  stage: staging
  variables: {FOLDER: staging}
  environment: {name: staging, action: prepare} # it has the variables, and counts as no deployment
  # The merge request links to the summary. expose_as takes no variable in a path.
  artifacts: {when: always, expose_as: plan for staging, paths: [staging/reports/]}

preview production:
  extends: .preview
  stage: production
  variables: {FOLDER: production}
  environment: {name: production-preview, action: prepare}
  artifacts: {when: always, expose_as: plan for production, paths: [production/reports/]}
  when: manual # start it after you have read the changes
  allow_failure: true

validate: # also for forks: it needs no secret. Give it a runner that can't reach the hosts.
  extends: .job
  stage: staging
  needs: []
  parallel:
    matrix:
      - FOLDER: [staging, production]
  rules:
    - if: $CI_PIPELINE_SOURCE == "merge_request_event"
  before_script:
    - python3 -m venv .venv
    - .venv/bin/pip install --require-hashes --no-deps -r requirements/run.txt
    - .venv/bin/pip install --no-index --no-deps wheels/shardwright-*.whl
    - cd "$FOLDER"
  script:
    - ../.venv/bin/shardwright validate cache.yml --inventory inventory.py

.deploy:
  extends: .with-report
  environment: {name: $FOLDER}
  resource_group: cache-$FOLDER # one job at a time works on an environment
  rules:
    - if: $CI_PIPELINE_SOURCE == "push" && $CI_COMMIT_BRANCH == $CI_DEFAULT_BRANCH
    - if: $CI_PIPELINE_SOURCE == "schedule" && "$[[ inputs.schedule ]]" == "deploy"
  script:
    - ../.venv/bin/pyinfra -y inventory.py deploy.py

staging:
  extends: .deploy
  stage: staging
  variables: {FOLDER: staging}
  script:
    - ../.venv/bin/pyinfra -y inventory.py deploy.py
    # A deploy with other changes puts a security patch off. Production may have none, and would get the patch first.
    - ../.venv/bin/pyinfra -y inventory.py deploy.py

production:
  extends: .deploy
  stage: production
  variables: {FOLDER: production}

by-hand:
  extends: .deploy
  stage: $[[ inputs.environment ]]
  # The inputs arrive as variables, so that the shell never reads them as code. Empty ones count as not set.
  variables:
    FOLDER: $[[ inputs.environment ]]
    ALLOW: {value: "$[[ inputs.allow ]]", expand: false}
    FROM_BACKUP: {value: "$[[ inputs.from_backup ]]", expand: false}
  rules:
    - if: $CI_PIPELINE_SOURCE == "web"
  script:
    - ../.venv/bin/pyinfra -y inventory.py deploy.py --data "allow=$ALLOW" --data "from_backup=$FROM_BACKUP"

.nightly:
  stage: staging # all in one stage: a failure in staging must not stop the backup of production
  parallel:
    matrix:
      - FOLDER: [staging, production]
  environment: {name: $FOLDER, action: verify}
  resource_group: cache-$FOLDER
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule" && "$[[ inputs.schedule ]]" == "nightly"

backup:
  extends: [.job, .nightly]
  script:
    - ../.venv/bin/shardwright backup cache.yml

drift:
  extends: [.with-report, .nightly]
  script:
    - ../.venv/bin/shardwright drift cache.yml --hosts
