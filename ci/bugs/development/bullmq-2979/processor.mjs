import { job } from "./stormglass.mjs";

/** @param {{data: {id: number}}} entry */
export default function work({ data }) {
  return job(data.id, () => console.log("working on", data.id));
}
