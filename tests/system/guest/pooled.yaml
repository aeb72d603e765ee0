subscriptions:
  declared: {kind: webhook, url: 'https://a.example', types: posts.*}
