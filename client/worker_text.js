// worker_text.js: reads an event's JSON and a handler's SQL, and turns whatever a handler throws into text.
import { inspect } from "node:util";

const ERROR_LENGTH = 1000; // what rowbell.worker_fail keeps
const CAUSES_MAX = 5;
const STRING_OR_NUMBER = /"[^"\\]*(?:\\.[^"\\]*)*"|-?[\d.]+/g;
const PASSWORD = /(:\/\/[^\s:/]*:)(?!\d+\/)\S{1,4096}(?=@)|(password=)(?:'(?:\\.|[^'\\])*'|[^\s&"]+)/gi;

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

/** Hides the passwords of the connection strings that a text quotes. @param {string} text */
const withoutPasswords = (text) => text.replace(PASSWORD, "$1$2***");

/** An error that quotes a password is logged as text, without that. @param {unknown} thrown */
export function loggable(thrown) {
  const text = inspect(thrown);
  const hidden = withoutPasswords(text);
  return hidden === text ? thrown : hidden;
}

/** @param {unknown} thrown */
function describe(thrown) {
  const parts = [];
  do {
    if (!(thrown instanceof Error)) {
      parts.push(typeof thrown === "string" ? thrown : inspect(thrown, { breakLength: Infinity }));
      break;
    }
    parts.push(thrown.message ? `${thrown.name}: ${thrown.message}` : thrown.name);
    // "fetch failed" and an AggregateError say nothing without these.
    thrown = thrown.cause ?? (thrown instanceof AggregateError ? thrown.errors[0] : undefined);
  } while (thrown !== undefined && parts.length < CAUSES_MAX);
  return parts.join("; caused by ");
}

/**
 * One line without control characters or lone surrogates. It never throws.
 * @param {unknown} thrown
 * @returns {string}
 */
export function errorText(thrown) {
  try {
    return withoutPasswords(describe(thrown)).slice(0, ERROR_LENGTH).replace(/\s+/g, " ").replace(/[\p{Cc}\p{Cs}]/gu, "?");
  } catch {
    return "the handler threw a value that cannot be printed";
  }
}
