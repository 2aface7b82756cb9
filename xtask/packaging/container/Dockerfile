# An image that takes the place of zookeeper or bitnami/zookeeper. From the root of the repository:
#   docker build -f xtask/packaging/container/Dockerfile -t localhost/vivarium:0.3.0 .
# Debian 12, so that the binary also runs on hosts with its older glibc.
FROM rust:1.100-bookworm AS build
WORKDIR /source
COPY . .
# For `vivarium version`: --build-arg VIVARIUM_COMMIT=$(git rev-parse --short=8 HEAD)
ARG VIVARIUM_COMMIT
RUN cargo build --locked --profile dist -p vivarium

FROM debian:bookworm-slim
# The probes of common charts call these programs.
RUN apt-get update && apt-get install -y --no-install-recommends curl netcat-openbsd openssl \
    && rm -rf /var/lib/apt/lists/*
# A new volume takes owner and mode of its directory here, and charts run the server as a user of their own. Bitnami's
# charts and compose files mount a zoo.cfg, or a directory for it, below /opt/bitnami.
RUN groupadd --gid 1000 vivarium && useradd --uid 1000 --gid 1000 vivarium \
    && install -d -o vivarium -g vivarium -m 1777 /conf /data /datalog /logs /bitnami /bitnami/zookeeper \
    && mkdir -p /opt/bitnami/zookeeper && ln -s /conf /opt/bitnami/zookeeper/conf
COPY --from=build /source/target/dist/vivarium /usr/bin/
COPY xtask/packaging/bin/ /usr/bin/
COPY xtask/packaging/container/entrypoint.sh /docker-entrypoint.sh
COPY xtask/packaging/container/healthcheck.sh /opt/bitnami/scripts/zookeeper/
RUN for link in /entrypoint.sh /run.sh; do ln -s /docker-entrypoint.sh $link; done \
    && for name in entrypoint run setup; do ln -s /docker-entrypoint.sh /opt/bitnami/scripts/zookeeper/$name.sh; done \
    && ln -s /usr/bin /opt/bitnami/zookeeper/bin
# For programs that run beside the server, as `docker exec NAME zkServer.sh status` does.
ENV ZOO_CONF_DIR=/conf
# Kerberos refuses every ticket if it cannot write its replay cache, and /var/tmp may be on a read-only root.
ENV KRB5RCACHEDIR=/tmp
# A number, because Kubernetes cannot check runAsNonRoot for a name.
USER 1000:1000
VOLUME /data
EXPOSE 2181 2888 3888 7000 8080
ENTRYPOINT ["/docker-entrypoint.sh"]
CMD ["serve"]
