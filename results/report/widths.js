// The widths of plots and of their text. Reading one after a change to the page forces a layout, so a zoom step reuses the last.

/** @type {WeakMap<Element, number>} */
const widths = new WeakMap();
let reusing = false;

/** @param {Element} element */
export function plotWidth(element) {
  const width = reusing && widths.get(element) || element.clientWidth;
  widths.set(element, width);
  return width;
}

/** @param {() => void} draw */
export function withKnownWidths(draw) {
  reusing = true;
  try {
    draw();
  } finally {
    reusing = false;
  }
}

const MAX_CACHED_TEXTS = 5000;

/** @type {Map<string, number>} */
const textWidths = new Map();

/** All text in plots has one font, so its width can be cached. @param {CanvasRenderingContext2D} context @param {string} text */
export function textWidth(context, text) {
  if (textWidths.size > MAX_CACHED_TEXTS) textWidths.clear();
  const width = textWidths.get(text) ?? context.measureText(text).width;
  textWidths.set(text, width);
  return width;
}
