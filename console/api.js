// The token, and requests to `rowbell console`. A call is { command, args, options }.
import { element } from "./dom.js";

const READ_TIMEOUT_MS = 70_000; // the server ends a read after 60 s, and says why

let token = sessionStorage.getItem("token");
let hasToken = token !== null; // also one that no header can carry
let commands = null; // [{ command, options, allowed }]

export function setToken(text) {
  token = /^[\x21-\x7e]+$/.test(text) ? text : null; // a header can carry nothing else
  hasToken = true;
  commands = null;
}

async function post(path, body, signal) {
  let response, text;
  try {
    const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
    response = await fetch(path, { method: "POST", signal, headers, body: JSON.stringify(body) });
    text = await response.text();
  } catch {
    throw new Error("The console does not answer. Is rowbell console still running?");
  }
  if (response.status === 401) {
    element("login-refused").hidden = !hasToken;
    if (!element("login").open) element("login").showModal();
    throw new Error("The token is missing or wrong.");
  }
  if (response.headers.get("content-type") !== "application/json") throw new Error(`${response.status} ${response.statusText}`);
  if (!response.ok) throw new Error(JSON.parse(text).error);
  sessionStorage.setItem("token", token);
  return text;
}

// Keeps a number as it was written if JavaScript would round it.
function exactNumber(_, value, context) {
  const rounded = typeof value === "number" && context !== undefined && String(value) !== context.source;
  return rounded ? JSON.rawJSON(context.source) : value;
}

// Returns { exit, output, error }, or throws if there is no output. A failed command can have output (doctor, subscription test).
export async function run({ command, args = [], options = {} }, signal) {
  const text = await post("/run", { command, arguments: args.map(String), options }, signal);
  const answer = JSON.parse(text);
  if (answer.output === null) throw new Error(answer.error ?? `${answer.command} ended with status ${answer.exit}`);
  if (Object.hasOwn(answer.output, "data")) answer.output.data = JSON.parse(text, exactNumber).output.data;
  return answer;
}

// Only reads have a time limit. An action may take long, and its answer may hold a secret that is shown only once.
/** @param {AbortSignal} signal */
const withTimeout = (signal) => AbortSignal.any([signal, AbortSignal.timeout(READ_TIMEOUT_MS)]);

/** Returns the function read(command, args, options), with which a view gets its data. @param {AbortSignal} signal */
export const reader = (signal) => async (command, args, options) =>
  (await run({ command, args, options }, withTimeout(signal))).output;

/** @param {AbortSignal} signal */
export async function loadCommands(signal) {
  commands ??= JSON.parse(await post("/commands", {}, withTimeout(signal)));
}

// These only decide which buttons are shown. The server checks every request.
export const allowedCommands = () => commands.filter((row) => row.allowed);
export const isAllowed = (command) => allowedCommands().some((row) => row.command === command);
/** @param {string} command */
export const hasDryRun = (command) => commands.some((row) => row.command === command && row.options.split(" ").includes("dry-run"));
