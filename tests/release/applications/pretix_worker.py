"""The worker of docs/delivery/serializer.md, with the serializers and the renderer of pretix's REST API."""
import os
from functools import partial

import django
from django.apps import apps
from django.utils.module_loading import import_string
from django_scopes import scopes_disabled

from rowbell.django import Worker


def load(kind, pk, organizer):
    with scopes_disabled():
        return apps.get_model("pretixbase", kind).objects.filter(pk=pk, event__organizer_id=organizer).first()


def serialize(kind, row):
    serializer = import_string(f"pretix.api.serializers.{kind}.{kind.title()}Serializer")
    renderer = import_string("drf_ujson.renderers.UJSONRenderer")
    with scopes_disabled():
        context = {"event": row.event, "pdf_data": False, "include": [], "exclude": []}
        return renderer().render(serializer(row, context=context).data)


worker = Worker("serializer", concurrency=4, timeout=120)
for name in "order", "item":
    worker.serializer(f"{name}.written", partial(load, name), partial(serialize, name))

os.environ["DJANGO_SETTINGS_MODULE"] = "pretix.settings"
django.setup()
worker.run()
