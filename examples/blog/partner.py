"""The partner: a webhook receiver that verifies signatures and remembers the latest requests. It can pretend to be down."""
import base64
import collections
import hmac
import json
import time

TOLERANCE_SECONDS = 300


class Partner:
    def __init__(self, secret):
        self.key = base64.b64decode(secret.removeprefix("whsec_"))
        self.down = False
        self.requests = collections.deque(maxlen=12)

    def is_signed(self, headers, body):
        """Standard Webhooks: one of the signatures must match, and the timestamp must be recent."""
        timestamp = headers.get("webhook-timestamp", "")
        if not self.key or not timestamp.isdecimal() or abs(time.time() - int(timestamp)) > TOLERANCE_SECONDS:
            return False
        signed = f"{headers.get('webhook-id')}.{timestamp}.".encode() + body
        expected = b"v1," + base64.b64encode(hmac.digest(self.key, signed, "sha256"))
        return any(hmac.compare_digest(given, expected) for given in headers.get("webhook-signature", "").encode().split())

    def receive(self, headers, body):
        """Returns the HTTP status."""
        if not self.is_signed(headers, body):
            return 401
        status = 503 if self.down else 200
        self.requests.appendleft({"at": time.time(), "status": status, "event": json.loads(body)})
        return status

    def inbox(self):
        return {"down": self.down, "requests": list(self.requests)}
