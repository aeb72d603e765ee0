// Forms that add and change a webhook or a broker. They need `rowbell console --edit-webhooks`.
import { actionButton } from "./dialog.js";
import { make, snippet } from "./dom.js";
import { managedWarning } from "./managed.js";
import { brokers, formFields } from "./rules.js";

const NO_PREFIX = "''"; // as in a shell, because an empty field means the default

// Most webhooks need neither a body nor a signature of their own.
function groupOf(kind, { key }) {
  if (key === "body") return "A body of its own";
  if (!/^signature|^timestamp_|_headers?$/.test(key)) return undefined;
  return kind === "broker" ? "Headers of its own" : "A signature of its own";
}

// Check boxes come last.
const formOf = (kind) => formFields[kind]
  .map((field) => ({ ...field, check: field.holds === "boolean", lines: field.holds === "template", group: groupOf(kind, field),
    verbatim: /^(body|signature_prefix|signature_content)$/.test(field.key) }))
  .sort((a, b) => a.check - b.check);
const fields = formOf("webhook");
const [example, ...otherExamples] = brokers.map(({ name, scheme, port }) =>
  (name === "sqs" ? "the URL of an SQS queue" : `${scheme}://host:${port}`));
// The command line may leave out the scheme, but here only that says which broker is meant.
const brokerUrl = { example, pattern: "\\s*[A-Za-z]+://.+", hint: `Or ${otherExamples.join(", or ")}.` };
const brokerFields = formOf("broker").map((field) => (field.key === "url" ? { ...field, ...brokerUrl } : field));

// The present value of a field, as its flag takes it.
function stored(subscription, { key, holds }) {
  const value = subscription.settings[key] ?? subscription[key];
  if (key === "signature_prefix" && value === "") return NO_PREFIX;
  if (holds === "patterns") return value.join(", ");
  if (holds === "delays") return value?.map(durationFlag).join(",");
  if (holds === "duration") return durationFlag(value);
  return holds === "boolean" ? value : value?.toString();
}

function durationFlag(ms) {
  if (ms === undefined) return undefined;
  const [size, unit] = [[3600000, "h"], [60000, "m"], [1000, "s"]].find(([whole]) => ms % whole === 0) ?? [1, "ms"];
  return `${ms / size}${unit}`;
}

const asFlags = (values) => ({
  ...values,
  type: values.type?.split(/[\s,]+/).filter(Boolean) ?? [],
  ...values["signature-prefix"] === NO_PREFIX && { "signature-prefix": "" },
});

const newSecret = ([output]) => [
  make("p", {}, output.secret ? "Save this secret now. It is not shown again." : "This public key verifies the signatures."),
  snippet(output.secret ?? output.public_key),
];

export const addWebhook = () => actionButton({
  label: "Add webhook",
  says: "Matching events are signed and sent to the URL from now on.",
  command: "subscription add webhook",
  fields: [{ name: "name", label: "Name", required: true }, ...fields],
  calls: ({ name = "NAME", url = "URL", ...options }) => [{ args: [name, url], options: asFlags(options) }],
  result: newSecret,
}, "main");

const brokerOf = (url) =>
  brokers.find(({ scheme, tlsScheme }) => new RegExp(`^\\s*(${scheme}|${tlsScheme}:)`, "i").test(url)) ?? brokers[0];
const brokerTitles = new Intl.ListFormat("en-GB", { type: "disjunction" }).format(brokers.map(({ title }) => title));

export const addBroker = () => actionButton({
  label: "Add broker",
  says: `Matching events are written to ${brokerTitles} from now on. Use the command line for a login.`,
  command: `subscription add ${brokers[0].name}`,
  fields: [{ name: "name", label: "Name", required: true }, ...brokerFields],
  calls: ({ name = "NAME", url = "URL", ...options }) =>
    [{ command: `subscription add ${brokerOf(url).name}`, args: [name, url], options: asFlags(options) }],
  result: () => "It is added.",
});

// Sends only the fields that were edited, so that a colleague's change to another field is kept.
export function changeSubscription(subscription) {
  // The brokers share one form, but not all of its options.
  const shown = subscription.kind === "broker" ? brokerFields.filter(({ key }) => subscription.options.some((it) => it.key === key)) : fields;
  const values = Object.fromEntries(shown.map((field) => [field.name, stored(subscription, field)]));
  function calls(after, before) {
    const changed = Object.fromEntries(Object.entries(after).filter(([name, value]) => value !== before[name]));
    const unset = Object.keys(before).filter((name) => !after[name]);
    return [{ args: [subscription.name], options: { ...asFlags(changed), unset } }];
  }
  return actionButton({
    label: "Change",
    says: "An empty field means the default. Use the command line for custom headers, logins, certificates and the bodies of single types, "
      + "and to choose the signature style secret or change its host, which needs a new secret.",
    warning: managedWarning(subscription.file),
    command: "subscription set",
    fields: shown,
    values,
    calls,
    result: () => "It is changed.",
  });
}

export const rotateSecret = (name) => actionButton({
  label: "Rotate secret",
  says: "Requests are signed with a new secret. The old one also signs until the grace period ends, except in the header of the signature styles body and secret.",
  command: "subscription rotate-secret",
  args: [name],
  fields: [
    { name: "grace", label: "Grace period", hint: "0s to 7d" },
    { name: "ed25519", label: "Sign with an Ed25519 key", check: true },
  ],
  values: { grace: "24h" },
  result: newSecret,
});
