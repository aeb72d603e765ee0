// What was typed into a form when its link ended. The same customer's next link in this tab brings it back.
import { toast } from "./controls.js";
import { element } from "./dom.js";
import { store, stored } from "./link.js";

/** @typedef {{ customerId: string, path: string, values: Record<string, string[]> }} Draft */

const SECRET = "[type=password], [name=headers]";

/** @type {?Draft} */
let draft = JSON.parse(stored("draft") ?? "null");
let initial = new FormData();

/** @param {?Draft} next */
function setDraft(next) {
  draft = next;
  store("draft", JSON.stringify(next));
}

const shownForm = () => element("view").querySelector("form");

/** @param {HTMLFormElement} form @returns {NodeListOf<HTMLInputElement>} also its selects and text areas */
const controlsOf = (form) => form.querySelectorAll(`[name]:not(${SECRET})`);

/** Keeps only what was edited, so that a colleague's changes stay. @param {string} customerId @param {string} path */
export function keepDraft(customerId, path) {
  const form = shownForm();
  if (!form) return;
  const typed = new FormData(form);
  const edited = [...controlsOf(form)].filter(({ name }) => `${typed.getAll(name)}` !== `${initial.getAll(name)}`);
  const values = Object.fromEntries(edited.map(({ name }) => [name, typed.getAll(name).map(String)]));
  if (edited.length > 0) setDraft({ customerId, path, values });
}

export const hasDraft = () => draft !== null;

/** Returns the address of this customer's draft, if there is one. It forgets any other's. @param {string} customerId */
export function draftPath(customerId) {
  if (draft && draft.customerId !== customerId) setDraft(null);
  return draft?.path;
}

/** Fills the draft into the view that has just appeared. */
export function restoreDraft() {
  const form = shownForm(), values = draft?.values;
  if (draft) setDraft(null);
  if (!form) return;
  initial = new FormData(form);
  if (!values) return;
  for (const control of controlsOf(form)) {
    if (!Object.hasOwn(values, control.name)) continue;
    if (control.type === "checkbox") control.checked = values[control.name].includes(control.value);
    else control.value = values[control.name][0];
    control.closest("details")?.setAttribute("open", "");
    for (const type of ["input", "change"]) control.dispatchEvent(new Event(type, { bubbles: true }));
  }
  toast("What you had typed is back, except for headers and secrets. It is not saved yet.", "warn");
}
