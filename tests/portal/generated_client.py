"""Makes the calls of a JSON file with the generated client, and fails unless it reads each answer as it was sent."""

import json
import sys
from datetime import datetime
from pathlib import Path
from typing import Any
from uuid import UUID

import openapi_client
from pydantic import BaseModel


def is_same(read: Any, sent: Any) -> bool:
    if isinstance(read, BaseModel):
        members = {field.alias or name: getattr(read, name) for name, field in type(read).model_fields.items()}
        return all(is_same(members[name], value) for name, value in sent.items())
    if isinstance(read, list):
        return len(read) == len(sent) and all(map(is_same, read, sent))
    if isinstance(read, datetime):
        return read == datetime.fromisoformat(sent)
    return bool(read == (UUID(sent) if isinstance(read, UUID) else sent))


def check(call: dict[str, Any]) -> None:
    configuration = openapi_client.Configuration(host=call["host"], access_token=call["token"], retries=False)
    api = openapi_client.DefaultApi(openapi_client.ApiClient(configuration))
    try:
        answer = getattr(api, call["operation"] + "_with_http_info")(**call["arguments"])
        status, read, sent = answer.status_code, answer.data, answer.raw_data
    except openapi_client.ApiException as error:
        status, read, sent = error.status, error.data, error.body
    assert status == call["status"], (status, sent)
    assert is_same(read, json.loads(sent or "null")), (read, sent)


for each in json.loads(Path(sys.argv[1]).read_text(encoding="utf-8")):
    try:
        check(each)
    except Exception as failure:
        failure.add_note(json.dumps(each)[:2000])
        raise
