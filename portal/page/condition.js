// The condition of an endpoint, as rows of column, comparison and value above its text. The text is what is saved. It
// changes only when a row is edited, and the other rows keep their spelling. A text that rows cannot show has none.
import { field, input } from "./controls.js";
import { div, fill, make, small } from "./dom.js";

/** @import { EventType, Schema } from "./types.js" */
/** @typedef {"string" | "number" | "boolean" | "json"} Kind of a value, or of the elements of an array */
/**
 * @typedef {{ path: string, label: string, kind: Kind, isArray: boolean, choices?: string[], example?: string,
 *   changed?: string }} Column `changed` is the comparison that finds its change
 * @typedef {{ column: Column, comparison: string, value: string, text: string }} Row
 */

const STRING = String.raw`"(?:[^"\\]|\\.)*"`;

/** How each comparison is written: P is the path, V the value, and C the column's `changed`. */
const FORMS = new Map([
  ["is", "P == V"], ["is not", "P != V"], ["is greater than", "P > V"], ["is at least", "P >= V"],
  ["is less than", "P < V"], ["is at most", "P <= V"], ["starts with", "P starts with V"],
  ["contains", "P[*] == V"], ["does not contain", "!(P[*] == V)"],
  ["is null", "P == null"], ["is not null", "P != null"], ["changes", "C"],
]);

/** @param {Column} column */
function comparisonsOf({ kind, isArray, choices, changed }) {
  const orders = ["is greater than", "is at least", "is less than", "is at most"];
  const withValue = kind === "json" ? [] : isArray ? ["contains", "does not contain"]
    : ["is", "is not", ...choices ? [] : kind === "string" ? ["starts with", ...orders] : orders];
  return [...withValue, ...changed ? ["changes"] : [], "is null", "is not null"];
}

/** @param {Schema} schema @returns {Schema[]} */
const formsOf = (schema) => [schema, ...(schema.anyOf ?? schema.oneOf ?? []).flatMap(formsOf)];

/** @param {Schema[]} forms @param {string} name */
const memberOf = (forms, name) => forms.flatMap((form) => formsOf(form.properties?.[name] ?? {}));

/** @param {Schema[]} forms */
const namesOf = (forms) => forms.flatMap((form) => Object.keys(form.properties ?? {}));

/** @param {Schema[]} forms @param {string} type */
const formWith = (forms, type) => forms.find((form) => [form.type].flat().includes(type));

/** @param {string} parent @param {string} name @param {Schema[]} outer the forms of the parent @returns {Column} */
function columnOf(parent, name, outer) {
  const whole = memberOf(outer, name), array = formWith(whole, "array");
  const forms = array ? formsOf(array.items ?? {}) : whole, text = formWith(forms, "string");
  const kind = formWith(forms, "number") || formWith(forms, "integer") ? "number"
    : formWith(forms, "boolean") ? "boolean" : text ? "string" : "json";
  const labels = kind === "string" ? text?.enum?.filter((label) => typeof label === "string") : undefined;
  return {
    path: `${parent}.${/^[a-z_]\w*$/i.test(name) ? name : JSON.stringify(name)}`,
    label: parent === "$.old" ? `${name} (old value)` : name,
    kind,
    isArray: Boolean(array),
    choices: kind === "boolean" ? ["true", "false"] : labels,
    example: text?.examples?.[0]?.toString(),
  };
}

/**
 * Returns the columns of an object event's `object` or `previous`, and those of the single rows that it joins.
 * @param {string} parent @param {string} name @param {Schema[]} outer @returns {Column[]}
 */
function fieldsOf(parent, name, outer) {
  const column = columnOf(parent, name, outer), forms = memberOf(outer, name), members = namesOf(forms);
  return members.length > 0 ? members.flatMap((member) => fieldsOf(column.path, member, forms))
    : [{ ...column, label: column.path.replace(/^\$\.(object\.)?/, "") }];
}

