# Stands in for the official image postgres:18, as 15.Dockerfile does for its version. Like the official one, it has another PGDATA and
# VOLUME, and no directory /var/lib/postgresql/data. dev/compose puts conda-forge's PostgreSQL into pgsql.
FROM debian:trixie-slim
COPY pgsql /usr/local/pgsql
RUN groupadd -r -g 999 postgres && useradd -r -u 999 -g postgres -d /var/lib/postgresql -s /bin/bash postgres \
    && install -d -o postgres -g postgres -m 1777 /var/lib/postgresql \
    && install -d -o postgres -g postgres -m 3777 /run/postgresql \
    && echo "unix_socket_directories = '/run/postgresql'" >>/usr/local/pgsql/share/postgresql.conf.sample
ENV PATH=/usr/local/pgsql/bin:$PATH PG_MAJOR=18 PGDATA=/var/lib/postgresql/18/docker PGHOST=/run/postgresql LANG=C.UTF-8
COPY docker-entrypoint.sh /usr/local/bin/
VOLUME /var/lib/postgresql
EXPOSE 5432
STOPSIGNAL SIGINT
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["postgres"]
