# Build and run: see docs/operations/docker.md.
FROM python:3.11-slim AS build
WORKDIR /src
COPY pyproject.toml constraints.txt README.md ./
COPY cluster cluster
COPY docs docs
COPY hexhub hexhub
RUN python -m venv /opt/hexhub \
 && /opt/hexhub/bin/pip install --no-cache-dir --disable-pip-version-check \
      --constraint constraints.txt '.[diagrams,otel,s3]'

FROM python:3.11-slim
LABEL org.opencontainers.image.title="HexHub" \
      org.opencontainers.image.description="Private Hex package repository, HexDocs server and caching mirror"
# Naming ca-certificates upgrades it: the base image can trust a root CA that Debian has removed.
# git is needed only to mirror Git dependencies. Debian keeps only their current versions.
# hadolint ignore=DL3008
RUN apt-get update \
 && apt-get install --yes --no-install-recommends ca-certificates git \
 && rm -rf /var/lib/apt/lists/*
RUN groupadd --gid 10001 hexhub \
 && useradd --uid 10001 --gid 10001 --home-dir /data --no-create-home --shell /usr/sbin/nologin hexhub \
 && install -d -o 10001 -g 10001 -m 0700 /data
COPY --from=build /opt/hexhub /opt/hexhub
ENV PATH=/opt/hexhub/bin:$PATH \
    PYTHONDONTWRITEBYTECODE=1 \
    PYTHONUNBUFFERED=1 \
    DATA_DIR=/data \
    HEXHUB_HOST=0.0.0.0 \
    LOG_FORMAT=json
WORKDIR /data
USER 10001:10001
VOLUME ["/data"]
EXPOSE 4000 5000
STOPSIGNAL SIGTERM
# The empty --hub selects this container's node even if HEXHUB_HUB is set.
HEALTHCHECK --interval=10s --timeout=5s --start-period=60s --retries=3 CMD ["hexhub", "health", "live", "--hub="]
CMD ["hexhub", "serve"]
