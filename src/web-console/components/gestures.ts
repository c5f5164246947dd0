/**
 * Keeps one gesture from passing two steps of a dialog. A double click or a held key belongs to the step in which it began, so its
 * remaining events are dropped once a dialog has opened, changed its step or closed.
 */

let hasStepChangedSinceClick = false;
let hasStepChangedSinceKey = false;

/** Makes the page ignore the rest of the gesture that is in progress. */
export function endGesture(): void {
  hasStepChangedSinceClick = true;
  hasStepChangedSinceKey = true;
}

function drop(event: Event): void {
  event.preventDefault();
  event.stopPropagation();
}

function onMouse(event: MouseEvent): void {
  // `detail` counts the clicks of a gesture, at the speed that the user has set in the operating system.
  if (event.detail === 1 && event.type === "mousedown") hasStepChangedSinceClick = false;
  else if (event.detail > 1 && hasStepChangedSinceClick) drop(event);
}

function onKeyDown(event: KeyboardEvent): void {
  if (!event.repeat) hasStepChangedSinceKey = false;
  else if (hasStepChangedSinceKey) drop(event);
}

addEventListener("mousedown", onMouse, { capture: true });
addEventListener("click", onMouse, { capture: true });
addEventListener("keydown", onKeyDown, { capture: true });
