"""The worker of bench/serializer.sh in Python. The member `key` has the time of the change, as consumers.mjs expects."""

import sys
from typing import Any

import rowbell


def load(db: Any, pk: str, tenant: str | None) -> Any:
    return db.execute("select id, changed_ns from orders where id = %s and tenant = %s", [pk, tenant]).fetchone()


def serialize(db: Any, order: Any) -> object:
    lines = db.execute("select sku from lines where order_id = %s order by id", [order[0]])
    return {"key": str(order[1]), "lines": [sku for (sku,) in lines]}


worker = rowbell.Worker("serializer", concurrency=10)
worker.serializer("order.written", load, serialize)
worker.run(sys.argv[1])
