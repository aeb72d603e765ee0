"""SQS for tests, on a loopback port that it prints: moto with its signature check on, behind a front.

The front compares each signature with botocore's, enforces the limits of Amazon's documentation that moto ignores, and
creates the queues rowbell_* and outbox_*. It also mocks the sources of credentials. tests/dispatcher/broker/sqs/server.h has its routes.
"""
import importlib
import json
import re
import ssl
import sys
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qsl, urlsplit

ACCOUNT, REGION = "123456789012", "us-east-1"
ROLE = f"arn:aws:iam::{ACCOUNT}:role/dispatcher"
POLICY = json.dumps({"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "sqs:*", "Resource": "*"}]})
TEXT = re.compile("[\t\n\r -\ud7ff\ue000-\ufffd\U00010000-\U0010ffff]+")
Answer = tuple[int, str]


def load(module: str, name: str) -> Any:
    """These packages exist only in the suite's environment, where no type checker looks."""
    return getattr(importlib.import_module(module), name)


backend_of = load("moto.backends", "get_backend")
sqs, iam, sts = backend_of("sqs")[ACCOUNT][REGION], backend_of("iam")[ACCOUNT]["aws"], backend_of("sts")[ACCOUNT]["aws"]
moto = load("moto.server", "create_backend_app")("sqs").test_client()
lock = threading.Lock()
secrets = {"app": "right one", "own": "own/secret+1", "powerless": "secret"}
state: dict[str, Any] = {}


def add_logins() -> None:
    for user, secret in secrets.items():
        iam.create_user(REGION, user)
        key = iam.create_access_key(user)
        key.access_key_id, key.secret_access_key = user, secret
        if user != "powerless":
            iam.put_user_policy(user, "send", POLICY)
    iam.create_role("dispatcher", "{}", "/", None, "", [], None)
    iam.put_role_policy("dispatcher", "send", POLICY)


def error(code: str, message: str) -> Answer:
    return 400, json.dumps({"__type": f"com.amazonaws.sqs#{code}", "message": message})


def botocore_authorization(headers: dict[str, str], body: bytes, key: str) -> str:
    request = load("botocore.awsrequest", "AWSRequest")(
        "POST", f"http://{headers['host']}/", data=body,
        headers={name: value for name, value in headers.items() if re.match("x-amz-|content-type", name)})
    request.context["timestamp"] = headers["x-amz-date"]
    signer = load("botocore.auth", "SigV4Auth")(load("botocore.credentials", "Credentials")(key, secrets[key]), "sqs", REGION)
    signature = signer.signature(signer.string_to_sign(request, signer.canonical_request(request)), request)
    return str(signer._inject_signature_to_request(request, signature).headers["Authorization"])


def is_within_limits(entries: list[Any]) -> bool:
    texts = [entry["MessageBody"] for entry in entries]
    texts += [text for entry in entries for name, value in entry["MessageAttributes"].items() for text in (name, *value.values())]
    ids = [entry.get(name, "x") for entry in entries for name in ("MessageGroupId", "MessageDeduplicationId")]
    return (all(map(TEXT.fullmatch, texts)) and len("".join(texts).encode()) <= 1 << 20
            and all(re.fullmatch("[!-~]{1,128}", text) for text in ids) and all(len(entry["MessageAttributes"]) <= 10 for entry in entries))


def answer_slowly(entries: list[Any]) -> Answer:
    with lock:
        state["in_flight"] += len(entries) == 10
        state["full_in_flight"].append(state["in_flight"])
    time.sleep(0.02)
    with lock:
        state["in_flight"] -= len(entries) == 10
    return 200, json.dumps({"Successful": [{"Id": entry["Id"]} for entry in entries]})


def send_batch(headers: dict[str, str], body: bytes) -> Answer:
    call = json.loads(body)
    queue, key = call["QueueUrl"].split("/")[-1], re.split("[=/]", headers["authorization"])[1]
    if queue == "slow":
        return answer_slowly(call["Entries"])
    if not is_within_limits(call["Entries"]):
        return error("InvalidMessageContents", "it exceeds a limit")
    with lock:
        if re.match("rowbell_|outbox_", queue) and queue not in sqs.queues:
            sqs.create_queue(queue, FifoQueue=str(queue.endswith(".fifo")).lower(),
                             MaximumMessageSize=2048 if "small" in queue else 1 << 20)
        answer = moto.post("/", data=body, headers=headers, base_url=f"http://{headers['host']}")
        state["key"] = key
    if answer.status_code == 200 and headers["authorization"] != botocore_authorization(headers, body, key):
        return error("InvalidMessageContents", "botocore signs it differently")
    return answer.status_code, answer.text


def issue_keys(token: str, as_xml: bool) -> Answer:
    """The token is "SECONDS+&": the keys last so long."""
    state["asked"] += 1
    if not re.fullmatch(r"\d+\+&", token):
        return 400, f"<Error><Code>InvalidIdentityToken</Code><Message>{token}</Message></Error>"
    role = sts.assume_role(REGION, "rowbell", ROLE, "", 3600, "")
    secrets[role.access_key_id] = role.secret_access_key
    keys = {"AccessKeyId": role.access_key_id, "SecretAccessKey": role.secret_access_key,
            "SessionToken" if as_xml else "Token": role.session_token,
            "Expiration": time.strftime("%Y-%m-%dT%H:%M:%S" + (".123Z" if as_xml else "Z"), time.gmtime(time.time() + int(token[:-2])))}
    return 200, "".join(f"<{name}>\n {value}\n</{name}>" for name, value in keys.items()) if as_xml else json.dumps(keys)


def stored_rows() -> list[dict[str, Any]]:
    rows: list[dict[str, Any]] = []
    for name, queue in sqs.queues.items():
        for message in queue._messages:
            headers = {key: value["StringValue"] for key, value in message.message_attributes.items()}
            headers["group"] = message.group_id
            rows.append({"n": len(rows), "topic": name.replace("_", "."), "key": headers.pop("key", None),
                         "headers": headers, "value": message.body})
    return rows


def listen_with_tls(folder: str) -> int:
    context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH, cafile=f"{folder}/client.pem")
    context.load_cert_chain(f"{folder}/server.pem", f"{folder}/server.key")
    context.verify_mode, context.verify_flags = ssl.CERT_REQUIRED, ssl.VERIFY_DEFAULT
    server = Server(("127.0.0.1", 0), Handler)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    threading.Thread(target=server.serve_forever, args=(3600,), daemon=True).start()
    return server.server_port


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def reply(self, status: int, text: str) -> None:
        self.send_response_only(status)
        self.send_header("Content-Length", str(len(text.encode())))
        self.end_headers()
        self.wfile.write(text.encode())

    def do_POST(self) -> None:
        body = self.rfile.read(int(self.headers["Content-Length"]))
        if self.path == "/sts":
            form = dict(parse_qsl(body.decode()))
            assert (form["Action"], form["RoleArn"]) == ("AssumeRoleWithWebIdentity", ROLE)
            self.reply(*issue_keys(form["WebIdentityToken"], as_xml=True))
        else:
            self.reply(*send_batch({name.lower(): value for name, value in self.headers.items()}, body))

    def do_GET(self) -> None:
        url = urlsplit(self.path)
        with lock:
            if url.path == "/container":
                self.reply(*issue_keys(self.headers.get("Authorization", ""), as_xml=False))
            elif url.path == "/reset":
                sqs.queues.clear()
                state.update(asked=0, key=None, in_flight=0, full_in_flight=[0])
                self.reply(200, str(listen_with_tls(url.query)))
            else:
                facts = {"/messages": stored_rows(), "/most_in_flight": max(state["full_in_flight"])}
                self.reply(200, json.dumps(facts.get(url.path, state.get(url.path[1:]))))


class Server(ThreadingHTTPServer):
    request_queue_size = 128

    def handle_error(self, request: Any, client_address: Any) -> None:
        if not isinstance(sys.exc_info()[1], OSError):  # tests kill their dispatchers
            super().handle_error(request, client_address)


add_logins()
front = Server(("127.0.0.1", 0), Handler)
print(front.server_port, flush=True)
front.serve_forever()
