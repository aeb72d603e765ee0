# Your tables and subscriptions, for docker-compose.yml (docs/setup/apply.md). After a change: docker compose run --rm apply
tables:
#  posts:
#    scope: tenant
subscriptions:
#  mail:
#    kind: worker
#    types: posts.create
#    owner: app_login
