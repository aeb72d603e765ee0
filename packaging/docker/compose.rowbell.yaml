# Adds Rowbell to an application that has its own database (docs/setup/docker.md).
services:
  rowbell:
    image: rowbell
    command: rowbell serve --apply /etc/rowbell/rowbell.yaml --no-roles
    environment:
      DATABASE_URL: ${ROWBELL_DATABASE_URL:?set it in .env}
      ROWBELL_ENVIRONMENT: ${ROWBELL_ENVIRONMENT:-}
      ROWBELL_ALLOW_EGRESS: ${ROWBELL_ALLOW_EGRESS:-}
      ROWBELL_ALLOW_CUSTOMER_EGRESS: ${ROWBELL_ALLOW_CUSTOMER_EGRESS:-}
      OTEL_EXPORTER_OTLP_ENDPOINT: ${OTEL_EXPORTER_OTLP_ENDPOINT:-}
      OTEL_EXPORTER_OTLP_HEADERS: ${OTEL_EXPORTER_OTLP_HEADERS:-}
      PORT: 8080
    volumes: ["./rowbell.yaml:/etc/rowbell/rowbell.yaml:ro"]
    ports: ["127.0.0.1:${ROWBELL_PORT:-8080}:8080"]
    restart: unless-stopped # also until the database and your tables exist
    stop_grace_period: 30s
