// The steps of a run that `stormglass shrink` has reduced.

import {el} from "../dom.js";
import {card, withCode} from "../widgets.js";

/** @param {import("../data.js").Run} data */
export function storySection({plan}) {
  const {story, size, failures, runs} = plan?.shrunk ?? {};
  if (!Array.isArray(story)) return null;
  const rate = plan.backend === "simulated" ? `fails always with this seed, and with ${failures} of ${runs} others` : `failed in ${failures} of ${runs} runs`;
  return card("story", "The failure in short", runs ? `${size}; ${rate}` : String(size), el("ol", {}, story.map(step => el("li", {}, withCode(String(step))))));
}
