# All programs in one image (target rowbell), and the proxy of docker-compose.yml (target proxy).
FROM debian:trixie-slim AS build
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
      gcc libc6-dev meson ninja-build pkg-config python3 libpq-dev libuv1-dev libhiredis-dev libjson-c-dev libyaml-dev \
      librdkafka-dev libnats-dev librabbitmq-dev libcsv-dev libunistring-dev \
      libcurl4-openssl-dev libc-ares-dev libssl-dev libllhttp-dev uthash-dev \
    && rm -rf /var/lib/apt/lists/*
COPY . /src
RUN meson setup /build /src --prefix=/usr -Dbuildtype=release -Dtests=false \
    && DESTDIR=/out meson install -C /build

FROM debian:trixie-slim AS proxy
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends nginx-light curl \
    && rm -rf /var/lib/apt/lists/* /etc/nginx/sites-enabled/default
COPY packaging/docker/docker-proxy.conf /etc/nginx/nginx.conf
EXPOSE 8080
STOPSIGNAL SIGQUIT
USER nobody
CMD ["nginx", "-e", "stderr", "-g", "daemon off;"]

FROM debian:trixie-slim AS rowbell
# curl asks /readyz for the health checks.
RUN apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
      libpq5 libuv1t64 libhiredis1.1.0 libjson-c5 libyaml-0-2 libcurl4t64 libcares2 libllhttp9.2 libssl3t64 ca-certificates curl \
      librdkafka1 libnats3.10 librabbitmq4 libcsv3 libunistring5 \
    && rm -rf /var/lib/apt/lists/*
# Mount points for docker-compose.yml. A new volume inherits its directory's owner. The postgres and redis images also use 999.
RUN cd / && for name in setup postgres roles redis migrate apply relay dispatcher gateway portal demo operator console rekey app; do \
      install -d -o 999 -g 999 -m 700 /secrets/$name; done && install -d -o 999 -g 999 -m 700 /postgres
COPY --from=build /out/usr/bin/ /usr/bin/
COPY --from=build /build/packaging/docker-env /usr/bin/
COPY packaging/docker/docker-setup packaging/docker/docker-entrypoint /usr/bin/
COPY migrations/roles.sql /usr/share/rowbell/
USER nobody
ENTRYPOINT ["docker-entrypoint"]
CMD ["rowbell", "--help"]
