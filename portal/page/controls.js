// Buttons, forms and dialogs. Each runs one action at a time, and shows its failure where the customer is looking.
import { Problem, isAborted } from "./api.js";
import { div, element, fill, make, small } from "./dom.js";
import { notice } from "./parts.js";

/** @import { Content } from "./dom.js" */

const TOAST_MS = 8000;

/** @param {string} text @param {import("./parts.js").Tone} tone */
export function toast(text, tone = "good") {
  const message = notice(tone, text);
  fill(element("toast"), message);
  setTimeout(() => message.remove(), TOAST_MS);
}

/** @param {Error} error */
const alertOf = (error) => make("p", { className: "notice bad", role: "alert" }, error.message);

/** The newest last. */
const openDialogs = () => [...document.querySelectorAll("dialog")].filter((dialog) => dialog.open);

export function closeDialogs() {
  for (const dialog of openDialogs().reverse()) dialog.close();
}

/** A dialog covers the toasts, so it shows a failure itself. @param {HTMLElement} control @param {Error} error */
function showFailure(control, error) {
  const dialog = openDialogs().at(-1);
  if (!dialog) return toast(error.message, "bad");
  const message = alertOf(error);
  dialog.querySelector("[role=alert]")?.remove();
  (dialog.contains(control) ? control.parentElement : dialog.firstElementChild)?.after(message);
  message.scrollIntoView({ block: "center" }); // a drawer's buttons cover its lower edge
}

/** @param {HTMLElement} control @param {() => unknown} action @param {(error: Error) => void} onError */
async function run(control, action, onError) {
  if (control.ariaDisabled) return;
  control.ariaDisabled = "true"; // `disabled` would drop the focus
  try {
    await action();
    dispatchEvent(new Event("action-done"));
  } catch (error) {
    if (!isAborted(error)) onError(/** @type {Error} */ (error));
  }
  control.ariaDisabled = null;
}

/**
 * @param {string} label @param {(event: MouseEvent) => unknown} action
 * @param {{ className?: string, key?: string, state?: string }} options after a redraw, the control with the same key gets
 *   the focus, and one with another state gets the new action
 */
export function button(label, action, { className, key = label, state = "" } = {}) {
  const control = make("button", { type: "button", className, data: { key, state } }, label);
  control.onclick = (event) => run(control, () => action(event), (error) => showFailure(control, error));
  return control;
}

/** @param {string} name @param {string | number | null} [value] @param {object} [properties] */
export const input = (name, value, properties) =>
  make("input", { name, spellcheck: false, autocomplete: "off", autocapitalize: "off", ...properties, value: value ?? "" });

/** The value of a datetime-local input. @param {number} ms since 1970, or NaN */
export const localTime = (ms) => new Date(ms - new Date(ms).getTimezoneOffset() * 60_000).toJSON()?.slice(0, 16);

/** A choice that is its own label. @param {string} value @returns {[string, string]} */
export const choiceOf = (value) => [value, value];

/** @param {string} name @param {[value: string, label: string][]} choices @param {?string} [chosen] */
export const select = (name, choices, chosen) =>
  make("select", { name }, choices.map(([value, label]) => make("option", { value, selected: value === chosen }, label)));

/** @param {string} label @param {HTMLElement & { name: string }} control @param {string} [hint] */
export function field(label, control, hint) {
  control.id = `field-${control.name}`;
  if (hint) control.setAttribute("aria-describedby", `${control.id}-hint`);
  return div("field", make("label", { htmlFor: control.id }, label), control,
    hint && make("small", { id: `${control.id}-hint` }, hint));
}

/** @param {Content} label @param {object} properties of the input @param {?string} [hint] */
export const checkbox = (label, properties, hint) => make("label", { className: "check" },
  make("input", { type: "checkbox", ...properties }), make("span", {}, label, hint && small(hint)));

/** Shows an error at the field that it names, or else above the buttons. @param {HTMLFormElement} form @param {Error} error */
function showError(form, error) {
  const message = alertOf(error);
  const control = error instanceof Problem && form.querySelector(`[name="${CSS.escape(error.field ?? "")}"]`);
  if (control instanceof HTMLElement) {
    control.closest("details")?.setAttribute("open", "");
    (control.closest(".field") ?? control.closest("label"))?.after(message);
    control.ariaInvalid = "true";
    control.focus();
  } else {
    form.lastElementChild?.before(message);
  }
  message.scrollIntoView({ block: form.closest(".drawer") ? "center" : "nearest" });
}

/** @typedef {{ label: string, className?: string, action: (values: FormData) => Promise<void> }} Submit */

/** @param {Content} content @param {HTMLElement} cancel @param {Submit} submit */
export function form(content, cancel, { label, className = "primary", action }) {
  const control = make("button", { className }, label);
  const made = make("form", {}, content, div("actions", cancel, control));
  // The browser cannot point at an invalid field that is folded away.
  made.addEventListener("invalid", () => made.querySelector("details:has(:invalid)")?.setAttribute("open", ""), true);
  made.onsubmit = (event) => {
    event.preventDefault();
    made.querySelector("[role=alert]")?.remove();
    made.querySelector("[aria-invalid]")?.removeAttribute("aria-invalid");
    run(control, () => action(new FormData(made)),
      (error) => (made.isConnected ? showError(made, error) : showFailure(control, error)));
  };
  return made;
}

/**
 * Opens a dialog. When it closes, it is removed together with any secret that it shows.
 * @param {string} title @param {Content} content
 * @param {{ submit?: Submit | false, closeLabel?: string, className?: string, isNested?: boolean }} options a nested dialog
 *   lies over the open one, to which it returns
 */
export function openDialog(title, content, { submit, closeLabel = "Cancel", className, isNested }) {
  const dialog = make("dialog", { className, "aria-label": title, data: { address: location.hash } });
  const close = make("button", { type: "button", onclick: () => dialog.close() }, closeLabel);
  fill(dialog, make("h2", { tabIndex: -1, autofocus: true }, title), submit
    ? form(content, close, { ...submit, action: (values) => submit.action(values).then(() => dialog.close()) })
    : [content, div("actions", close)]);
  dialog.onclose = () => {
    dialog.remove();
    if (!document.activeElement?.closest("main, dialog")) document.querySelector("h1")?.focus(); // its button is gone
  };
  if (!isNested) closeDialogs();
  document.body.append(dialog);
  dialog.showModal();
}
