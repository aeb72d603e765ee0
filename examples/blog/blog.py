#!/usr/bin/env python3
"""A small blog with two tenants: an example application with its own pages, API and access rules. Its pages follow the
stream, and its search box reads an index. The same server also plays the partner (partner.py). dev/up starts it.

Arguments: a port (0 for any), or --ticket SCOPE to print a ticket.
Environment:
  DATABASE_URL
  BLOG_GATEWAYS         URLs of the gateways, separated by spaces
  BLOG_CONSOLE          the URL of `rowbell console`
  BLOG_TICKET_SECRET    the HS256 secret of gateways that run with --auth jwt
  BLOG_TICKET_SECONDS   how long a ticket is valid
  BLOG_PARTNER_SECRET   the secret of the partner's webhook

The tenant is part of the path here. A real application takes it from the user's session.
"""
import base64
import hashlib
import hmac
import json
import os
import re
import subprocess
import sys
import time
import uuid
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import unquote, urlsplit

from partner import Partner

HERE = os.path.dirname(os.path.abspath(__file__))
FILES = {
    "/": ("text/html; charset=utf-8", f"{HERE}/index.html"),
    "/blog.js": ("text/javascript; charset=utf-8", f"{HERE}/blog.js"),
    "/partner.js": ("text/javascript; charset=utf-8", f"{HERE}/partner.js"),
    "/blog.css": ("text/css; charset=utf-8", f"{HERE}/blog.css"),
    "/rowbell.js": ("text/javascript; charset=utf-8", f"{HERE}/../../client/rowbell.js"),
}
TENANTS = ("acme", "globex")
TEXT_MAX = 200
TICKET_SECONDS = int(os.environ.get("BLOG_TICKET_SECONDS", 300))
PARTNER = Partner(os.environ.get("BLOG_PARTNER_SECRET", ""))

# The index follows a change a little later than a page may ask, so the titles come from the table.
# The blog's ids need no percent-encoding, so an id is its row's key.
# The stream does not say when the index has caught up. So the answer says whether to ask again.
SEARCH = """select json_build_object(
                     'titles', coalesce(json_agg(p.title order by d.rank desc), '[]'),
                     'is_behind', exists (select from rowbell.events where fanned_out_at is null and poisoned_at is null)
                               or exists (select from rowbell.job_states j join rowbell.subscriptions s on s.id = j.subscription_id
                                           where s.name = 'search' and j.state <> 'poisoned'))
              from rowbell.search_documents(:'words', :'tenant') d
              join posts p on p.id = d.key and p.tenant = :'tenant' """
LIST = """select coalesce(json_agg(p order by p.created_at, p.id), '[]')
            from (select *, array(select json_build_object('key', key, 'body', body)
                                    from comments c where c.post_id = posts.id order by c.id) as comments
                    from posts where tenant = :'tenant') p"""
READ = "select row_to_json(p) from posts p where tenant = :'tenant' and id = :'id'"
# A page that got no answer sends the same :'key' again, which adds nothing.
ADD = """with added as (insert into posts (id, tenant, title) values (:'key', :'tenant', :'text') on conflict do nothing)
         select to_json(:'key'::text)"""
EDIT = """update posts set title = :'text', updated_at = now() where tenant = :'tenant' and id = :'id'
          returning row_to_json(posts)"""
DELETE = "delete from posts where tenant = :'tenant' and id = :'id' returning to_json(id)"
COMMENT = """with post as (select id from posts where tenant = :'tenant' and id = :'id'),
                  added as (insert into comments (post_id, key, body) select id, :'key', :'text' from post on conflict do nothing)
             select to_json(:'key'::text) from post"""


def query(sql, **values):
    """One statement by psql, which every machine with PostgreSQL has; :'name' in it is quoted by psql. The one value of its
    result as text, "" when there is no row."""
    command = ["psql", "-qXAt", "-v", "ON_ERROR_STOP=1", os.environ["DATABASE_URL"]]
    for name, value in values.items():
        command += ["-v", f"{name}={value}"]
    return subprocess.run(command, input=sql, capture_output=True, text=True, check=True).stdout.strip()


def ticket(scope, secret):
    """A JSON Web Token (RFC 7519) that admits to the changes of one scope, which is a tenant here."""
    def part(data):
        return base64.urlsafe_b64encode(data).rstrip(b"=")

    claims = {"scopes": [scope], "exp": int(time.time()) + TICKET_SECONDS}
    pieces = [json.dumps(piece, separators=(",", ":")).encode() for piece in ({"alg": "HS256", "typ": "JWT"}, claims)]
    text = b".".join(map(part, pieces))
    return (text + b"." + part(hmac.new(secret.encode(), text, hashlib.sha256).digest())).decode()


