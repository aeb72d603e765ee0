// Every change goes through this dialog. It shows the exact command lines before it runs them. An action has:
//   label, says      the button's text, and a sentence about the effect
//   warning          optional: what the user should know before the command runs
//   command          the command, with fixed `args` and `options`
//   fields, values   a form and its initial values; by default they become options
//   calls(now, old)  optional: turns the present and initial values into { args, options } for each run of the command
//   independent      optional: a call that fails does not stop the others
//   foresee(output)  optional: warnings from a dry run of each call that has one; the user need not wait for them
//   preview(output)  optional: describes a dry run, which must succeed before the real one
//   wouldChange(output)  with preview: false if the real run would do nothing, which is then not offered
//   result(outputs)  describes what was done
import { hasDryRun, isAllowed, run } from "./api.js";
import { div, fill, make } from "./dom.js";
import { fieldGrid, formValues } from "./form.js";
import { commandLine } from "./shell.js";

// Returns null if this console may not run the command.
export function actionButton(action, className) {
  if (!isAllowed(action.command)) return null;
  const onclick = () => new ActionDialog(action).open();
  return make("button", { type: "button", className, data: { key: commandLine(action) }, onclick }, action.label);
}

const notice = (tone, text) => make("p", { className: `notice ${tone}` }, text);

const dryRun = (call) => run({ ...call, options: { ...call.options, "dry-run": true } });

class ActionDialog {
  constructor(action) {
    this.action = action;
    this.warning = action.warning ? notice("warn", action.warning) : null;
    this.fields = fieldGrid(action.fields, action.values);
    this.initial = formValues(this.fields); // not action.values: an input drops line breaks, which would look like an edit
    this.lines = make("pre", { id: "confirm-command", tabIndex: 0 });
    this.result = make("div", { id: "confirm-result", role: "status" });
    this.close = make("button", { id: "confirm-close", type: "button", onclick: () => this.dialog.close() }, "Close");
    this.submit = make("button", { id: "confirm-run", className: "main" });
    const form = make("form", { oninput: () => this.update(), onsubmit: (event) => this.onSubmit(event) },
      make("h2", { id: "confirm-title" }, action.label),
      make("p", { className: "soft" }, action.says),
      this.warning,
      this.fields, this.lines, this.result, div("actions", this.close, this.submit));
    // The dialog is removed when it closes, together with any secret that it shows.
    this.dialog = make("dialog", { "aria-labelledby": "confirm-title", onclose: () => this.dialog.remove() }, form);
  }

  open() {
    this.update();
    document.body.append(this.dialog);
    this.dialog.showModal();
    // It belongs to the view that Back leaves. What a command has printed, such as a secret, must still be read.
    addEventListener("hashchange", () => this.hasRun || this.dialog.close(), { once: true });
    if (this.action.fields) return;
    this.close.focus();
    if (this.needsPreview) this.submit.click();
    if (this.action.foresee) this.foresee();
  }

  // A dry run that fails is not reported, because the real one will say the same.
  async foresee() {
    const runs = await Promise.allSettled(this.calls.filter(({ command }) => hasDryRun(command)).map(dryRun));
    if (this.hasRun === undefined) fill(this.result, runs.map(({ value }) => value && this.action.foresee(value.output)));
  }

  update() {
    const { command, args, options, calls, preview, label } = this.action;
    const values = formValues(this.fields);
    this.calls = (calls?.(values, this.initial) ?? [{ args, options: { ...options, ...values } }]).map((call) => ({ command, ...call }));
    this.needsPreview = Boolean(preview);
    this.lines.textContent = this.calls.map(commandLine).join("\n");
    this.submit.textContent = preview ? "Count" : label;
    this.submit.hidden = false;
    fill(this.result);
  }

  async onSubmit(event) {
    event.preventDefault();
    this.close.focus(); // a second Enter must not confirm what was only counted
    this.submit.disabled = this.fields.inert = true;
    fill(this.result, "Running…");
    try {
      await (this.needsPreview ? this.preview() : this.runAll());
    } catch (error) {
      fill(this.result, notice("bad", error.message));
    }
    this.submit.disabled = this.fields.inert = false;
  }

  async preview() {
    const { output } = await dryRun(this.calls[0]);
    fill(this.result, this.action.preview(output));
    this.needsPreview = false;
    this.submit.textContent = this.action.label;
    this.submit.hidden = !this.action.wouldChange(output);
  }

  // Stops at the first failure, unless the calls are independent. If nothing was done, the form stays so that it can be corrected.
  async runAll() {
    this.hasRun = true;
    const outputs = [];
    const notices = [];
    for (const call of this.calls) {
      const { exit, output, error } = await run(call).catch(({ message }) => ({ error: message }));
      if (output) outputs.push(output);
      if (error) notices.push(notice(exit === 0 ? "warn" : "bad", error));
      if (exit !== 0 && !this.action.independent && call !== this.calls.at(-1)) {
        notices.push(notice("bad", "The remaining commands were not run."));
        break;
      }
    }
    const done = this.hasRun = outputs.length > 0;
    fill(this.result, done && div("", this.action.result(outputs)), notices);
    this.submit.hidden = this.fields.hidden = done;
    if (done && notices.length > 0 && !this.action.independent) this.warning?.remove(); // the command has printed its own
    if (!this.dialog.open && (notices.length > 0 || outputs[0].secret)) {
      document.body.append(this.dialog); // it was closed early, but the user must see this
      this.dialog.showModal();
    }
    dispatchEvent(new Event("action-done"));
  }
}
