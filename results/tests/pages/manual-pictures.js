// Takes the pictures of one page of the manual, in the directory in which its samples ran. `ci/samples --pictures`
// calls it as `manual-pictures.js PAGE OUT_DIR`.

import {spawn} from "node:child_process";
import {once} from "node:events";
import {readdirSync} from "node:fs";
import {join} from "node:path";
import {pathToFileURL} from "node:url";

import {chromium} from "playwright-core";

import {launchOptions} from "./browser.js";

/** A little wider than GitHub shows a page, so that the text stays readable. */
const WIDTH = 1040;
const MARGIN = 6;
const [pageName, outDir] = process.argv.slice(2);

const options = launchOptions();
// Chromium's sandbox does not work as root.
const browser = await chromium.launch({
  ...options, args: [...options.args, "--disable-background-networking", "--disable-lcd-text"], chromiumSandbox: process.getuid() !== 0,
});
const page = await browser.newPage({viewport: {width: WIDTH, height: 1400}, timezoneId: "UTC", colorScheme: "light"});
page.setDefaultTimeout(120_000);

async function visit(address) {
  await page.goto(address.startsWith("http:") ? address : pathToFileURL(address).href);
  await page.waitForSelector("html[data-ready]", {state: "attached"});
}

/** Stores the part of the page from the top of `first` to the bottom of `last`. */
async function take(name, first, last = first) {
  await page.locator(first).evaluate(element => element.scrollIntoView({block: "center"}));
  // Canvases are drawn in the frame after they come into view.
  await page.evaluate(() => new Promise(done => requestAnimationFrame(() => requestAnimationFrame(done))));
  const top = await page.locator(first).boundingBox();
  const bottom = await page.locator(last).boundingBox();
  const clip = {x: top.x - MARGIN, y: top.y - MARGIN, width: top.width + 2 * MARGIN, height: bottom.y + bottom.height - top.y + 2 * MARGIN};
  await page.screenshot({path: join(outDir, name + ".png"), clip});
  console.log(name + ".png");
}

async function report() {
  await visit("runs/latest/report.html");
  await take("report", "#verdict", "#picture");
  await take("report-top", "#verdict");
  await take("stale-read", "#picture");
  await take("messages", "#messages");
  await take("timeline", "#timeline");
  await visit("read-skew.html");
  await take("cycle", "#picture");
}

async function hunt() {
  const folder = readdirSync("runs").find(name => name.startsWith("hunt-"));
  await visit(join("runs", folder, "index.html"));
  await take("hunt", "#verdict", "#findings");
}

async function serve() {
  await visit("runs/suite-night/index.html");
  await take("suite", "#verdict", "#cases");
  const server = spawn(process.env.STORMGLASS, ["serve", "--listen", "127.0.0.1:0"], {stdio: ["ignore", "pipe", "inherit"]});
  try {
    // In a narrower window, the list is not a table.
    await page.setViewportSize({width: 1240, height: 1400});
    await visit(String(await once(server.stdout, "data")).trim());
    await take("serve", "main");
  } finally {
    server.kill();
  }
}

try {
  for (const part of {reports: [report, serve], hunts: [hunt]}[pageName]) await part();
} finally {
  await browser.close();
}
