# All that the blog needs from Rowbell. The index also needs: grant select on posts to rowbell_dispatcher
name: blog
tables:
  posts:
    scope: tenant
subscriptions:
  search:
    kind: index
    target: postgres
    types: posts.*
    columns: [title]
    language: english
  partner:
    kind: webhook
    url: ${BLOG_URL}/partner/hook
    allow_http: true
    types: posts.*
    secret: ${BLOG_PARTNER_SECRET}
    retry: [1s, 2s, 5s, 5s, 10s, 10s, 30s, 30s, 1m, 5m, 1h]
