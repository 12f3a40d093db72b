// Shows the view that the address names: #compare=A,B, #live=RUN, #suites, #hunts, #kinds, or the filters of the list.

import {shareableAddress} from "../address.js";
import {el, tip} from "../dom.js";
import {banner, linkButton} from "../widgets.js";
import {compareView} from "./compare.js";
import {liveView} from "./live.js";
import {setText} from "./refresh.js";
import {runsView} from "./runs.js";
import {asSentence, followListing} from "./server.js";
import {huntsView} from "./hunts.js";
import {suitesView, testsView} from "./trend.js";
import "./site.css";

/** @typedef {import("./types.js").View} View */

/** Set if this page answers an address that does not exist. @type {?{message: string, home: string}} */
const notFound = JSON.parse(document.getElementById("data")?.textContent ?? "null");
const homeAddress = notFound?.home ?? "";
const viewLinks = [["Runs", "#back"], ["Suites", "#suites"], ["Hunts", "#hunts"], ["Over time", "#kinds"]].map(([name, hash]) => el("a", {href: homeAddress + hash}, name));
const viewBox = el("main"), staleNote = el("p", {class: "stale is-unknown", role: "alert"});
let currentView = new AbortController();

/** @param {string} problem */
function reportStale(problem) {
  setText(staleNote, problem && `${problem} This page may be out of date. Retrying…`);
}

/** Returns the last place in the list, after storing a new one. @param {{hash: string, scroll: number}} [place] @returns {{hash?: string, scroll?: number}} */
function listPlace(place) {
  try {
    if (place) sessionStorage.setItem("list", JSON.stringify(place));
    return JSON.parse(sessionStorage.getItem("list") ?? "{}");
  } catch {
    // The browser may refuse storage.
    return {};
  }
}

/** @param {string} title @param {unknown} error @returns {View} */
function errorView(title, error) {
  return {title, content: [banner("neutral", {title}, el("p", {}, asSentence(error)),
    el("div", {class: "actions"}, linkButton("All runs", homeAddress + "#back", {class: "primary"})))]};
}

/** @param {string} hash @param {AbortSignal} signal @returns {Promise<View>} */
async function requestedView(hash, signal) {
  if (notFound) return errorView("Not found", notFound.message);
  const [name, value] = hash.split(/=(.*)/);
  if (name === "compare" && value) return compareView(value.split(",").map(decodeURIComponent));
  if (name === "live" && value) return liveView(decodeURIComponent(value), reportStale, signal);
  if (name === "suites") return suitesView();
  if (name === "hunts") return huntsView();
  if (name === "kinds") return testsView();
  const query = new URLSearchParams(value ? hash : ""), save = () => listPlace({hash: String(query), scroll: scrollY});
  for (const type of ["click", "pagehide"]) addEventListener(type, save, {signal});
  return runsView(query);
}

async function showView() {
  currentView.abort();
  const {signal} = currentView = new AbortController(), place = listPlace();
  if (location.hash === "#back") history.replaceState(null, "", "#" + (place.hash ?? ""));
  const hash = location.hash.slice(1);
  delete document.documentElement.dataset.ready;
  reportStale("");
  tip.hide();
  const view = await requestedView(hash, signal).catch(error => errorView("Cannot show this page", error));
  if (signal.aborted) return;
  document.title = view.title + " · Stormglass";
  for (const link of viewLinks) {
    if (link.textContent === view.title) link.setAttribute("aria-current", "page"); else link.removeAttribute("aria-current");
  }
  viewBox.replaceChildren(...view.content, staleNote);
  if (view.update) await followListing(view.update, reportStale, signal);
  if (signal.aborted) return;
  scrollTo(0, hash === place.hash ? place.scroll ?? 0 : 0);
  document.documentElement.dataset.ready = view.title;
}

// The cookie has the token by now, and an address that is sent to others must not.
if (new URLSearchParams(location.search).has("token")) history.replaceState(null, "", shareableAddress() + location.hash);
viewBox.append(staleNote);
document.getElementById("report")?.replaceChildren(
  el("nav", {"aria-label": "Views"}, el("div", {}, el("a", {class: "brand", href: homeAddress + "#"}, "Stormglass"), viewLinks)), viewBox);
addEventListener("hashchange", showView);
showView();
