types:
  order.declared: {description: An order, webhook: true}
subscriptions:
  declared: {kind: webhook, url: 'https://partner.example', types: order.declared, retry: 1s, headers: {Name: value}}
schedules:
  declared: {cron: '@yearly', type: order.declared}
