// The token, and requests to `rowbell console`. A call is { command, args, options }.
import { element } from "./dom.js";

let token = sessionStorage.getItem("token");
let commands = null; // [{ command, options, allowed }]

export function setToken(text) {
  token = /^[\x21-\x7e]+$/.test(text) ? text : null; // a header can carry nothing else
  commands = null;
}

async function post(path, body, signal) {
  let response;
  try {
    const headers = { authorization: `Bearer ${token}`, "content-type": "application/json" };
    response = await fetch(path, { method: "POST", signal, headers, body: JSON.stringify(body) });
  } catch (error) {
    throw error.name === "AbortError" ? error : new Error("The console does not answer. Is rowbell console still running?");
  }
  if (response.status === 401) {
    if (!element("login").open) element("login").showModal();
    throw new Error("The token is missing or wrong.");
  }
  if (response.headers.get("content-type") !== "application/json") throw new Error(`${response.status} ${response.statusText}`);
  if (!response.ok) throw new Error((await response.json()).error);
  sessionStorage.setItem("token", token);
  return response.text();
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

export async function loadCommands() {
  commands ??= JSON.parse(await post("/commands", {}));
}

// These only decide which buttons are shown. The server checks every request.
export const allowedCommands = () => commands.filter((row) => row.allowed);
export const isAllowed = (command) => allowedCommands().some((row) => row.command === command);
