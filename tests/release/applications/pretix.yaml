tables:
  pretixbase_order: {name: orders, scope: organizer_id, include: [code, status, total], net: true}
  pretixbase_orderposition: {name: lines, include: [order_id]}
  pretixbase_item: {name: items}
  public.*: {}
types:
  order.paid:
    webhook: true
    from: orders
    condition: $.new.status == "p" && !($.old.status == "p")
    columns: [code, total]
    join: [lines.price, lines.item=items.internal_name]
