# The MetaStore image. Build it in the root of the repository:
#
#   docker build -f deploy/docker/Dockerfile -t metastore:0.1.0 .

# The base image needs Node, npm, bash and glibc. The RocksDB binding has no build for musl, which Alpine uses.
ARG BASE_IMAGE=docker.io/library/node:26-slim

FROM ${BASE_IMAGE} AS build
WORKDIR /source
COPY . .
RUN sh deploy/docker/install.sh /image

FROM ${BASE_IMAGE}
LABEL org.opencontainers.image.title="MetaStore" \
      org.opencontainers.image.description="A replicated key-value store that speaks the etcd v3 API" \
      org.opencontainers.image.licenses="Apache-2.0"
COPY --from=build /image /usr/local
# Every user may create a data directory here, so the container can run with any user id.
RUN mkdir -m 1777 /var/lib/metastore
VOLUME /var/lib/metastore
WORKDIR /var/lib/metastore
USER 10001:10001
EXPOSE 2379 2380 2381
HEALTHCHECK --interval=10s --timeout=10s --start-period=5m CMD ["metastore-healthcheck"]
ENTRYPOINT ["metastore-entrypoint"]
