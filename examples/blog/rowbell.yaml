# All that the blog needs from Rowbell. schema.sql has its tables, and the dispatchers' right to read them.
name: blog
tables:
  posts:
    scope: tenant
  comments: {}
types:
  post.created:
    webhook: true
    from: posts
    track: true
    columns: [title]
    join: [comments.body]
    operations: [create]
  post.updated: {webhook: true, of: post.created, operations: [update]}
  post.deleted: {webhook: true, of: post.created, operations: [delete]}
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
    types: post.*
    secret: ${BLOG_PARTNER_SECRET}
    keep_answers: true
    retry: [1s, 2s, 5s, 5s, 10s, 10s, 30s, 30s, 1m, 5m, 1h]
