"""Adds two organizers to pretix, and hands requests to its REST API (openApi in site.mjs)."""
import json
import os
import sys

import django
from django.apps import apps
from django.test import Client


def add_organizer(number: int, slug: str) -> str:
    """Returns its token. The API cannot make an organizer."""
    organizer = apps.get_model("pretixbase.Organizer").objects.create(name=slug, slug=slug)
    assert organizer.id == number
    team = organizer.teams.create(all_events=True, all_event_permissions=True, all_organizer_permissions=True)
    return team.tokens.create(name="test").token


def main() -> None:
    os.environ["DJANGO_SETTINGS_MODULE"] = "pretix.settings"
    django.setup()
    tokens = {slug: add_organizer(number, slug) for slug, number in json.loads(sys.argv[1]).items()}
    with open(3, "w") as responses:
        for method, path, body in map(json.loads, sys.stdin):
            headers = {"Host": "localhost", "Authorization": "Token " + tokens[path.split("/")[0]]}
            response = Client().generic(method, f"/api/v1/organizers/{path}/", body, "application/json", headers=headers)
            print(json.dumps([response.status_code, response.content.decode()]), file=responses, flush=True)


main()
