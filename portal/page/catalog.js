// The event types on offer, with their schemas and examples.
import { request } from "./api.js";
import { div, make, section, small, table } from "./dom.js";
import { code, heading, jsonSnippet, searchBox } from "./parts.js";

/** @import { EventType, List, Schema, View } from "./types.js" */

/**
 * Lists the properties at every depth, with paths such as new.title.
 * @param {?Schema} schema @returns {{ path: string, schema: Schema }[]}
 */
const propertiesOf = (schema, prefix = "") => Object.entries(schema?.properties ?? {}).flatMap(([name, inner]) =>
  [{ path: prefix + name, schema: inner ?? {} }, ...propertiesOf(inner, `${prefix}${name}.`)]);

/** @param {Schema} schema */
function kindOf(schema) {
  const values = schema.const === undefined ? schema.enum : [schema.const];
  const kinds = Array.isArray(values) ? values.map((value) => JSON.stringify(value)) : [schema.type ?? "see the schema"].flat();
  return kinds.join(" or ") + (schema.format ? ` (${schema.format})` : "");
}

/** @param {EventType} type */
const definition = ({ schema, example }) => div("pair",
  div("field", make("h2", {}, "Fields of the data"),
    table(undefined, propertiesOf(schema), [
      ["Name", (it) => code(it.path)],
      ["Type", (it) => [kindOf(it.schema), small(it.schema.description)]],
    ], "The fields of this type are not described."),
    schema && make("details", {}, make("summary", {}, "JSON Schema"), jsonSnippet(JSON.stringify(schema)))),
  example !== null && div("field", make("h2", {}, "Example data"), jsonSnippet(JSON.stringify(example))));

/** @type {View} */
export async function catalogView() {
  /** @type {List<EventType>} */
  const { data } = await request("GET", "/types");
  const entries = data.map((it) => {
    const entry = make("details", { className: "type" }, make("summary", {}, code(it.type), small(it.description)));
    entry.addEventListener("toggle", () => entry.append(definition(it)), { once: true });
    return entry;
  });
  return [
    heading("Event types", "Your endpoints can get these events.", searchBox("Search event types", entries)),
    section(null, entries.length > 0 ? entries : div("empty", "There are no event types yet.")),
  ];
}
