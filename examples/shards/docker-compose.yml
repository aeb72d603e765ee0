# Two PostgreSQL servers, each with its own relay and dispatcher, and one rowbell.yaml for both (docs/operations/several-databases.md).
#   export WEBHOOK_URL=https://... WEBHOOK_SECRET=whsec_$(openssl rand -base64 32)
#   docker compose up --build -d
#   docker compose exec postgres-eu psql -U app -c "insert into orders values (1, 'acme', 'open')"
#   docker compose run --rm apply rowbell status --databases databases
# It publishes no port. For a login for each process, gateways and a proxy, see docker-compose.yml at the top.
x-urls:
  eu: &eu postgres://app:${DATABASE_PASSWORD:-example}@postgres-eu/app
  us: &us postgres://app:${DATABASE_PASSWORD:-example}@postgres-us/app

x-postgres: &postgres
  image: ${ROWBELL_POSTGRES_IMAGE:-postgres:15}
  entrypoint:
    - sh
    - -c
    - |
      made=$$(cat "$$PGDATA/PG_VERSION" 2>/dev/null)
      if [ -n "$$made" ] && [ "$$made" != "$${PG_MAJOR:-$$made}" ]; then
        echo "error: the volume has data of PostgreSQL $$made, but the image has PostgreSQL $$PG_MAJOR. The data is unchanged." >&2
        echo "hint: set ROWBELL_POSTGRES_IMAGE=postgres:$$made in .env" >&2
        exit 1
      fi
      exec docker-entrypoint.sh "$$@"
    - postgres
  command: ["postgres"]
  environment:
    PGDATA: /var/lib/postgresql/data # from 18 on, the image has another default
    POSTGRES_PASSWORD: ${DATABASE_PASSWORD:-example}
  networks: [database]
  restart: unless-stopped
  healthcheck:
    # By TCP: while the image initialises, the server listens on its socket only.
    test: ["CMD", "pg_isready", "-h", "127.0.0.1"]
    interval: 2s
    retries: 30

x-rowbell: &rowbell
  image: rowbell
  # Only `relay-eu` builds it. Compose builds services in parallel, and two builds of one tag can fail.
  pull_policy: never
  networks: [database]

# A process does not wait for `apply`, so a database that is down keeps no other from starting. It exits while its schema is missing.
x-relay: &relay
  <<: *rowbell
  command: ["rowbell-relay"]
  restart: unless-stopped
  stop_grace_period: 30s

x-dispatcher: &dispatcher
  <<: *relay
  command: ["rowbell-dispatcher"]
  networks: [database, egress]

services:
  # Installs or upgrades the schema in all databases, and makes them match rowbell.yaml.
  apply:
    <<: *rowbell
    command: ["rowbell", "apply", "--migrate", "--databases", "databases"]
    working_dir: /etc/rowbell
    environment:
      EU_URL: *eu
      US_URL: *us
      WEBHOOK_URL: ${WEBHOOK_URL:-}
      WEBHOOK_SECRET: ${WEBHOOK_SECRET:-}
    volumes: [".:/etc/rowbell:ro"]
    depends_on: [postgres-eu, postgres-us]
    restart: on-failure # until all databases are up

  postgres-eu:
    <<: *postgres
    volumes: ["postgres-eu:/var/lib/postgresql/data", "./init.sql:/docker-entrypoint-initdb.d/init.sql:ro"]
  relay-eu:
    <<: *relay
    build: # Compose 1.29 looks for the image in the order of starts, and this service is its first user
      context: ../..
      target: rowbell
    environment: {DATABASE_URL: *eu}
  dispatcher-eu:
    <<: *dispatcher
    environment: {DATABASE_URL: *eu}

  postgres-us:
    <<: *postgres
    volumes: ["postgres-us:/var/lib/postgresql/data", "./init.sql:/docker-entrypoint-initdb.d/init.sql:ro"]
  relay-us:
    <<: *relay
    environment: {DATABASE_URL: *us}
  dispatcher-us:
    <<: *dispatcher
    environment: {DATABASE_URL: *us}

networks:
  egress: {}
  database:
    internal: true

volumes:
  postgres-eu:
  postgres-us:
