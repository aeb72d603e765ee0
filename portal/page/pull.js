// What only a pull endpoint shows: its key, and how to poll it.
import { endpointPath } from "./api.js";
import { openDialog } from "./controls.js";
import { div, make, snippet } from "./dom.js";
import { code, notice, oldSecretEnd, paragraph } from "./parts.js";

/** @import { Endpoint } from "./types.js" */

/**
 * A script that prints each event, and each new gap. If `handle` fails, it acknowledges nothing. It asks for the
 * bodies as texts, because jq 1.6 rounds long numbers.
 * @param {Endpoint} endpoint
 */
const loop = ({ id }) => `url=${new URL(`api/v1${endpointPath(id)}/receive`, location.href)}
handle() { jq -r '.data[].body'; }
gap() { jq -r --argjson was "$counts" 'select(if $was then .expired > $was.expired or .failed_events > $was.failed_events
    else .expired_events + .failed_events > 0 end) | "Gap: \\(.expired) expired so far. "
  + "Send missing can send \\(.expired_events) expired and \\(.failed_events) given up."'; }
ack='{"body_as_text": true}' counts=null
while true; do
  events=$(curl -fsS "$url" -H "Authorization: Bearer $KEY" -d "$ack") &&
    printf %s "$events" | handle &&
    ack=$(printf %s "$events" | jq -c '{body_as_text: true, ack: [.data[].ack_id]}') ||
    { sleep 5; continue; }
  printf %s "$events" | gap >&2
  counts=$(printf %s "$events" | jq -c '{expired, failed_events}')
done`;

/** @param {Endpoint} endpoint */
const instructions = (endpoint) => [
  paragraph("Each request acknowledges the events that you have handled, and waits up to 10 seconds for the next. ",
    "An event that you do not acknowledge within a minute comes again. ",
    "Each answer also counts the events that have expired or were given up. Put your key into ", code("KEY"), ", and run:"),
  snippet(loop(endpoint)),
];

/** For an endpoint that has delivered nothing yet. @param {Endpoint} endpoint */
export const firstSteps = (endpoint) =>
  make("section", { className: "overview" }, div("side", make("h2", {}, "How to poll"), instructions(endpoint)));

/** @param {Endpoint} endpoint */
export const showHowToPoll = (endpoint) => openDialog("How to poll", instructions(endpoint), { className: "drawer", closeLabel: "Close" });

/** @param {?string} key null if the API repeats an answer that was lost @param {Endpoint} endpoint */
export function showKey(key, endpoint) {
  openDialog("Your key", key
    ? [paragraph("Your program polls this endpoint with this key. It does not expire, and works for nothing else."),
      snippet(key), notice("warn", "Copy it now. It is shown only once."), oldSecretEnd(endpoint)]
    : notice("warn", "Your first try succeeded, but its answer with the key was lost. Rotate the key to get a new one."),
  { closeLabel: "Done" });
}
