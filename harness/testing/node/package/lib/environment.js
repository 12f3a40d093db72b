// Sets the application's variables, and remembers the values that they had.
"use strict";

const { unescape } = require("node:querystring");
const { StormglassError } = require("./failure.js");

/** Has the old and the new value of each variable. Workers inherit it together with the new values. */
const REPLACED = "STORMGLASS_REPLACED_ENV";
const PLACEHOLDER = /\{\{\s*(?:([^{}\s]+)\.)?([^{}\s]*)\s*\}\}/g;

/** @type {Record<string, (endpoint: import("./types.js").Endpoint) => string>} */
const FIELDS = {
  url: ({ url }) => url,
  address: ({ address }) => address,
  host: ({ host }) => host,
  port: ({ port }) => String(port),
  user: ({ url }) => unescape(new URL(url).username),
  password: ({ url }) => unescape(new URL(url).password),
  database: ({ url }) => unescape(new URL(url).pathname.slice(1)),
};

/** @returns {Record<string, [string | null, string]>} */
function replaced() {
  return JSON.parse(process.env[REPLACED] ?? "{}");
}

/** The program gets this, so that `env:DATABASE_URL` means the real server and never another proxy. */
function originalEnvironment() {
  const variables = { ...process.env };
  delete variables[REPLACED];
  for (const [name, [old, current]] of Object.entries(replaced())) {
    if (variables[name] === current) variables[name] = old ?? undefined;
  }
  return variables;
}

/** @param {Record<string, string>} templates */
function validateTemplates(templates) {
  const isObject = Object.prototype.toString.call(templates) === "[object Object]";
  if (!isObject || Object.values(templates).some((template) => typeof template !== "string")) {
    throw new StormglassError('`env` must be an object of strings, such as { DATABASE_URL: "{{ url }}" }');
  }
  for (const [, , field] of Object.values(templates).join().matchAll(PLACEHOLDER)) {
    if (!Object.hasOwn(FIELDS, field)) {
      throw new StormglassError(`unknown placeholder \`${field}\`; expected one of: ${Object.keys(FIELDS).join(", ")}`);
    }
  }
}

/**
 * @param {Record<string, string>} templates
 * @param {import("./types.js").Storm} storm
 */
async function fillTemplates(templates, storm) {
  const values = { ...templates };
  for (const [variable, template] of Object.entries(templates)) {
    for (const [placeholder, name, field] of template.matchAll(PLACEHOLDER)) {
      const endpoint = await storm.endpoint(name);
      values[variable] = values[variable].replace(placeholder, () => FIELDS[field](endpoint));
    }
  }
  return values;
}

/**
 * Returns the function that undoes it.
 * @param {Record<string, string>} values
 */
function exportVariables(values) {
  const before = { ...process.env };
  const original = originalEnvironment();
  const record = replaced();
  for (const [name, value] of Object.entries(values)) record[name] = [original[name] ?? null, value];
  Object.assign(process.env, values, { [REPLACED]: JSON.stringify(record) });
  const recordBefore = JSON.parse(before[REPLACED] ?? "{}");
  return () => {
    // Another deployment may have added its own variables since.
    const remaining = replaced();
    for (const name of Object.keys(values)) {
      remaining[name] = recordBefore[name];
      if (before[name] === undefined) delete process.env[name];
      else process.env[name] = before[name];
    }
    process.env[REPLACED] = JSON.stringify(remaining);
  };
}

module.exports = { exportVariables, fillTemplates, originalEnvironment, validateTemplates };
