// The widgets that all pages share. Their styles are in style.css.

import {el} from "./dom.js";

/** @typedef {"valid" | "invalid" | "unknown" | "neutral"} Tone */
/** @typedef {import("./dom.js").Attributes} Attributes */

const SIGNS = {valid: "✓", invalid: "✕", unknown: "!", neutral: "–"};

/**
 * A section with a hint beside its heading.
 * @param {string} id
 * @param {string} title
 * @param {unknown} hint
 * @param {...unknown} children
 */
export function card(id, title, hint, ...children) {
  return el("section", {id, "aria-labelledby": id + "-h"},
    el("div", {class: "card-head"}, el("h2", {id: id + "-h"}, title), hint ? el("span", {class: "small muted"}, hint) : null), children);
}

/**
 * The top of a page. `context` has the items of the small line above the title.
 * @param {Tone} tone
 * @param {{context?: unknown[], title: unknown}} heading
 * @param {...unknown} children
 */
export function banner(tone, {context = [], title}, ...children) {
  const items = context.filter(Boolean).map(item => [el("span", {}, item), " "]);
  return el("header", {class: "verdict is-" + tone, id: "verdict"},
    items.length ? el("div", {class: "context"}, items) : null,
    el("div", {class: "icon", "aria-hidden": "true"}, SIGNS[tone]), el("h1", {}, title),
    el("div", {class: "verdict-body"}, children));
}

/**
 * @param {Tone} tone
 * @param {string} text
 */
export function badge(tone, text) {
  return el("span", {class: "badge is-" + tone}, tone !== "neutral" && el("span", {"aria-hidden": "true"}, SIGNS[tone] + " "), text);
}

/**
 * @param {Tone} tone
 * @param {...unknown} children
 */
export function notice(tone, ...children) {
  return el("div", {class: "notice is-" + tone}, children);
}

/**
 * @param {unknown} label
 * @param {(event: MouseEvent) => unknown} click
 * @param {Attributes} [attributes]
 */
export function actionButton(label, click, attributes) {
  return el("button", {type: "button", click, ...attributes}, label);
}

/**
 * @param {unknown} label
 * @param {string} href
 * @param {Attributes} [attributes]
 */
export function linkButton(label, href, attributes) {
  const link = el("a", {href, ...attributes}, label);
  link.classList.add("button");
  return link;
}

/** @param {string} text */
async function copy(text) {
  try {
    await navigator.clipboard.writeText(text);
    return true;
  } catch {
    // Pages served over plain HTTP have no clipboard API.
    const area = el("textarea", {style: "position:fixed;top:0;opacity:0"}, text);
    document.body.append(area);
    area.select();
    const copied = document.execCommand("copy");
    area.remove();
    return copied;
  }
}

/** @param {string | (() => string)} text */
export function copyButton(text, label = "Copy") {
  const button = actionButton(label, async () => {
    const copied = await copy(typeof text === "string" ? text : text());
    button.focus();
    button.style.minWidth = button.offsetWidth + "px";
    button.textContent = copied ? "Copied" : "The browser refused to copy";
    setTimeout(() => { button.textContent = label; }, 1600);
  }, {class: "no-print", "aria-live": "polite"});
  return button;
}

/**
 * A command that wraps between its options, with a button that copies it.
 * @param {string} command
 */
export function commandBox(command) {
  const parts = command.split(/ (?=--)/).map((part, n) => [n ? " " : null, el("span", {}, part)]);
  return el("div", {class: "command"}, el("pre", {}, parts), copyButton(command));
}

/**
 * The `[[known]]` tables that would accept a failure, with a button that copies them.
 * @param {string} tables
 */
export function knownEntries(tables) {
  return el("details", {class: "no-print"}, el("summary", {}, "Accept it until it is fixed"),
    el("div", {class: "command"}, el("pre", {}, tables), copyButton(tables)));
}

/**
 * @param {string} text
 * @param {number} limit in characters, including the ellipsis
 */
export function clipText(text, limit) {
  const characters = [...text];
  return characters.length <= limit ? text : characters.slice(0, limit - 1).join("") + "…";
}

/**
 * The beginning of a long text, with a button that shows the rest.
 * @param {string} text
 */
export function shortened(text, limit = 80) {
  const short = clipText(text, limit), shown = el("bdi", {}, short);
  const button = actionButton("show all", () => {
    const expand = shown.textContent === short;
    shown.textContent = expand ? text : short;
    button.textContent = expand ? "show less" : "show all";
  }, {class: "inline no-print"});
  return el("span", {class: "shortened"}, shown, short === text ? null : [" ", button]);
}

/**
 * A `<details>` element whose content is built when it is first opened.
 * @param {unknown} summary
 * @param {() => unknown} content
 */
export function fold(summary, content, open = false) {
  const box = el("details", {open}, el("summary", {click: fill}, summary));
  function fill() {
    if (box.childNodes.length === 1) box.append(...el("div", {}, content()).childNodes);
  }
  box.addEventListener("toggle", fill);
  if (open) fill();
  return box;
}

/** Compares names so that n2 comes before n10. */
export const naturalOrder = new Intl.Collator("en", {numeric: true}).compare;

/**
 * @param {string[]} nodes
 * @param {string[]} [all] the nodes of the cluster
 */
export function nodeList(nodes, all = []) {
  return all.length > 1 && all.every(node => nodes.includes(node)) ? "all nodes" : [...nodes].sort(naturalOrder).join(", ");
}

/**
 * Never rounds a share to 0 % or 100 %.
 * @param {number} part
 * @param {number} whole
 */
export function percent(part, whole) {
  const digits = (whole ? 100 * part / whole : 0).toFixed(1);
  return (digits === "0.0" && part > 0 ? "< 0.1" : digits === "100.0" && part < whole ? "> 99.9" : digits) + " %";
}

/** Shows the parts of a sentence that are in backticks as code. @param {?string} text */
export function withCode(text) {
  return text?.split(/`([^`]+)`/).map((part, n) => n % 2 ? el("code", {}, part) : part);
}
