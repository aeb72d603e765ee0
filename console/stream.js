// The overview's panel for the stream: what each gateway reports.
import { div, section, small, table } from "./dom.js";
import { duration, number, state } from "./format.js";

/**
 * A row of `rowbell status`.
 * @typedef {{ host: string, pid: number, listen: ?string, state: string, clients: ?number, lag_seconds: ?number, resets: ?number,
 *   refused: ?number, deferred: ?number }} Gateway
 */

/** @type {[string, (gateway: Gateway) => unknown, string?][]} */
const columns = [
  ["Gateway", (it) => div("", it.listen, small(`${it.host}, pid ${it.pid}`)), "text"],
  ["State", (it) => state(it.state)],
  ["Browsers", (it) => number(it.clients), "number"],
  ["Lag", (it) => duration(it.lag_seconds), "number"],
  ["Resets", (it) => number(it.resets), "number"],
  ["Refused", (it) => number(it.refused), "number"],
  ["Asked to retry", (it) => number(it.deferred), "number"],
];

/** @param {{ stream: string, gateways: Gateway[] }} status */
export function streamPanel({ stream, gateways }) {
  const empty = stream === "off" ? "The stream is off. The first gateway turns it on."
    : `The stream is ${stream}, but no gateway reports.`;
  return section("Stream", table("gateways", gateways, columns, empty),
    gateways.length > 0 && small("Resets and refusals are those of the last 10 minutes."));
}
