// Builds elements. Strings always become text nodes, so stored data never becomes markup.

export const element = (id) => document.getElementById(id);

// Children may be nested lists. null, undefined and false are left out.
export function fill(parent, ...children) {
  parent.replaceChildren(...children.flat(Infinity).filter((child) => child !== null && child !== undefined && child !== false));
  return parent;
}

// `properties` are DOM properties or attributes; `data` is the dataset.
export function make(tag, properties = {}, ...children) {
  const made = document.createElement(tag);
  for (const [name, value] of Object.entries(properties)) {
    if (value === undefined) continue;
    if (name === "data") Object.assign(made.dataset, value);
    else if (name in made) made[name] = value;
    else made.setAttribute(name, value);
  }
  return fill(made, children);
}

export const div = (className, ...children) => make("div", { className }, children);
export const small = (...children) => make("small", {}, children);
export const section = (heading, ...children) => make("section", {}, heading && make("h2", {}, heading), children);

// A column is [heading, (row) => content, class]. `empty` is shown if there are no rows.
export function table(id, rows, columns, empty) {
  if (rows.length === 0) return make("p", { className: "empty", id }, empty);
  const head = ([heading, , className]) => {
    const unseen = className === "select" || className === "buttons";
    return make("th", { scope: "col", className }, make("span", { className: unseen ? "unseen" : undefined }, heading));
  };
  const cells = (row) => columns.map(([label, content, className]) =>
    make("td", { className, data: { label } }, content(row) ?? make("span", { className: "soft none" }, "–")));
  return make("table", { id },
    make("thead", {}, make("tr", {}, columns.map(head))),
    make("tbody", {}, rows.map((row) => make("tr", {}, cells(row)))));
}

// A list of [name, content]. Pairs without content are left out.
export function record(pairs) {
  const present = pairs.filter(([, content]) => content || content === 0);
  return make("dl", {}, present.map(([name, content]) => [make("dt", {}, name), make("dd", {}, content)]));
}

function copyButton(source) {
  const button = make("button", { type: "button" }, "Copy");
  button.onclick = async () => {
    try {
      await navigator.clipboard.writeText(source.textContent);
      button.textContent = "Copied";
    } catch {
      getSelection().selectAllChildren(source); // the clipboard needs HTTPS or localhost, and in a frame a permission
      button.textContent = document.execCommand("copy") ? "Copied" : "Selected: copy it by hand";
    }
  };
  return button;
}

// Text to take elsewhere, with a button: by default one that copies it.
export function snippet(text, button) {
  const source = make("pre", {}, text);
  return div("snippet", source, button ?? copyButton(source));
}
