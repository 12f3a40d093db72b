// "What happened": chooses the picture, and keeps it fitted to its width and to the first screen.

import {swatch} from "../colors.js";
import {cycleDrawing} from "../cycle.js";
import {count, el, plural} from "../dom.js";
import {actionButton, card} from "../widgets.js";
import {comparisonTable} from "./comparison.js";
import {drawPicture} from "./draw.js";
import {inReadingOrder} from "./labels.js";
import {servicePicture} from "./service.js";
import {violationPicture} from "./violation.js";

/** @typedef {import("../data.js").Run} Run */
/**
 * A picture of `total` operations or nodes, of which the page has `available`.
 * @typedef {{picture: (limit: number) => import("./marks.js").Picture, available: number, total: number, noun: string}} Subject
 */

/** What a window of 800 px has left below the verdict. */
const FIRST_SCREEN = 350;
const MIN_SHOWN = 3;
const MAX_SHOWN = 12;
const MAX_NAMED_FAULTS = 3;

/** Names the faults whose bars are too short for their labels. @param {import("./layout.js").Placed[]} placed */
function faultLegend(placed) {
  const cut = placed.filter(({mark, label}) => mark.kind.startsWith("fault") && label.text !== mark.labels[0]).map(it => it.mark);
  /** @param {number} label */
  const named = label => new Map(cut.map(mark => [mark.labels.at(label), mark.color ?? ""]));
  return [...named(named(0).size > MAX_NAMED_FAULTS ? -1 : 0)].map(([words, color]) => el("span", {}, swatch(color), words));
}

/** @param {Run} data @param {Subject} subject @param {number} maxHeight */
function fittedPicture(data, {picture, available, total, noun}, maxHeight) {
  const frame = el("div"), legend = el("div", {class: "legend"}), list = el("ol");
  let width = 0, showsAll = false;
  const more = actionButton("", () => { showsAll = !showsAll; draw(); }, {class: "no-print"});
  function draw() {
    let limit = showsAll ? available : Math.min(available, MAX_SHOWN);
    let drawn = drawPicture(data, picture(limit), width);
    while (!showsAll && limit > MIN_SHOWN && drawn.height > maxHeight) drawn = drawPicture(data, picture(--limit), width);
    const hidden = drawn.marks.length - drawn.placed.length;
    const notes = [
      !data.clock.timed ? "The history has no times; the axis counts events." : drawn.scale.cuts.length ? "To scale, except in the grey columns." : "To scale.",
      ...picture(limit).notes,
      hidden > 0 && `The text version has ${count(hidden)} more overlapping faults or leaders.`,
      limit < total && `Showing ${limit} of ${plural(total, noun)}.`,
    ];
    frame.replaceChildren(drawn.drawing);
    legend.replaceChildren(...faultLegend(drawn.placed), el("span", {}, notes.filter(Boolean).join(" ")));
    list.replaceChildren(...drawn.marks.sort((a, b) => a.from - b.from).map(mark => el("li", {}, inReadingOrder(mark.detail))));
    more.hidden = !showsAll && limit === available;
    more.textContent = showsAll ? "Show fewer" : `Show ${available - limit} more`;
  }
  function fit() {
    if (!frame.clientWidth || frame.clientWidth === width) return;
    width = frame.clientWidth;
    draw();
  }
  // The picture has its height before the first paint, and before a deep link scrolls past it.
  width = Math.max(240, Math.min(innerWidth, 1240) - 80);
  draw();
  queueMicrotask(fit);
  // This element has no height, so that drawing does not trigger the observer again.
  const gauge = el("div");
  new ResizeObserver(() => requestAnimationFrame(fit)).observe(gauge);
  return el("div", {class: "picture"}, gauge, frame,
    el("div", {class: "picture-foot"}, legend, more, el("details", {class: "no-print"}, el("summary", {}, "Text version"), list)));
}

/** Draws one item of `data.evidence`; null if it has nothing to draw. @param {Run} data @param {any} evidence */
export function evidencePicture(data, evidence, maxHeight = Infinity) {
  const scene = /** @type {?import("./scene.js").Scene} */ (evidence.scene);
  const overTime = scene
    ? fittedPicture(data, {picture: limit => violationPicture(data, evidence, limit), available: scene.operations.length, total: scene.total, noun: "operation"}, maxHeight)
    : nodesPicture(data);
  return evidence.comparison ? el("div", {class: "picture-pair"}, comparisonTable(evidence.comparison), overTime) : scene && overTime;
}

/** When each node served requests; null if the report has no such scene. @param {Run} data */
function nodesPicture(data) {
  const service = /** @type {?import("./scene.js").Service} */ (data.service_scene);
  return service && fittedPicture(data, {picture: limit => servicePicture(data, service, limit), available: service.nodes.length, total: service.total, noun: "node"}, FIRST_SCREEN);
}

/** @param {Run} data */
function mainPicture(data) {
  const chosen = data.explanation.evidence;
  const evidence = chosen && data.evidence.filter(it => it.checker === chosen.checker)[chosen.index];
  if (evidence?.kind === "transaction-cycle") return cycleDrawing(data, evidence);
  return evidence && evidencePicture(data, evidence, FIRST_SCREEN) || nodesPicture(data);
}

/** @param {Run} data */
export function pictureSection(data) {
  const picture = mainPicture(data);
  return picture && card("picture", "What happened", el("span", {class: "no-print"}, "Select an item to see it in the timeline"), picture);
}
