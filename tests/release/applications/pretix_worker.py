"""The worker of docs/delivery/serializer.md, with the serializers and the renderer of pretix's REST API."""
import json
import os

import django
from django.apps import apps
from django.utils.module_loading import import_string
from django_scopes import scopes_disabled

from rowbell.django import Worker

worker = Worker("serializer", concurrency=4, timeout=120)


def serialize(kind, row):
    serializer = import_string(f"pretix.api.serializers.{kind}.{kind.title()}Serializer")
    context = {"event": row.event, "pdf_data": False, "include": [], "exclude": []}
    renderer = import_string("drf_ujson.renderers.UJSONRenderer")
    return renderer().render(serializer(row, context=context).data).decode()


def body_of(kind, job):
    pk = job.data["object"]["id"]
    if job.data["op"] == "delete":
        return json.dumps({"id": pk})
    mine = apps.get_model("pretixbase", kind).objects.filter(pk=pk, event__organizer_id=job.scope)
    body = (row := mine.first()) and serialize(kind, row)
    return mine.exists() and body


@worker.handler("order.written", "item.written")
def send(job):
    kind = job.type.removesuffix(".written")
    with scopes_disabled(), job.transaction() as db:
        if body := body_of(kind, job):
            event = [f"{kind}.{job.data['op']}d", job.subject, body, job.scope]
            db.cursor().execute("select rowbell.record(%s, %s, %s, %s)", event)


os.environ["DJANGO_SETTINGS_MODULE"] = "pretix.settings"
django.setup()
worker.run()
