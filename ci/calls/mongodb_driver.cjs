// The steps of `PyMongo` in mongodb_calls.py. Each line of input is one step, and is answered with its error or null.
const { createInterface } = require("node:readline");
// @ts-expect-error: the driver is installed in target/calls, where the linters do not look.
const { MongoClient } = require("mongodb");

/** @type {any} */
let client;
/** @type {any} */
let session;
const orders = () => client.db("calls").collection("orders");

/** @type {Record<string, (...values: any[]) => unknown>} */
const steps = {
  connect(url) {
    client = new MongoClient(url);
    session = undefined;
  },
  read: (key) => orders().find({ key }).toArray(),
  insert: (key, length) => orders().insertMany(Array.from({ length }, () => ({ key })), { session }),
  take: (key) => orders().findOneAndDelete({ key }),
  begin() {
    session = client.startSession();
    session.startTransaction();
  },
  commit: () => client.db("admin").command({ commitTransaction: 1 }, { session }),
  close: () => client.close(),
};

createInterface({ input: process.stdin })
  .on("close", () => process.exit())
  .on("line", async (line) => {
    const [step, ...values] = JSON.parse(line);
    try {
      await steps[step](...values);
      console.log("null");
    } catch (error) {
      console.log(JSON.stringify(String(error)));
    }
  });
