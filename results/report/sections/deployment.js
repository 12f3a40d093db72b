// What ran in the containers or pods: their images, commands, volumes and settings.

import {el, table} from "../dom.js";
import {card, shortened} from "../widgets.js";
import {subline} from "./parts.js";

/** @typedef {import("../data.js").Run} Run */
/** @typedef {{nodes: string[], image: string, digest: string, server: string | null, command: string, volumes: string[], settings: string[]}} Alike */

/** @param {string[]} items */
function oneBelowAnother(items) {
  return items.map(item => el("div", {}, item));
}

/** @param {Alike} containers */
function containerRow({nodes, image, digest, server, command, volumes, settings}) {
  return [
    nodes.join(", "),
    [image, server && subline(server), digest && subline(shortened(digest, 20))],
    command ? el("code", {}, shortened(command, 200)) : "that of the image",
    volumes.length ? oneBelowAnother(volumes) : "none",
    oneBelowAnother(settings),
  ];
}

/** @param {Run} data */
export function deploymentSection(data) {
  /** @type {{versions: string[], commit: string | null, rows: Alike[]} | null} */
  const deployment = data.overview.deployment;
  if (!deployment) return null;
  const {versions, commit, rows} = deployment;
  const hint = [...versions, commit && "project at commit " + commit.slice(0, 8)].filter(Boolean).join(" · ");
  const columns = ["Nodes", "Image", "Command", "Volumes", "Settings"].map(head => ({head}));
  return card("deployment", "Deployment", hint, table(columns, rows.map(containerRow)));
}
