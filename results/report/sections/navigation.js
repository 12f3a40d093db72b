// The bar that links to the sections, and back to the suite.

import {el} from "../dom.js";
import {statusBadge} from "./top.js";

const SHORT_NAMES = new Map(Object.entries({violations: "Violations", rerun: "Run again", charts: "Charts", crashes: "Crashes", logs: "Logs"}));

/** Accepts only a relative path, so that a crafted link cannot lead to another site. */
function addressInQuery() {
  const query = new URLSearchParams(location.search), back = query.get("back") ?? "";
  return query.get("from") === "suite" && /^(\.\.\/)+[\w.-]+(#.*)?$/.test(back) ? back : null;
}

/**
 * A suite keeps its runs one to three folders below its `runs`, and a merge changes that depth. So the report finds
 * the suite from its own address. A report that was copied elsewhere has no suite to link to.
 * @param {import("../data.js").Run} data
 */
function addressOfOwnSuite(data) {
  const suite = data.context?.suite;
  const below = /.*\/runs((?:\/[^/]+){1,3})\/report\.html$/.exec(location.pathname)?.[1];
  return suite && below ? "../".repeat(below.split("/").length) + "index.html#case=" + encodeURIComponent(suite.case) : null;
}

/** @param {import("../data.js").Run} data */
function wayBack(data) {
  const href = addressInQuery() ?? addressOfOwnSuite(data);
  return href && el("a", {href}, "← Suite");
}

/**
 * @param {import("../data.js").Run} data
 * @param {HTMLElement[]} sections the top of the page, then the others
 */
export function navigationBar(data, [top, ...sections]) {
  const links = sections.map(part => el("a", {href: "#" + part.id}, SHORT_NAMES.get(part.id) ?? part.querySelector("h2")?.textContent));
  const visible = new Set();
  const observer = new IntersectionObserver(entries => {
    for (const {target, isIntersecting} of entries) visible[isIntersecting ? "add" : "delete"](target);
    const current = [top, ...sections].find(part => visible.has(part));
    links.forEach((link, n) => { link.ariaCurrent = sections[n] === current ? "location" : null; });
  }, {rootMargin: "-120px 0px 0px"});
  for (const part of [top, ...sections]) observer.observe(part);
  return el("nav", {"aria-label": "Sections"},
    el("div", {}, wayBack(data), el("a", {class: "brand", href: "#" + top.id}, "Stormglass"), el("span", {class: "section-links"}, links), statusBadge(data)));
}
