// Keeps selected text on the page for long enough to copy it.

const maxHold = 10000; // ms

/**
 * The sections that are held back.
 * @type {WeakMap<Element, {update: () => void, timer: number, expired: boolean}>}
 */
const holds = new WeakMap();

/**
 * Reports whether any of an element's content is selected.
 * @param {Element} element
 */
export function isSelected(element) {
  const selection = getSelection();
  return (
    selection?.isCollapsed === false &&
    element.hasChildNodes() &&
    selection.getRangeAt(0).intersectsNode(element)
  );
}

/**
 * Reports whether a section must keep its content for now. If so, it is marked as stale, and the
 * latest update is called when the section has been held back for maxHold.
 * @param {Element} section
 * @param {() => void} update must call holdBack again
 */
export function holdBack(section, update) {
  const hold = holds.get(section) ?? { update, timer: 0, expired: false };
  const isHeld = !hold.expired && isSelected(section);
  section.classList.toggle("stale", isHeld);

  if (isHeld) {
    hold.update = update;
    hold.timer ||= setTimeout(() => {
      hold.expired = true;
      hold.update();
    }, maxHold);
    holds.set(section, hold);
  } else {
    clearTimeout(hold.timer);
    holds.delete(section);
  }

  return isHeld;
}

export function clearSelection() {
  if (isSelected(document.body)) getSelection()?.removeAllRanges();
}

// Browsers keep the selection when a control is used, but the user then wants to see the result.
for (const type of ["click", "change"]) {
  addEventListener(
    type,
    (event) => {
      if (event.target instanceof Element && event.target.closest("button, select, .timeline")) {
        clearSelection();
      }
    },
    { capture: true },
  );
}
