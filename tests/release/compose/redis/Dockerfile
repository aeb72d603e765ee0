# Stands in for the official image redis:8 where no registry can be reached.
FROM debian:trixie-slim
RUN groupadd -r -g 999 redis && useradd -r -u 999 -g redis redis \
    && apt-get update && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends redis-server \
    && rm -rf /var/lib/apt/lists/* && install -d -o redis -g redis /data
WORKDIR /data
EXPOSE 6379
# The official image listens everywhere and has no protected mode.
ENTRYPOINT ["/bin/sh", "-c", "exec \"$@\" --bind '* -::*' --protected-mode no --port 6379", "entrypoint"]
CMD ["redis-server"]
