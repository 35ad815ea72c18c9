// Asks for head office's views.

import { call, request } from "../common/api.js";
import { encode } from "./address.js";

/** @import { Values } from "./address.js" */
/** @import { Period } from "./periods.js" */

/** @typedef {Api.WithoutNull<Api.Schemas["InsightFigure"]>} Figure */
/** @typedef {Omit<Api.Schemas["InsightRow"], "figures"> & {figures: Record<string, Figure | undefined>}} Row */
/** @typedef {Api.WithoutNull<Api.Answer<"GET /v1/insight/{view}">>} Answer */

/**
 * @typedef {object} Question Which visits a figure is about.
 * @property {string} view
 * @property {Period} period
 * @property {string} from The first period.
 * @property {string} to The last period.
 * @property {Values} filters
 */

/** Most rows that the server gives at once. */
const ROWS_MAX = 10_000;
/** How long a view may take. */
const PATIENCE_MS = 60_000;
/** How long an answer is used again, so that "back" needs no new scan of all visits. */
const FRESH_MS = 30_000;

/** @type {Map<string, Promise<Answer>>} */
const fresh = new Map();

/**
 * @param {Partial<Question>} question
 * @param {Values} more
 */
function queryOf({ period, from, to, filters }, more) {
  return encode({ ...filters, period, from, to, limit: String(ROWS_MAX), ...more });
}

/**
 * @param {Partial<Question>} question
 * @param {Values} [more] Such as `by` and `sort`.
 * @returns {Promise<Answer>}
 */
export function ask(question, more = {}) {
  const url = `/v1/insight/${question.view}?${queryOf(question, more)}`;
  const known = fresh.get(url);
  if (known) return known;
  // `api` would leave out an empty filter, which here means "not known".
  const answer = /** @type {Promise<Answer>} */ (call(url, { silenceMs: PATIENCE_MS })).then(withBounds, (problem) => {
    // An older leader does not know `compare`.
    const { compare, ...rest } = more;
    if (compare && problem.status === 400) return ask(question, rest);
    throw problem;
  });
  const forget = () => fresh.delete(url);
  fresh.set(url, answer);
  answer.then(() => setTimeout(forget, FRESH_MS), forget);
  return answer;
}

/**
 * All rows of a view, however many calls that takes.
 * @param {Partial<Question>} question
 * @param {Values} more
 */
export async function allRows(question, more) {
  let { rows, total } = await ask(question, more);
  while (rows.length < total) {
    const page = await ask(question, { ...more, offset: String(rows.length) });
    [rows, total] = [rows.concat(page.rows), page.rows.length && page.total];
  }
  return rows;
}

/** Has the next questions asked anew, after a change of the facts. */
export function forgetAnswers() {
  fresh.clear();
}

/**
 * Puts each bound in the place of its plain figure, which leaves out what is open.
 * @param {Answer} answer
 */
function withBounds(answer) {
  const ending = /_at_(least|most)$/;
  for (const bound of answer.figures.filter((name) => ending.test(name) && name !== "score_at_most")) {
    for (const { figures } of [...answer.rows, ...answer.changes]) {
      const [plain, shown] = [bound.replace(ending, ""), figures[bound]];
      // What is open is no change. The plain figure compares only what both periods have checked.
      if (shown?.same_stores?.open || shown?.same_stores?.open_before) shown.same_stores = figures[plain]?.same_stores;
      figures[plain] = shown;
    }
  }
  // `uncertain` is the same for all brands on a shelf, so people get `doubtful` instead.
  return { ...answer, figures: answer.figures.filter((name) => !ending.test(name) && name !== "uncertain") };
}

/**
 * Saves all rows of a view as one CSV file, however many calls that takes.
 * @param {Question} question
 * @param {Values} more
 */
export async function download(question, more) {
  const parts = [];
  let name = question.view;
  for (let offset = 0, total = 1; offset < total; offset += ROWS_MAX) {
    const url = `/v1/insight/${question.view}/csv?${queryOf(question, { ...more, offset: String(offset) })}`;
    const response = await request(url, { silenceMs: PATIENCE_MS });
    total = Number(response.headers.get("Rebound-Total"));
    name = /filename="(.+)\.csv"/.exec(response.headers.get("Content-Disposition") ?? "")?.[1] ?? name;
    const bytes = new Uint8Array(await response.arrayBuffer());
    // Each part begins with the names of the columns.
    parts.push(offset ? bytes.subarray(bytes.indexOf("\n".charCodeAt(0)) + 1) : bytes);
  }
  const href = URL.createObjectURL(new Blob(parts, { type: "text/csv" }));
  Object.assign(document.createElement("a"), { href, download: `${name}-${question.to}.csv` }).click();
  setTimeout(() => URL.revokeObjectURL(href), PATIENCE_MS);
}