def stream_urls(tenant):
    """Where a page of the tenant may follow the stream: any gateway will do. (Behind a proxy it would be one URL.)"""
    secret = os.environ.get("BLOG_TICKET_SECRET")
    query = f"?ticket={ticket(tenant, secret)}" if secret else ""
    return [f"{gateway}/events{query}" for gateway in os.environ["BLOG_GATEWAYS"].split()]


class Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        path = urlsplit(self.path).path
        if path in FILES:
            kind, file = FILES[path]
            with open(file, "rb") as opened:
                self.answer(200, opened.read(), kind)
        elif path == "/console":
            self.send_response(302)
            self.send_header("Location", os.environ.get("BLOG_CONSOLE", "http://127.0.0.1:8070/"))
            self.end_headers()
        else:
            self.api("GET", path)

    def do_POST(self):
        self.api("POST", urlsplit(self.path).path)

    def do_PUT(self):
        self.api("PUT", urlsplit(self.path).path)

    def do_DELETE(self):
        self.api("DELETE", urlsplit(self.path).path)

    def partner(self, method, path):
        if (method, path) == ("POST", "/partner/hook"):
            self.answer(PARTNER.receive(self.headers, self.rfile.read(int(self.headers.get("Content-Length") or 0))))
        elif (method, path) == ("GET", "/partner/inbox"):
            self.answer(200, json.dumps(PARTNER.inbox()).encode())
        elif method in ("PUT", "DELETE") and path == "/partner/down":
            PARTNER.down = method == "PUT"
            self.answer(200)
        else:
            self.answer(404)

    def api(self, method, path):
        if path.startswith("/partner/"):
            return self.partner(method, path)
        match = re.fullmatch(r"/api/([a-z]+)/(stream|posts|comments|search)(?:/([^/]+))?", path)
        if not match or match[1] not in TENANTS:
            return self.answer(404)
        tenant, what, key = match[1], match[2], match[3]
        text = self.text("body" if what == "comments" else "title") if method in ("POST", "PUT") else None
        if method in ("POST", "PUT") and text is None:
            return self.answer(400)
        try:
            request_key = uuid.UUID(self.headers.get("Idempotency-Key") or str(uuid.uuid4()))
        except ValueError:
            return self.answer(400)
        values = {"tenant": tenant, "id": unquote(key or ""), "text": text or "", "key": str(request_key)}
        statement = {
            ("GET", "posts", False): LIST, ("GET", "posts", True): READ, ("POST", "posts", False): ADD,
            ("PUT", "posts", True): EDIT, ("DELETE", "posts", True): DELETE, ("POST", "comments", True): COMMENT,
        }.get((method, what, key is not None))
        if what == "stream" and method == "GET" and key is None:
            self.answer(200, json.dumps(stream_urls(tenant)).encode())
        elif what == "search" and method == "GET":
            words = unquote(urlsplit(self.path).query).replace("\0", "")[:TEXT_MAX]
            self.answer(200, query(SEARCH, tenant=tenant, words=words).encode())
        elif statement and "\0" not in "".join(values.values()):
            found = query(statement, **values)
            self.answer(200 if found else 404, found.encode())
        else:
            self.answer(405)

    def text(self, member):
        """Returns a member of the request's JSON, or None if it is not a short text."""
        length = int(self.headers.get("Content-Length") or 0)
        try:
            text = json.loads(self.rfile.read(length))[member] if length < 10000 else None
        except (ValueError, KeyError, TypeError):
            return None
        return text if isinstance(text, str) and text.strip() and len(text) <= TEXT_MAX else None

    def answer(self, status, body=b"", kind="application/json"):
        self.send_response(status)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(len(body)))
        self.send_header("Cache-Control", "no-store")
        self.end_headers()
        self.wfile.write(body)

    def log_message(self, *_):
        pass


if sys.argv[1] == "--ticket":
    print(ticket(sys.argv[2], os.environ["BLOG_TICKET_SECRET"]))
    sys.exit()
server = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[1])), Handler)
print(f"level=info event=started listen=127.0.0.1:{server.server_port} ", file=sys.stderr, flush=True)
server.serve_forever()
