// A table whose rows can be selected, with a bar of actions for the selected rows.
import { div, fill, make, table } from "./dom.js";
import { number } from "./format.js";

// name(row) labels a row's checkbox. buttons(rows) returns the buttons for a selection.
export function selectableTable(id, rows, columns, { empty, name, buttons }) {
  if (rows.length === 0 || !buttons(rows).some(Boolean)) return table(id, rows, columns, empty);

  const checkbox = (label, onchange) => make("input", { type: "checkbox", "aria-label": label, onchange });
  const boxes = new Map(rows.map((row) => [row, checkbox(`Select ${name(row)}`, update)]));
  const all = checkbox("Select all rows", () => {
    for (const box of boxes.values()) box.checked = all.checked;
    update();
  });
  const status = make("span", { className: "soft", role: "status" });
  const actions = div("actions");

  function update() {
    const selected = rows.filter((row) => boxes.get(row).checked);
    all.checked = selected.length === rows.length;
    all.indeterminate = selected.length > 0 && !all.checked;
    fill(status, selected.length > 0 ? `${number(selected.length)} of ${number(rows.length)} selected` : "Select all");
    fill(actions, selected.length > 0 && buttons(selected));
  }

  update();
  return [
    make("div", { id: "selection", className: "actions" }, all, status, actions),
    table(id, rows, [["Select", (row) => boxes.get(row), "select"], ...columns]),
  ];
}
