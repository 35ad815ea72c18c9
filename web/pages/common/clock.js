// The time by the servers' clock. A phone's own may be years off.

import { keep, kept } from "./storage.js";

/** A smaller error may be the delay of the answer. */
const TOLERANCE_MS = 60_000;
/** A longer time since the last answer means that the phone's clock has jumped. */
const OFFLINE_MS_MAX = 180 * 24 * 3600 * 1000;

/** @type {{at: number, errorMs: number} | null} When the clocks were last compared, and how far the phone's was ahead. */
let last = kept("clock");

/** @param {string | null} date The header `Date` of an answer that no cache has kept. */
export function setClock(date) {
  const at = Date.parse(date ?? "");
  if (!at) return;
  const [known, measured] = [last?.errorMs ?? 0, Date.now() - at];
  const errorMs = Math.abs(measured - known) > TOLERANCE_MS ? measured : known;
  keep("clock", (last = { at: Date.now() - errorMs, errorMs }));
}

/** In ms since 1970. The phone's clock may have been put right since the last answer, or reset by an empty battery. */
export function now() {
  if (!last) return Date.now();
  const { at, errorMs } = last;
  return [Date.now() - errorMs, Date.now()].find((time) => time > at - TOLERANCE_MS && time < at + OFFLINE_MS_MAX) ?? at;
}
