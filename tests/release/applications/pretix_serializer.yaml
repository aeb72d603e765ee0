tables:
  pretixbase_order: {name: orders, scope: organizer_id}
  pretixbase_orderposition: {name: lines}
  pretixbase_event: {name: events, scope: organizer_id}
  pretixbase_item: {name: items}
types:
  order.written:
    from: orders
    track: true
    columns: [id, status, total, comment, last_modified]
    join: [lines.price, lines.attendee_email]
  item.written:
    from: items
    track: true
    scope: events.organizer_id
    columns: [id, name, default_price, active]
  order.created: &public {webhook: true, body: '"{{data}}"'}
  order.updated: *public
  order.deleted: *public
  item.created: *public
  item.updated: *public
  item.deleted: *public
subscriptions:
  serializer: {kind: worker, types: [order.written, item.written], ordered: true, keep_answers: true}
