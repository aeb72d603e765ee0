// The half of page.mjs that runs inside the page.

window.probe = (() => {
  const CONTROLS = 'a[href], button, input, select, textarea, summary';
  const errors = [];
  let click = null; // { target, outcome: undefined until the button is released }

  const textOf = element => element.innerText.replace(/\s+/g, ' ').trim();
  const namesOf = element => [textOf(element), element.ariaLabel, ...[...element.labels ?? []].map(textOf)];
  const describe = element => element?.outerHTML.slice(0, 160);

  // What a user can reach: a modal dialog hides the rest.
  const reachable = selector => [...(document.querySelector('dialog[open]') ?? document).querySelectorAll(selector)]
    .filter(element => element.checkVisibility());

  // Scrolls to an element, and returns the middle of its first line.
  function pointOf(element) {
    element.scrollIntoView({ block: 'center', inline: 'center' });
    const { x, y, width, height } = [...element.getClientRects()].find(box => box.width > 0);
    return { x: Math.round(x + width / 2), y: Math.round(y + height / 2) };
  }

  // Returns a sentence if the pointer would meet another element.
  function coverOf(element) {
    const { x, y } = pointOf(element), top = document.elementFromPoint(x, y);
    return element.contains(top) ? null : `${describe(element)} is covered by ${describe(top)}`;
  }

  addEventListener('error', event => errors.push(event.message));
  addEventListener('unhandledrejection', event => errors.push(`${event.reason}`));

  // A live view may be redrawn between aiming and clicking. A click that misses for this reason must have no effect.
  for (const type of ['mousedown', 'mouseup', 'click']) {
    addEventListener(type, event => {
      if (!click || click.outcome === 'hit') return;
      click.hasMissed ||= !click.target.contains(event.target);
      if (click.hasMissed) {
        event.preventDefault();
        event.stopImmediatePropagation();
        if (type === 'mouseup') click.outcome = 'missed';
      } else if (type === 'click') {
        click.outcome = 'hit';
      }
    }, true);
  }

  return {
    errors: () => errors,
    texts: selector => [...document.querySelectorAll(selector)].map(textOf),
    covered: () => reachable(CONTROLS).filter(element => !element.matches('#skip')).map(coverOf).filter(Boolean),
    overflow: () => document.documentElement.scrollWidth - document.documentElement.clientWidth,
    width: () => innerWidth,
    focusedValue: () => document.activeElement.value,
    outcome: () => click.outcome,
    disarm: () => (click = null),

    // Returns the point to click, or why there is none yet.
    aim(name, selector) {
      const target = reachable(selector ?? CONTROLS).find(element => namesOf(element).includes(name));
      if (!target) return { obstacle: 'there is no such element' };
      if (target.disabled || target.ariaDisabled) return { obstacle: 'it is disabled' };
      const obstacle = coverOf(target);
      if (obstacle) return { obstacle };
      click = { target };
      return { point: pointOf(target) };
    },
  };
})();
