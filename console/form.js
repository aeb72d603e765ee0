// Form fields, for filters and dialogs. A field is { name, label, hint, example, required, choices, check }.
import { div, make } from "./dom.js";
import { words } from "./format.js";

let fieldCount = 0;

export function field({ name, label, hint, example, required, choices, check }, value = "") {
  const id = `field-${fieldCount++}`;
  const caption = make("label", { htmlFor: id }, label);
  if (check) return div("field check", make("input", { id, name, type: "checkbox", checked: Boolean(value) }), caption);
  const option = (choice) => make("option", { value: choice, selected: choice === value }, words(choice) || (example ?? "any"));
  const control = choices
    ? make("select", { id, name }, [...new Set(["", ...choices, value])].map(option))
    : make("input", { id, name, value, required, placeholder: example, spellcheck: false, autocomplete: "off", autocapitalize: "off" });
  if (hint) control.setAttribute("aria-describedby", `${id}-hint`);
  return div("field", caption, control, hint && make("small", { id: `${id}-hint` }, hint));
}

// Returns { name: text or true } for the fields that are filled in.
export function formValues(form) {
  const valueOf = (control) => (control.type === "checkbox" ? control.checked : control.value);
  const entries = [...form.querySelectorAll("input, select")].map((control) => [control.name, valueOf(control)]);
  return Object.fromEntries(entries.filter(([, value]) => value));
}
