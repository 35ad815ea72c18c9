// The time by the servers' clock. A phone's own may be years off.

import { keep, kept } from "./storage.js";

/** A smaller error may be the delay of the answer. */
const TOLERANCE_MS = 60_000;

/** @param {string | null} date The header `Date` of an answer that no cache has kept. */
export function setClock(date) {
  const at = Date.parse(date ?? "");
  if (Math.abs(at - now()) > TOLERANCE_MS) keep("clock", { at, errorMs: Date.now() - at });
}

/** In ms since 1970. */
export function now() {
  const { at, errorMs } = kept("clock") ?? { at: 0, errorMs: 0 };
  // A time before the last comparison means that the phone's clock was put right since.
  return Date.now() - errorMs >= at ? Date.now() - errorMs : Math.max(at, Date.now());
}
