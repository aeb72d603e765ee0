// Updates a view in place, so that a refresh keeps the focus, the selection and what is being typed.

/**
 * Replaces the parts of `shown` that differ from `next`. A control that looks the same keeps its old handler, so
 * whatever else a handler depends on belongs in the control's dataset.
 * @param {Element} shown @param {Element} next
 */
function patch(shown, next) {
  const pairs = [...next.childNodes].map((child, i) => [shown.childNodes[i], child]);
  if (pairs.length !== shown.childNodes.length) return shown.replaceChildren(...next.childNodes);
  for (const [old, child] of pairs) {
    if (old.isEqualNode(child)) continue;
    const isSameBox = old instanceof Element && old.matches("div, section") && old.cloneNode().isEqualNode(child.cloneNode());
    if (isSameBox) patch(old, /** @type {Element} */ (child));
    else old.replaceWith(child);
  }
}

/** Gives `shown` the children of `next`. @param {HTMLElement} shown @param {HTMLElement} next */
export function redraw(shown, next) {
  const focused = document.activeElement;
  patch(shown, next);
  if (!(focused instanceof HTMLElement) || focused.isConnected || !document.hasFocus()) return;
  const successor = shown.querySelector(`[data-key="${CSS.escape(focused.dataset.key ?? "")}"]`) ?? shown.querySelector("h1");
  if (successor instanceof HTMLElement) successor.focus({ preventScroll: true });
}
