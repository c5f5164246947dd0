# The MetaStore image. Build it in the root of the repository:
#
#   docker build -f deploy/docker/Dockerfile -t metastore:0.4.0 .

# The base image needs Node, npm, bash and glibc. The RocksDB binding has no build for musl, which Alpine uses.
ARG BASE_IMAGE=docker.io/library/node:26-slim@sha256:ffc78385a788964bb3cbab5e434ff79a10bdc25b8ae6db03fe5fe6cb14053c09

FROM ${BASE_IMAGE} AS build
WORKDIR /source
COPY . .
RUN sh deploy/docker/install.sh /image

FROM ${BASE_IMAGE}
ARG BASE_IMAGE
ARG VERSION=0.4.0
# The URL of the repository and the commit that the image is built from.
ARG SOURCE
ARG REVISION
LABEL org.opencontainers.image.title="MetaStore" \
      org.opencontainers.image.description="A replicated key-value store that speaks the etcd v3 API" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="${VERSION}" \
      org.opencontainers.image.source="${SOURCE}" \
      org.opencontainers.image.revision="${REVISION}" \
      org.opencontainers.image.base.name="${BASE_IMAGE}"
# Nothing uses the package managers at run time, and scanners would report their dependencies.
RUN cd /usr/local && rm -rf lib/node_modules/npm lib/node_modules/corepack /opt/yarn-* \
      bin/npm bin/npx bin/corepack bin/yarn bin/yarnpkg
COPY --from=build /image /usr/local
# Every user may create a data directory here, so the container can run with any user id.
RUN mkdir -m 1777 /var/lib/metastore
VOLUME /var/lib/metastore
WORKDIR /var/lib/metastore
# With a read-only root, the volume is the only place for temporary files, saved plans and contexts.
ENV TMPDIR=/var/lib/metastore \
    XDG_STATE_HOME=/var/lib/metastore/.state \
    XDG_CONFIG_HOME=/var/lib/metastore/.config
USER 10001:10001
EXPOSE 2379 2380 2381
HEALTHCHECK --interval=10s --timeout=10s --start-period=5m CMD ["metastore-healthcheck"]
ENTRYPOINT ["metastore-entrypoint"]
