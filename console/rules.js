// The names of states and classes, each with its colour.
// generated from common/rules
const eventStates = {
  "pending": "busy", "retrying": "warn", "poisoned": "bad", "cancelled": "", "fanned-out": "good",
};
const jobStates = {
  "ready": "busy", "running": "busy", "waiting": "warn", "held": "warn", "poisoned": "bad", "cancelled": "",
};
const attemptClasses = {
  "delivered": "good", "dns": "warn", "connect": "warn", "tls": "warn", "timeout": "warn", "http_4xx": "bad",
  "http_5xx": "warn", "rejected": "bad", "lost": "warn", "egress_denied": "bad", "condition": "bad", "aborted": "",
  "failed": "warn",
};
// end

export { attemptClasses, eventStates, jobStates };
