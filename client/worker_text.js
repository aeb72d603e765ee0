// worker_text.js: reads an event's JSON and a handler's SQL, and turns whatever a handler throws into text.
import { inspect } from "node:util";

const ERROR_LENGTH = 1000; // what rowbell.worker_fail keeps
const CAUSES_MAX = 5;
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?[\d.]+/g;
const PASSWORD = /(:\/\/[^\s:/]*:)(?!\d+\/)\S{1,4096}(?=@)|(password=)(?:'(?:\\.|[^'\\])*'|[^\s&"]+)/gi;
// As HTTP, JSON or inspect has it. python/rowbell/urls.py has the same pattern.
const SECRET_HEADER =
  /((?:authorization|cookie|(?:api[-_]?|auth-|subscription-)key|private-token|x-[\w-]{0,40}(?:token|secret))\\?["']?(?: ?: ?| => |, (?=["'])))(?:\\"[^"]*"|"(?:\\.|[^"\\])*"|'[^']*'|[^\r\n]*)/gi;
const OF_REQUESTS = /header|^req|^res|config|options|auth|cause/i;

const KEYWORD = /commit|end|prepare|rollback|abort/i;
// A line comment, the start of a block comment, or something in quotes.
const OPAQUE = /--[^\n\r]*|\/\*|(?<![\w$])e'[^'\\]*(?:(?:\\.|'')[^'\\]*)*'|'[^']*'|"[^"]*"|(?<![\w$])(\$\w*\$).*?\1/gis;
const FUNCTION_BODY = /\bbegin\s+atomic\b.*?;\s*end\b/gis;
const COMMIT = /(?:^|;)\s*(?:commit|end|prepare\s+transaction)\b/i;
const ROLLBACK = /(?:^|;)\s*(?:rollback|abort)\b(?!\s+(?:work\s+|transaction\s+)?to\b)/i;

/**
 * Like JSON.parse, but an integer that a number would round becomes a bigint.
 * @param {string} json as jsonb prints it: without exponents, and without a NUL, which can therefore mark the integers
 * @returns {unknown}
 */
export function parseExactly(json) {
  if (!/\d{16}/.test(json)) return JSON.parse(json);
  const marked = json.replace(STRING_OR_NUMBER, (token) =>
    /^-?\d+$/.test(token) && !Number.isSafeInteger(Number(token)) ? `"\\u0000${token}"` : token,
  );
  return JSON.parse(marked, (_, value) => (typeof value === "string" && value[0] === "\0" ? BigInt(value.slice(1)) : value));
}

/** @type {(text: string, start: number) => number} */
function endOfComment(text, start) {
  let depth = 0;
  for (const edge of text.slice(start).matchAll(/\/\*|\*\//g)) {
    depth += edge[0] === "/*" ? 1 : -1;
    if (depth === 0) return start + edge.index + 2;
  }
  return text.length;
}

/**
 * Finds a statement that ends a transaction. The server itself refuses the commit of a procedure or a DO block inside one.
 * @type {(text: string) => "commit" | "rollback" | null}
 */
export function endingIn(text) {
  if (!KEYWORD.test(text)) return null;
  let code = "";
  let position = (OPAQUE.lastIndex = 0);
  for (let opaque; (opaque = OPAQUE.exec(text)); position = OPAQUE.lastIndex) {
    code += `${text.slice(position, opaque.index)} `;
    if (opaque[0] === "/*") OPAQUE.lastIndex = endOfComment(text, opaque.index);
  }
  code = (code + text.slice(position)).replace(FUNCTION_BODY, "");
  return COMMIT.test(code) ? "commit" : ROLLBACK.test(code) ? "rollback" : null;
}

/** Hides the passwords of the connection strings that a text quotes, and the headers that have credentials. @param {string} text */
const withoutPasswords = (text) => text.replace(PASSWORD, "$1$2***").replace(SECRET_HEADER, "$1***");

/**
 * Copies the simple members of a value. The errors of HTTP clients have their request in the others, with its headers.
 * @param {object} value @returns {object}
 */
function simpleMembers(value, depth = 2) {
  return Object.fromEntries(Object.entries(value).flatMap(([name, member]) => {
    if (member === undefined || /^_|^stack$/.test(name)) return [];
    if (Object(member) !== member) return [[name, member]];
    return depth > 0 && member.constructor === Object && !OF_REQUESTS.test(name) ? [[name, simpleMembers(member, depth - 1)]] : [];
  }));
}

/** @param {unknown} value */
function flat(value) {
  if (typeof value !== "object" || value === null) return typeof value === "string" ? value : inspect(value);
  return inspect(simpleMembers(value), { breakLength: Infinity });
}

/** An error and its causes. "fetch failed" and an AggregateError say nothing without these. @param {unknown} thrown */
function withCauses(thrown) {
  const chain = [thrown];
  while (thrown instanceof Error && chain.length < CAUSES_MAX) {
    thrown = thrown.cause ?? (thrown instanceof AggregateError ? thrown.errors[0] : undefined);
    if (thrown !== undefined) chain.push(thrown);
  }
  return chain;
}

/** The text for the log: each stack, with members such as `code`. @param {unknown} thrown */
export function loggable(thrown) {
  const texts = withCauses(thrown).map((error) => (error instanceof Error ? `${error.stack} ${flat(error)}`.replace(/ \{\}$/, "") : flat(error)));
  return withoutPasswords(texts.join("\ncaused by "));
}

/** @param {unknown} thrown */
function describe(thrown) {
  return withCauses(thrown)
    .map((error) => (error instanceof Error ? (error.message ? `${error.name}: ${error.message}` : error.name) : flat(error)))
    .map(withoutPasswords) // each by itself, because a header is hidden to the end of its line
    .join("; caused by ");
}

/**
 * One line without control characters or lone surrogates. It never throws.
 * @param {unknown} thrown
 * @returns {string}
 */
export function errorText(thrown) {
  try {
    return describe(thrown).slice(0, ERROR_LENGTH).replace(/\s+/g, " ").replace(/[\p{Cc}\p{Cs}]/gu, "?");
  } catch {
    return "the handler threw a value that cannot be printed";
  }
}
