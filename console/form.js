// Form fields, for filters and dialogs. A field is { name, label, hint, example, required, choices, check, lines, group },
// and may have a `pattern` that its text must match. Blanks around a text are removed unless the field is `verbatim`.
import { div, make } from "./dom.js";
import { words } from "./format.js";

let fieldCount = 0;

export function field({ name, label, hint, example, required, choices, check, lines, pattern, verbatim }, value = "") {
  const id = `field-${fieldCount++}`;
  const caption = make("label", { htmlFor: id }, label);
  if (check) return div("field check", make("input", { id, name, type: "checkbox", checked: Boolean(value) }), caption);
  const option = (choice) => make("option", { value: choice, selected: choice === value }, words(choice) || (example ?? "any"));
  const control = choices
    ? make("select", { id, name }, [...new Set(["", ...choices, value])].map(option))
    : make(lines ? "textarea" : "input",
      { id, name, value, required, pattern, title: pattern && `For example ${example}`,
        placeholder: example, spellcheck: false, autocomplete: "off", autocapitalize: "off" });
  control.toggleAttribute("data-verbatim", Boolean(verbatim));
  if (hint) control.setAttribute("aria-describedby", `${id}-hint`);
  return div(lines ? "field wide" : "field", caption, control, hint && make("small", { id: `${id}-hint` }, hint));
}

/**
 * Returns the fields of a dialog. Those of a group are folded away under its name, unless one of them has a value.
 * @param {any[]} all @param {Record<string, any>} values
 */
export function fieldGrid(all = [], values = {}) {
  const members = (group) => all.filter((it) => it.group === group);
  const controls = (group) => members(group).map((it) => field(it, values[it.name]));
  const groups = [...new Set(all.map((it) => it.group).filter(Boolean))];
  return div("fields", controls(undefined), groups.map((group) =>
    make("details", { className: "wide", open: members(group).some((it) => values[it.name]) },
      make("summary", {}, group), div("fields", controls(group)))));
}

// Returns { name: text or true } for the fields that are filled in.
export function formValues(form) {
  const valueOf = (control) => (control.type === "checkbox" ? control.checked
    : control.hasAttribute("data-verbatim") ? control.value : control.value.trim());
  const entries = [...form.querySelectorAll("input, select, textarea")].map((control) => [control.name, valueOf(control)]);
  return Object.fromEntries(entries.filter(([, value]) => value));
}
