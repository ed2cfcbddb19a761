# The image of shardwright, for the reconciler and for scheduled backups. See docs/kubernetes/helm.md.
#
#   podman build --tag registry.example.com/shardwright:0.8.0 .
ARG BASE=docker.io/library/python:3.15-slim-trixie

FROM $BASE AS build
RUN python -m venv /opt/shardwright
COPY requirements/run.txt /source/requirements/
RUN /opt/shardwright/bin/pip install --no-cache-dir --require-hashes --no-deps -r /source/requirements/run.txt
COPY pyproject.toml hatch_build.py config.py README.md LICENSE /source/
COPY requirements /source/requirements
COPY ansible_collections /source/ansible_collections
COPY charts /source/charts
COPY deploy /source/deploy
COPY docs /source/docs
COPY templates /source/templates
COPY src /source/src
# Drills need the bundled engine. With an architecture, the build fails if it can't get it.
ARG SHARDWRIGHT_DEBIAN_MIRROR=""
RUN SHARDWRIGHT_ENGINE_ARCH="$(uname -m)" /opt/shardwright/bin/pip install --no-cache-dir --no-deps --no-build-isolation /source

FROM $BASE
# Programs that encrypt, sign and ship backups. The base image has no bytecode for the standard library.
RUN apt-get update \
    && apt-get install --yes --no-install-recommends age ca-certificates openssh-client rclone restic \
    && rm -rf /var/lib/apt/lists/* \
    && useradd --non-unique --uid 999 --home-dir /tmp shardwright \
    && python -m compileall -q -x '/(test|tests|site-packages)/' "$(python -c 'import sysconfig; print(sysconfig.get_path("stdlib"))')"
COPY --from=build /opt/shardwright /opt/shardwright
ENV PATH=/opt/shardwright/bin:$PATH HOME=/tmp USER=shardwright PYTHONUNBUFFERED=1 PYTHONUTF8=1
USER 999:999
WORKDIR /project
ENTRYPOINT ["shardwright"]
