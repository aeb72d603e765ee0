// A subscription's stored settings as pairs of a label and a value, both in words.

/** @param {number} ms */
function span(ms) {
  /** @type {[number, string][]} */
  const units = [[3600000, "h"], [60000, "min"], [1000, "s"]];
  const [size, unit] = units.find(([whole]) => ms >= whole && ms % whole === 0) ?? [1, "ms"];
  return `${ms / size} ${unit}`;
}

/**
 * @param {unknown} value
 * @returns {string}
 */
function plain(value) {
  if (typeof value === "boolean") return value ? "yes" : "no";
  if (Array.isArray(value)) return value.map(plain).join(", ");
  if (typeof value === "object" && value) return Object.entries(value).map(([name, it]) => `${name}: ${plain(it)}`).join(", ");
  return String(value);
}

/** @param {unknown} value */
const spans = (value) => [value].flat().map((ms) => (typeof ms === "number" ? span(ms) : plain(ms))).join(", ");
/** @param {unknown} value */
const certificates = (value) => `${String(value).split("-----BEGIN").length - 1} in PEM`;

/** @type {Map<string, [label: string, format?: (value: unknown) => string]>} */
const known = new Map([
  ["url", ["URL"]],
  ["allow_http", ["Allows http: URLs"]],
  ["retry", ["Retry delays", spans]],
  ["retry_forever", ["Retries without end"]],
  ["deadline_ms", ["Request deadline", spans]],
  ["connect_timeout_ms", ["Connect timeout", spans]],
  ["max_in_flight", ["Most at a time"]],
  ["rate", ["Requests per second"]],
  ["resume_rate", ["Held jobs per second"]],
  ["statuses", ["Status rules"]],
  ["signature", ["Signature style"]],
  ["ca", ["Trusted authorities", certificates]],
  ["client_certificate", ["Client certificates", certificates]],
  ["index", ["Index name"]],
]);

/**
 * Any other key is spelt out, so a setting of a newer release still appears.
 * @param {Record<string, unknown>} settings
 */
export const settingPairs = (settings) => Object.entries(settings).map(([key, value]) => {
  const [label, format = plain] = known.get(key) ?? [key.charAt(0).toUpperCase() + key.slice(1).replaceAll("_", " ")];
  return [label, format(value)];
});