/** Returns what a condition can compare in the events of these types. @param {EventType[]} types */
function columnsOf(types) {
  /** @type {Map<string, Column>} */
  const columns = new Map();
  for (const type of types) {
    const data = formsOf(type.schema ?? {}), names = namesOf(data);
    const has = (/** @type {string} */ name) => names.includes(name);
    const found = has("table") && has("op")
      ? ["new", "old"].filter(has).flatMap((side) => type.columns.map((name) => ({
        ...columnOf(`$.${side}`, name, memberOf(data, side)),
        changed: side === "new" && has("changed") ? `$.changed[*] == ${JSON.stringify(name)}` : undefined })))
      : names.flatMap((name) => ["object", "previous"].includes(name) ? fieldsOf("$", name, data)
        : name === "changed" && has("previous")
          ? { ...columnOf("$", name, data), choices: [...new Set(namesOf(memberOf(data, "previous")))] }
          : columnOf("$", name, data));
    for (const it of found) columns.set(it.path, { ...it, changed: it.changed ?? columns.get(it.path)?.changed });
  }
  return [...columns.values()];
}

/** @param {Column} column @param {string} comparison @param {string} value @returns {Row} */
function rowOf(column, comparison, value) {
  const parts = { P: column.path, V: column.kind === "string" ? JSON.stringify(value) : value, C: column.changed };
  const text = `${FORMS.get(comparison)}`.replace(/[PVC]/g, (letter) => `${parts[/** @type {"P"} */ (letter)]}`);
  return { column, comparison, value, text };
}

/** @param {Column} column @param {string} [comparison] is kept if the column has it */
function newRow(column, comparison = "") {
  const comparisons = comparisonsOf(column);
  return rowOf(column, comparisons.includes(comparison) ? comparison : comparisons[0],
    column.choices?.[0] ?? (column.kind === "number" ? "0" : ""));
}

/** Returns the row that is written exactly like this, if any. @param {string} text @param {Column[]} columns */
function readRow(text, columns) {
  const [, literal = ""] = new RegExp(String.raw` (${STRING}|-?[0-9.]+|true|false)\)?$`).exec(text) ?? [];
  let value = literal; // a number stays a text, so that it keeps its digits
  try {
    if (literal.startsWith('"')) value = JSON.parse(literal);
  } catch {
    return undefined; // an escape that only jsonpath has
  }
  return columns.flatMap((column) => comparisonsOf(column).map((comparison) => rowOf(column, comparison, value)))
    .find((row) => row.text === text && (!hasValue(row) || fits(row, literal)));
}

/** @param {Row} row */
const hasValue = (row) => `${FORMS.get(row.comparison)}`.includes("V");

/** True if the row's field can show this value as it is. @param {Row} row @param {string} literal */
const fits = ({ column, value }, literal) => column.choices?.includes(value) ??
  (column.kind === "number" ? /^-?[0-9]/.test(literal) : !/[\r\n]/.test(value));

/**
 * Reads a condition as typed, or as PostgreSQL prints it: ($."new"."total" > 1 && ...). Returns null unless it is
 * comparisons of the columns, all joined in the same way.
 * @param {string} text @param {Column[]} columns
 */
function readCondition(text, columns) {
  const plain = text.trim().replace(/^\((.*)\)$/, "$1")
    .replace(new RegExp(String.raw`\."([a-z_]\w*)"|${STRING}`, "gi"), (all, name) => (name ? `.${name}` : all));
  const parts = plain.match(new RegExp(String.raw`&&|\|\||(?:${STRING}|[^&|])+|.`, "g")) ?? [];
  const joiners = new Set(parts.filter((_, i) => i % 2 === 1)), [joiner = "&&"] = joiners;
  if (joiners.size > 1 || !["&&", "||"].includes(joiner) || parts.at(-1) === joiner) return null;
  // Brackets around some of the comparisons mean nothing if all have the same joiner.
  const rows = parts.filter((_, i) => i % 2 === 0).map((part) => part.trim().replace(/^\(+/, ""))
    .map((part) => readRow(part.replace(/\)+$/, part.startsWith("!(") ? ")" : ""), columns));
  return rows.every((row) => row !== undefined) ? { rows, joiner } : null;
}

