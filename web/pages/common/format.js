// Numbers and times for the pages for desks. Times are UTC, as on the command line.

import { translated } from "./language.js";

/** Stands for a value that is not known. */
export const UNKNOWN = "–";

/** @typedef {(value: number | null | undefined) => string} Format */

/**
 * Makes a format that shows a missing value as a dash.
 * @param {(value: number) => string} show
 * @returns {Format}
 */
export function format(show) {
  return (value) => (typeof value === "number" ? show(value) : UNKNOWN);
}

/** @param {Intl.NumberFormatOptions} options */
function number(options) {
  return format(new Intl.NumberFormat(translated("en-US", "de"), options).format);
}

/** 12,345 */
export const count = number({ maximumFractionDigits: 0 });
/** 12.3K */
export const compact = number({ notation: "compact", maximumFractionDigits: 1 });
/** 31% for 0.312 */
export const percent = number({ style: "percent" });
/** 31.2% for 0.312 */
export const finePercent = number({ style: "percent", minimumFractionDigits: 1, maximumFractionDigits: 1 });
/** $0.0350: the price of one machine for an hour. */
export const price = number({ style: "currency", currency: "USD", minimumFractionDigits: 4 });

const cents = number({ style: "currency", currency: "USD" });
/** $1,204.50. An amount below a cent gets more digits, so that it does not look free. */
export const dollars = format((value) => (value > 0 && value < 0.01 ? price(value) : cents(value)));

/** 45 s, 3 min 5 s, 2 h 10 min or 3 d 4 h, from seconds. */
export const duration = format((value) => {
  const seconds = Math.round(value);
  /** @type {[number, string, number, string][]} */
  const units = [[86400, "d", 3600, "h"], [3600, "h", 60, "min"], [60, "min", 1, "s"]];
  for (const [large, largeName, small, smallName] of units) {
    if (seconds < large) continue;
    const rest = Math.floor((seconds % large) / small);
    return `${Math.floor(seconds / large)} ${largeName}${rest ? ` ${rest} ${smallName}` : ""}`;
  }
  return `${seconds} s`;
});

/**
 * "1 photo", "1,200 photos"
 * @param {number} amount
 * @param {string} noun
 */
export function counted(amount, noun, plural = `${noun}s`) {
  return `${count(amount)} ${amount === 1 ? noun : plural}`;
}

/**
 * Seconds since 1970, which the formats below and the charts take.
 * @param {string} time A date, or a time in RFC 3339.
 */
export function epoch(time) {
  return Date.parse(time) / 1000;
}

/** @param {Intl.DateTimeFormatOptions} options */
function time(options) {
  const formatter = new Intl.DateTimeFormat(translated("en-GB", "de"), { timeZone: "UTC", ...options });
  return format((seconds) => formatter.format(seconds * 1000));
}

/** 14:05:09 */
export const clock = time({ timeStyle: "medium" });
/** 14:05 */
export const minute = time({ timeStyle: "short" });
/** 28 Dec */
export const day = time({ day: "numeric", month: "short" });
/** Dec 2026 */
export const month = time({ month: "short", year: "numeric" });
/** 28 Dec, 14:05:09 */
export const moment = format((seconds) => `${day(seconds)}, ${clock(seconds)}`);
