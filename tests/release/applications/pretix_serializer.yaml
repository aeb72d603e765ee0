tables:
  pretixbase_order: {name: orders, scope: organizer_id}
  pretixbase_orderposition: {name: lines}
  pretixbase_event: {name: events, scope: organizer_id}
  pretixbase_item: {name: items}
types:
  order.written:
    from: orders
    track: true
    columns: ['*']
    join: ['lines.*']
  item.written:
    from: items
    track: true
    scope: events.organizer_id
    columns: ['*']
  order.created: &public {webhook: true, body: '"{{data}}"'}
  order.updated: *public
  order.deleted: *public
  item.created: *public
  item.updated: *public
  item.deleted: *public
subscriptions:
  serializer: {kind: worker, types: [order.written, item.written], serializer: true, ordered: true, fair: true, keep_answers: true}
