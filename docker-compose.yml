# A production setup: any number of each process, and one proxy. Only the proxy is published, on loopback.
#   echo ROWBELL_GATEWAYS=2 >>.env; docker compose up --build
# Only PostgreSQL holds durable data. The service `setup` generates all passwords and keys at the first start
# and gives each service only its own (packaging/compose.md).
# Compose creates all containers before `setup` runs. Without nocopy, Docker would give a volume that is still empty to
# the owner of /secrets in the image, and `setup` could not write to it.
x-hardened: &hardened
  # The user ID in the postgres and redis images, so that these services can read their secrets.
  user: "999:999"
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]
  pids_limit: 256
  mem_limit: 1g

x-rowbell: &rowbell
  <<: *hardened
  image: rowbell
  # Only `setup` builds it. Compose builds services in parallel, and two builds of one tag can fail.
  pull_policy: never
  restart: unless-stopped
  # Longer than --drain (25 s), so that work in flight can finish.
  stop_grace_period: 30s
  healthcheck:
    test: ["CMD", "curl", "-fsS", "-o", "/dev/null", "http://127.0.0.1:9090/readyz"]
    interval: 5s
    timeout: 3s
    retries: 3
    start_period: 10s

x-proxy: &proxy
  <<: *hardened
  image: rowbell-proxy
  pull_policy: never # only `proxy` builds it
  tmpfs: [/tmp]
  restart: unless-stopped
  stop_grace_period: 30s
  healthcheck:
    test: ["CMD", "curl", "-fsS", "-o", "/dev/null", "http://127.0.0.1:8080/proxy-health"]
    interval: 5s
    timeout: 3s
    retries: 3

x-postgres: &postgres
  <<: *hardened
  # The default is the version that made the volumes of earlier releases.
  image: ${ROWBELL_POSTGRES_IMAGE:-postgres:15}

x-psql: &psql
  <<: *postgres
  # The image would make a volume at one of the last two, depending on its version.
  tmpfs: [/tmp, /var/lib/postgresql, /var/lib/postgresql/data]

x-once: &once
  <<: *rowbell
  restart: "no"
  healthcheck:
    disable: true

