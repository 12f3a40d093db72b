// Zooms and pans the shared view with the mouse, touch and keyboard, and redraws the plots that follow it.

import {tip} from "./dom.js";
import {AXIS_LEFT} from "./view.js";
import {plotWidth, withKnownWidths} from "./widths.js";

/** @typedef {import("./view.js").View} View */

/** A pointer that moves less than this many pixels clicks. */
const DRAG_THRESHOLD = 5;
/** From this many operations on, drawing all plots delays the page noticeably. */
const MANY_OPERATIONS = 20_000;

/**
 * The time axis runs from `AXIS_LEFT` to `right` pixels before the element's right edge. `timeOf` maps a share of it
 * to a time, if the axis is not linear.
 * @param {HTMLElement} element
 * @param {View} view
 * @param {{right?: number, timeOf?: (share: number) => number, click?: (event: PointerEvent, time: number) => void, hover?: (event: PointerEvent, time: number) => void}} options
 */
export function zoomable(element, view, {right = 0, timeOf = share => view.from + share * view.span, click, hover} = {}) {
  const width = () => element.clientWidth - AXIS_LEFT - right;
  const timeAt = (/** @type {number} */ x) => timeOf((x - element.getBoundingClientRect().left - AXIS_LEFT) / width());
  /** @type {Map<number, PointerEvent>} */
  const pointers = new Map();
  let dragged = false;
  element.style.touchAction = "pan-y";
  element.addEventListener("wheel", event => {
    tip.hide();
    const pixels = event.deltaMode === WheelEvent.DOM_DELTA_PIXEL ? 1 : 30;
    // A pinch on a touchpad arrives as many small steps with Ctrl; a mouse wheel sends few large ones.
    if (event.ctrlKey || event.metaKey) view.zoom(Math.exp(Math.max(-30, Math.min(30, event.deltaY * pixels)) / 100), timeAt(event.clientX));
    else if (event.shiftKey || Math.abs(event.deltaX) > Math.abs(event.deltaY)) view.pan((event.deltaX || event.deltaY) * pixels / width());
    else return;
    event.preventDefault();
  }, {passive: false});
  element.addEventListener("pointerdown", event => {
    if (event.button !== 0) return;
    if (event.isPrimary) pointers.clear();
    pointers.set(event.pointerId, event);
    dragged = pointers.size > 1;
    element.setPointerCapture(event.pointerId);
  });
  element.addEventListener("pointermove", event => {
    const before = pointers.get(event.pointerId);
    if (!before) return hover?.(event, timeAt(event.clientX));
    dragged ||= distance(before, event) >= DRAG_THRESHOLD;
    if (!dragged) return;
    tip.hide();
    const other = [...pointers.values()].find(pointer => pointer !== before);
    if (other) view.zoom(distance(before, other) / distance(event, other), timeAt(other.clientX));
    else view.pan((before.clientX - event.clientX) / width());
    pointers.set(event.pointerId, event);
  });
  element.addEventListener("pointerup", event => {
    if (pointers.delete(event.pointerId) && !dragged) click?.(event, timeAt(event.clientX));
  });
  element.addEventListener("pointercancel", event => pointers.delete(event.pointerId));
  element.addEventListener("pointerleave", () => tip.hide());
  onKeys(element, {
    "+": () => view.zoom(0.6), "=": () => view.zoom(0.6), "-": () => view.zoom(1 / 0.6),
    ArrowLeft: () => view.pan(-0.2), ArrowRight: () => view.pan(0.2), Home: () => view.showAll(),
  });
}

/** @param {PointerEvent} a @param {PointerEvent} b */
function distance(a, b) {
  return Math.max(1, Math.hypot(a.clientX - b.clientX, a.clientY - b.clientY));
}

/** @param {HTMLElement} element @param {Record<string, () => void>} actions */
export function onKeys(element, actions) {
  element.addEventListener("keydown", event => {
    if (!Object.hasOwn(actions, event.key) || event.ctrlKey || event.metaKey || event.altKey) return;
    event.preventDefault();
    tip.hide();
    actions[event.key]();
  });
}

/**
 * Calls `draw` once the element has a size, and after changes of its width, the colors or the view. While the
 * element is outside the window, changes of the view wait.
 * @param {HTMLElement} element @param {View} view @param {() => void} draw
 */
export function drawWithView(element, view, draw) {
  let visible = true, stale = false, width = 0;
  const redraw = () => {
    stale = false;
    width = plotWidth(element);
    if (width) draw();
  };
  view.subscribe(() => { if (visible) withKnownWidths(redraw); else stale = true; });
  new IntersectionObserver(entries => {
    visible = entries[entries.length - 1].isIntersecting;
    if (visible && stale) redraw();
  }, {rootMargin: "40px"}).observe(element);
  new ResizeObserver(() => requestAnimationFrame(() => { if (element.clientWidth !== width) redraw(); })).observe(element);
  for (const query of ["(prefers-color-scheme: dark)", "print"]) matchMedia(query).addEventListener("change", redraw);
  // The script that builds the page has attached the element by then. A slow plot below the window is left to the
  // observer of its size, so that the verdict appears first. A link needs the final positions at once.
  queueMicrotask(() => {
    if (view.data.ops.count < MANY_OPERATIONS || location.hash || element.getBoundingClientRect().top < innerHeight) redraw();
  });
}