/** @param {string} label @param {string[]} options @param {number} index @param {(index: number) => void} onChoice */
function choice(label, options, index, onChoice) {
  const control = make("select", { "aria-label": label },
    options.map((text, i) => make("option", { selected: i === index }, text)));
  control.onchange = () => onChoice(control.selectedIndex);
  return control;
}

/** @param {?string | undefined} condition @returns the fields, and `offer`, which takes the chosen event types */
export function conditionFields(condition) {
  const text = input("condition", condition, { placeholder: '$.new.status == "paid"' }), fields = div("field");
  const group = make("fieldset", { className: "field" }, make("legend", {}, "Send only if"),
    small("A record that is created has no old values. One that is deleted has only old values."), fields);
  /** @type {Column[]} */
  let columns = [];

  /** @param {Row[]} rows @param {string} joiner */
  function draw(rows, joiner) {
    const write = () => (text.value = rows.map((row) => row.text).join(` ${joiner} `));
    /** Redraws after an edit, and keeps the focus in its place. @param {() => unknown} edit */
    function change(edit) {
      const controls = () => [...fields.querySelectorAll("select, input, button")];
      const place = controls().findIndex((control) => control === document.activeElement);
      edit();
      write();
      draw(rows, joiner);
      /** @type {HTMLElement} */ (controls()[place] ?? controls().at(-1)).focus();
    }
    /** @param {Row} row @param {number} i */
    function rowFields({ column, comparison, value }, i) {
      const comparisons = comparisonsOf(column), { choices } = column, nth = i + 1;
      const setValue = (/** @type {string} */ typed) => {
        rows[i] = rowOf(column, comparison, typed);
        write();
      };
      return div("comparison",
        choice(`Column ${nth}`, columns.map((it) => it.label), columns.indexOf(column),
          (k) => change(() => (rows[i] = newRow(columns[k], comparison)))),
        choice(`Comparison ${nth}`, comparisons, comparisons.indexOf(comparison),
          (k) => change(() => (rows[i] = rowOf(column, comparisons[k],
            hasValue(rows[i]) ? rows[i].value : newRow(column).value)))),
        hasValue(rows[i]) && (choices
          ? choice(`Value ${nth}`, choices, choices.indexOf(value), (k) => setValue(choices[k]))
          : make("input", { "aria-label": `Value ${nth}`, autocapitalize: "off", spellcheck: false,
            ...column.kind === "number"
              ? { type: "number", step: "any", required: true } : { placeholder: column.example },
            value, oninput: (/** @type {{ target: HTMLInputElement }} */ event) => setValue(event.target.value) })),
        make("button", { type: "button", "aria-label": `Remove comparison ${nth}`,
          onclick: () => change(() => rows.splice(i, 1)) }, "Remove"));
    }
    fill(fields, rows.map(rowFields), div("actions",
      make("button", { type: "button", onclick: () => change(() => rows.push(newRow(columns[0]))) }, "Add comparison"),
      rows.length > 1 && choice("Comparisons that must be true", ["All must be true", "One must be true"],
        Number(joiner === "||"), (k) => change(() => (joiner = ["&&", "||"][k])))));
  }

  function read() {
    const found = readCondition(text.value, columns);
    group.hidden = columns.length === 0;
    if (found) draw(found.rows, found.joiner);
    else fill(fields, small("Fields cannot show this condition. Edit its text, or clear the text to use fields."));
  }
  text.oninput = read;
  return {
    content: [
      group,
      field("Condition", text, "A JSON path on the event's data. An event is sent only if the result is true."),
    ],
    /** @param {EventType[]} types */
    offer(types) {
      columns = columnsOf(types);
      read();
    },
  };
}
