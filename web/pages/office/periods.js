// Weeks and months. A day is a text such as 2026-12-28, and a period is named by its first day.

import { day, epoch, month } from "../common/format.js";
import { translated } from "../common/language.js";

/** @typedef {"week" | "month"} Period */

/** How many periods a chart shows. */
export const TREND = 12;

/** @param {Date} date */
function dayOf(date) {
  return date.toISOString().slice(0, 10);
}

/**
 * The period that has this day, or one some steps after it.
 * @param {Period} period
 * @param {string} someDay
 */
export function firstDay(period, someDay, steps = 0) {
  const date = new Date(someDay);
  if (period === "month") date.setUTCMonth(date.getUTCMonth() + steps, 1);
  else date.setUTCDate(date.getUTCDate() - ((date.getUTCDay() + 6) % 7) + 7 * steps);
  return dayOf(date);
}

/**
 * The period's last day.
 * @param {Period} period
 * @param {string} someDay
 */
export function periodEnd(period, someDay) {
  return dayOf(new Date(Date.parse(firstDay(period, someDay, 1)) - 1));
}

/**
 * The period's last day, but not after today.
 * @param {Period} period
 * @param {string} someDay
 */
export function lastDay(period, someDay) {
  const date = new Date(periodEnd(period, someDay));
  return dayOf(new Date(someDay) > new Date() || date < new Date() ? date : new Date());
}

/** @param {string | undefined} text */
export function isDay(text = "") {
  return /^[12]\d{3}-\d\d-\d\d$/.test(text) && !Number.isNaN(Date.parse(text));
}

/** @param {Intl.DateTimeFormatOptions} options */
function named(options) {
  return new Intl.DateTimeFormat(translated("en-GB", "de"), { timeZone: "UTC", year: "numeric", ...options });
}

const DAYS = named({ day: "numeric", month: "short" });
const MONTHS = named({ month: "long" });

/**
 * "28 Dec 2026"
 * @param {string} someDay
 */
export function dayName(someDay) {
  return DAYS.format(new Date(someDay));
}

/**
 * "December 2026", "21 – 27 Dec 2026", or the days of several periods.
 * @param {Period} period
 * @param {string} first
 */
export function periodName(period, first, last = first) {
  if (period === "month" && first === last) return MONTHS.format(new Date(first));
  return DAYS.formatRange(new Date(first), new Date(Date.parse(firstDay(period, last, 1)) - 1));
}

/**
 * The periods of a chart, and its time axis. It begins with the first period that has rows.
 * @param {Period} period
 * @param {string} last
 * @param {{period: string}[]} rows The newest first.
 */
export function axisOf(period, last, rows) {
  const all = Array.from({ length: TREND }, (_, place) => firstDay(period, last, place + 1 - TREND));
  const periods = all.filter((first) => first >= (rows.at(-1)?.period ?? last));
  return { periods, times: periods.map(epoch), formatTime: period === "month" ? month : day };
}