services:
  setup:
    <<: *once
    build:
      context: .
      target: rowbell
    command: ["docker-setup"]
    network_mode: none
    environment:
      # Replaces the generated key: 32 bytes in base64. Use NEW,OLD while you change keys.
      ROWBELL_SECRET_KEY: ${ROWBELL_SECRET_KEY:-}
      # true or false: whether dispatchers read the application's tables. Only a new installation has true as its default.
      ROWBELL_TRUST_APP: ${ROWBELL_TRUST_APP:-}
    volumes:
      - setup:/secrets/setup
      - secrets-postgres:/secrets/postgres
      - secrets-roles:/secrets/roles
      - secrets-redis:/secrets/redis
      - secrets-migrate:/secrets/migrate
      - secrets-apply:/secrets/apply
      - secrets-relay:/secrets/relay
      - secrets-dispatcher:/secrets/dispatcher
      - secrets-gateway:/secrets/gateway
      - secrets-portal:/secrets/portal
      - secrets-demo:/secrets/demo
      - secrets-operator:/secrets/operator
      - secrets-console:/secrets/console
      - secrets-rekey:/secrets/rekey
      - secrets-app:/secrets/app
      # This gives a new volume to user 999. From 18 on, PostgreSQL's image lacks its mount point, so root would own it.
      - postgres:/postgres:ro

  postgres:
    <<: *postgres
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
      POSTGRES_DB: rowbell
      # The superuser can connect only through the socket, because the service `roles` removes its password.
      POSTGRES_PASSWORD_FILE: /secrets/password
      POSTGRES_HOST_AUTH_METHOD: scram-sha-256
      POSTGRES_INITDB_ARGS: --auth-local=peer --auth-host=scram-sha-256
    mem_limit: 4g
    shm_size: 256m
    tmpfs: [/tmp]
    volumes:
      - postgres:/var/lib/postgresql/data
      - postgres-socket:/var/run/postgresql
      - secrets-postgres:/secrets:ro,nocopy
    networks: [database]
    depends_on:
      setup:
        condition: service_completed_successfully
    restart: unless-stopped
    stop_grace_period: 30s
    healthcheck:
      # By TCP: while the image initialises, the server listens on its socket only.
      test: ["CMD", "pg_isready", "-h", "127.0.0.1", "-U", "postgres", "-d", "rowbell"]
      interval: 2s
      timeout: 3s
      retries: 30

  # Creates logins and groups through the socket. It runs at every start, because a release may add groups.
  roles:
    <<: *psql
    command: ["psql", "-qX", "-h", "/var/run/postgresql", "-U", "postgres", "-d", "rowbell", "-f", "/secrets/roles.sql"]
    network_mode: none
    volumes:
      - postgres-socket:/var/run/postgresql
      - secrets-roles:/secrets:ro,nocopy
    depends_on:
      postgres:
        condition: service_healthy
    restart: "no"

  redis:
    <<: *hardened
    image: redis:8
    # No persistence: losing Redis adds latency but loses no event (docs/start/guarantees.md, G9).
    command: ["redis-server", "--save", "", "--appendonly", "no", "--aclfile", "/secrets/users.acl"]
    tmpfs: [/data]
    volumes:
      - secrets-redis:/secrets:ro,nocopy
    networks: [redis]
    depends_on:
      setup:
        condition: service_completed_successfully
    restart: unless-stopped
    stop_grace_period: 30s
    healthcheck:
      test: ["CMD-SHELL", "redis-cli ping | grep -q PONG"]
      interval: 2s
      timeout: 3s
      retries: 30

  migrate:
    <<: *once
    command: ["rowbell", "migrate"]
    volumes:
      - secrets-migrate:/secrets:ro,nocopy
    networks: [database]
    depends_on:
      roles:
        condition: service_completed_successfully

  # Makes the database match rowbell.yaml. Run it again after your own migrations: docker compose run --rm apply
  apply:
    <<: *once
    command: ["rowbell", "apply", "--file", "/etc/rowbell/rowbell.yaml"]
    environment:
      ROWBELL_ENVIRONMENT: ${ROWBELL_ENVIRONMENT:-}
    volumes:
      - secrets-apply:/secrets:ro,nocopy
      - ./rowbell.yaml:/etc/rowbell/rowbell.yaml:ro
      # Mount the files that it names beside it, such as ./events:/etc/rowbell/events:ro
    networks: [database]
    depends_on:
      migrate:
        condition: service_completed_successfully

  relay:
    <<: *rowbell
    command: ["rowbell-relay"]
    deploy:
      replicas: ${ROWBELL_RELAYS:-1}
    environment: &environment
      ROWBELL_ADMIN_LISTEN: 127.0.0.1:9090
    volumes:
      - secrets-relay:/secrets:ro,nocopy
    networks: [database]
    depends_on: &after-migrate
      migrate:
        condition: service_completed_successfully
      redis:
        condition: service_healthy

  dispatcher:
    <<: *rowbell
    command: ["rowbell-dispatcher"]
    deploy:
      replicas: ${ROWBELL_DISPATCHERS:-1}
    environment:
      <<: *environment
      # It has no default, so that this file does not deliver from a copy of production (docs/operations/environments.md).
      ROWBELL_ENVIRONMENT: ${ROWBELL_ENVIRONMENT:-}
      # Webhooks go to public addresses only, unless a network is named here: 10.1.0.0/16.
      ROWBELL_ALLOW_EGRESS: ${ROWBELL_ALLOW_EGRESS:-}
      ROWBELL_ALLOW_CUSTOMER_EGRESS: ${ROWBELL_ALLOW_CUSTOMER_EGRESS:-} # the same for customers' endpoints
      ROWBELL_PROXY: ${ROWBELL_PROXY:-}
      ROWBELL_PROXY_BYPASS: ${ROWBELL_PROXY_BYPASS:-}
      ROWBELL_PROXY_RESOLVES: ${ROWBELL_PROXY_RESOLVES:-}
      OTEL_EXPORTER_OTLP_ENDPOINT: ${OTEL_EXPORTER_OTLP_ENDPOINT:-}
      OTEL_EXPORTER_OTLP_HEADERS: ${OTEL_EXPORTER_OTLP_HEADERS:-}
    volumes:
      - secrets-dispatcher:/secrets:ro,nocopy
    networks: [database, redis, egress]
    depends_on: *after-migrate

  gateway: &gateway
    <<: *rowbell
    command: ["rowbell-gateway"]
    deploy:
      replicas: ${ROWBELL_GATEWAYS:-1}
    mem_limit: 2g
    environment:
      <<: *environment
      ROWBELL_LISTEN: 0.0.0.0:8080
      # Tokens that the application signs with ROWBELL_JWT_SECRET (HS256). For keys of your own, from a file in a volume:
      #   ROWBELL_JWT_SECRET: ""
      #   ROWBELL_JWT_KEY: /keys/jwt.pem
      # Other ways: docs/browsers/auth.md.
      ROWBELL_AUTH: jwt
      # The proxy, which passes the client's address in X-Forwarded-For.
      ROWBELL_TRUSTED_PROXY: ${ROWBELL_FRONT_NET:-172.29.208}.2/32
    sysctls:
      net.core.somaxconn: 4096
    volumes:
      - secrets-gateway:/secrets:ro,nocopy
    networks: [front, database, redis]
    depends_on: *after-migrate

  # The page and the API for customers, which the proxy serves below /portal/ (docs/delivery/portal.md). Its login is in no group.
  portal:
    <<: *rowbell
    command: ["rowbell-portal"]
    deploy:
      replicas: ${ROWBELL_PORTALS:-1}
    environment:
      <<: *environment
      ROWBELL_LISTEN: 0.0.0.0:8090
      # The origins that may frame the page and call the API: https://app.example
      ROWBELL_ALLOW_ORIGIN: ${ROWBELL_ALLOW_ORIGIN:-}
    volumes:
      - secrets-portal:/secrets:ro,nocopy
    networks: [front, database]
    depends_on:
      migrate:
        condition: service_completed_successfully

  proxy:
    <<: *proxy
    build:
      context: .
      target: proxy
    # Set ROWBELL_BIND to publish beyond loopback. For TLS, uncomment the lines with 8443 and tls, and put cert.pem, key.pem (both
    # readable by user 999) and tls.conf into the directory tls; tls.conf is this line:
    #   listen 8443 ssl; http2 on; ssl_certificate /etc/nginx/tls/cert.pem; ssl_certificate_key /etc/nginx/tls/key.pem;
    ports:
      - "${ROWBELL_BIND:-127.0.0.1}:${ROWBELL_PORT:-8080}:8080"
    # - "443:8443"
    # volumes: [./tls:/etc/nginx/tls:ro]
    networks:
      public: {}
      front:
        ipv4_address: ${ROWBELL_FRONT_NET:-172.29.208}.2
    depends_on:
      gateway:
        condition: service_healthy

  # The command line, as an operator: docker compose run --rm operator rowbell status
  operator:
    <<: *once
    profiles: [tools]
    command: ["rowbell", "status"]
    environment:
      ROWBELL_ENVIRONMENT: ${ROWBELL_ENVIRONMENT:-}
    volumes:
      - secrets-operator:/secrets:ro,nocopy
    networks: [database]

  # The web console, on loopback: docker compose up -d console (docs/operations/console.md)
  console:
    <<: *rowbell
    profiles: [console]
    command: rowbell console --listen 0.0.0.0:8070 --token-file /secrets/token ${CONSOLE_FLAGS:-}
    environment:
      ROWBELL_ALLOW_EGRESS: ${ROWBELL_ALLOW_EGRESS:-} # for "Send a test"
      ROWBELL_ALLOW_CUSTOMER_EGRESS: ${ROWBELL_ALLOW_CUSTOMER_EGRESS:-}
      ROWBELL_ENVIRONMENT: ${ROWBELL_ENVIRONMENT:-}
      ROWBELL_PROXY: ${ROWBELL_PROXY:-}
      ROWBELL_PROXY_BYPASS: ${ROWBELL_PROXY_BYPASS:-}
      ROWBELL_PROXY_RESOLVES: ${ROWBELL_PROXY_RESOLVES:-}
    ports:
      - "127.0.0.1:${ROWBELL_CONSOLE_PORT:-8070}:8070"
    volumes:
      - secrets-console:/secrets:ro,nocopy
    networks: [database, egress]
    depends_on: *after-migrate
    healthcheck:
      test: ["CMD", "curl", "-fsS", "-o", "/dev/null", "http://127.0.0.1:8070/"]
      interval: 5s
      timeout: 3s
      retries: 3

  # Seals all secrets again after a key change: docker compose run --rm rekey
  rekey:
    <<: *once
    profiles: [tools]
    command: ["rowbell", "secrets", "rekey"]
    volumes:
      - secrets-rekey:/secrets:ro,nocopy
    networks: [database]

  # A placeholder for your application: psql with its login. It also gets ROWBELL_JWT_SECRET for signing tokens.
  app:
    <<: *psql
    profiles: [tools]
    entrypoint: ["sh", "-c", "set -a; . /secrets/env; exec \"$$@\"", "app"]
    command: ["sh", "-c", "exec psql \"$$DATABASE_URL\""]
    volumes:
      - secrets-app:/secrets:ro,nocopy
    networks: [database]

  # The anonymous demo, only with `--profile demo`: everybody who reaches port 8081 receives every change.
  demo:
    <<: *gateway
    profiles: [demo]
    deploy:
      replicas: 1
    environment:
      <<: *environment
      ROWBELL_LISTEN: 0.0.0.0:8080
      ROWBELL_AUTH: none
      ROWBELL_ALLOW_ANONYMOUS: "true"
      ROWBELL_DEMO: "true"
    volumes:
      - secrets-demo:/secrets:ro,nocopy
    networks:
      database: {}
      redis: {}
      demo:
        aliases: [gateway] # the name that the proxy's configuration has

  demo-proxy:
    <<: *proxy
    profiles: [demo]
    ports:
      - "127.0.0.1:${ROWBELL_DEMO_PORT:-8081}:8080"
    networks: [public, demo]
    depends_on:
      demo:
        condition: service_healthy

networks:
  public: {}   # where the proxy is published
  egress: {}   # where dispatchers reach webhooks
  database:
    internal: true
  redis:
    internal: true
  demo:
    internal: true
  # The proxy has a fixed address because gateways trust it. Other services get addresses from the upper half of the range.
  front:
    internal: true
    ipam:
      config:
        - subnet: ${ROWBELL_FRONT_NET:-172.29.208}.0/24
          ip_range: ${ROWBELL_FRONT_NET:-172.29.208}.128/25

volumes:
  postgres:
  postgres-socket:
  setup:
  secrets-postgres:
  secrets-roles:
  secrets-redis:
  secrets-migrate:
  secrets-apply:
  secrets-relay:
  secrets-dispatcher:
  secrets-gateway:
  secrets-portal:
  secrets-demo:
  secrets-operator:
  secrets-console:
  secrets-rekey:
  secrets-app:
