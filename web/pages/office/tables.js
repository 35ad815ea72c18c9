// Tables of a view's rows, and their download.

import { Problem } from "../common/api.js";
import { count, finePercent } from "../common/format.js";
import { translated } from "../common/language.js";
import { html, useState } from "../common/preact.js";
import { searchFor } from "../common/search.js";
import { Table } from "../common/table.js";
import { ProblemNotice } from "../common/ui.js";
import { link } from "./address.js";
import { Bar, Basis, Change, Reviewed, Value, figureTitle, nameOf } from "./figures.js";
import { download } from "./insight.js";
import { DIMENSIONS, FIGURES } from "./words.js";

/** @import { Ask, Column } from "../common/table.js" */
/** @import { Values } from "./address.js" */
/** @import { Answer, Question, Row } from "./insight.js" */

const byText = new Intl.Collator("en", { numeric: true }).compare;

/**
 * Searches, sorts and cuts rows that are in memory. Rows without the sorted figure come last in both directions.
 * @param {Row[]} all
 * @param {Ask} ask `sort` is a dimension, a figure, or `change:` and a figure.
 */
export async function pageOf(all, { search, sort, descending, offset, limit }) {
  const hasWords = searchFor(search);
  const rows = all.filter((row) => hasWords(...Object.keys(row.key).flatMap((dimension) => [row.key[dimension], nameOf(row, dimension)])));
  const sign = descending ? -1 : 1;
  /** @param {Row} row */
  const rank = (row) => {
    const number = sort.startsWith("change:") ? row.figures[sort.slice("change:".length)]?.same_stores?.change : row.figures[sort]?.value;
    return number === undefined ? Number.MAX_VALUE : sign * number;
  };
  if (sort) rows.sort((one, other) => (sort in one.key ? sign * byText(nameOf(one, sort), nameOf(other, sort)) : rank(one) - rank(other)));
  return { rows: rows.slice(offset, offset + limit), total: rows.length };
}

/**
 * @param {Question} question
 * @param {string} name
 * @param {string} title
 * @param {boolean} hasBar
 * @returns {Column<Row>}
 */
export function figureColumn(question, name, title, hasBar) {
  /** @param {Row} row */
  const cell = (row) =>
    html`<div class="measure" data-figure=${name}>
      ${hasBar && !FIGURES[name].isPrice && html`<${Bar} figure=${row.figures[name]} name=${name} />`}
      <div><${Value} row=${row} name=${name} /><${Basis} question=${question} row=${row} name=${name} /><${Reviewed} figure=${row.figures[name]} name=${name} /></div>
    </div>`;
  return { title, sort: name, isNumber: true, cell };
}

/**
 * A row's name, with the number of a store or product below it.
 * @param {{row: Row, dimension: string, href?: string, isOurs?: boolean}} props
 */
export function Name({ row, dimension, href, isOurs }) {
  const name = html`<bdi>${nameOf(row, dimension)}</bdi>`;
  return html`<div class="name">
    ${href ? html`<a href=${href}>${name}</a>` : name}${row.names[dimension] && html`<small><bdi>${row.key[dimension]}</bdi></small>`}
    ${isOurs && html`<span class="badge info">${translated("Ours", "Eigene")}</span>`}
  </div>`;
}

/**
 * Says so if the server has more rows than it gave.
 * @param {{answer: Answer}} props
 */
export function CutNotice({ answer: { rows, total } }) {
  return (
    total > rows.length &&
    html`<p class="notice info">${translated(
      `The table has the first ${count(rows.length)} of ${count(total)} rows. Add a filter, or download all of them.`,
      `Die Tabelle zeigt die ersten ${count(rows.length)} von ${count(total)} Zeilen. Bitte einen Filter setzen oder alle herunterladen.`,
    )}</p>`
  );
}

/**
 * The groups of one period. A name leads to the view of that group alone.
 * @param {{question: Question, answer: Answer, label: string, empty: string, ours?: Row[]}} props `ours` are the rows to mark.
 */
export function Groups({ question, answer, label, empty, ours = [] }) {
  const by = answer.by.filter((dimension) => dimension !== "currency");
  const [main, ...others] = answer.figures;
  const share = (/** @type {Row} */ row) => row.figures.share?.value ?? 0;
  // Within each category, the largest share comes first.
  const rows = main === "share" ? answer.rows.toSorted((row, other) => (by.length > 1 && byText(row.key[by[0]], other.key[by[0]])) || share(other) - share(row)) : answer.rows;
  const own = new Set(ours.filter(share).map((row) => JSON.stringify(row.key)));
  const about = { ...question.filters, ...rows[0]?.key };
  /** @type {Column<Row>[]} */
  const columns = by.map((dimension, place) => {
    // Each column narrows further than the one before it, so that a brand stays in its category.
    const narrow = (/** @type {Row} */ row) => link({ ...Object.fromEntries(by.slice(0, place + 1).map((one) => [one, row.key[one]])), by: undefined });
    return { title: DIMENSIONS[dimension], sort: dimension, cell: (row) => html`<${Name} row=${row} dimension=${dimension} href=${narrow(row)} isOurs=${place === by.length - 1 && own.has(JSON.stringify(row.key))} />` };
  });
  // A gap is always 100%, and six figures leave no room for a bar.
  columns.push(figureColumn(question, main, figureTitle(main, about), question.view !== "gaps" && others.length < 5));
  if (rows.some((row) => row.figures[main]?.same_stores?.change !== undefined)) {
    const cell = (/** @type {Row} */ row) => html`<${Change} question=${question} row=${row} name=${main} />`;
    columns.push({ title: translated("Change", "Veränderung"), sort: `change:${main}`, isNumber: true, cell });
  }
  if (rows.some((row) => row.figures[main]?.target !== undefined)) {
    columns.push({ title: translated("Target", "Ziel"), isNumber: true, cell: (row) => finePercent(row.figures[main]?.target) });
  }
  columns.push(...others.map((name) => figureColumn(question, name, FIGURES[name].title, false)));
  return html`<${CutNotice} answer=${answer} />
    <${Table}
      key=${JSON.stringify([question, answer.by])}
      label=${label}
      columns=${columns}
      load=${(/** @type {Ask} */ ask) => pageOf(rows, ask)}
      rowKey=${(/** @type {Row} */ row) => JSON.stringify(row.key)}
      hasSearch=${rows.length > 12}
      limit=${12}
      empty=${empty}
    />`;
}

/** @param {{question: Question, more: Values}} props */
export function Download({ question, more }) {
  const [state, setState] = useState(/** @type {{isBusy?: boolean, problem?: Problem}} */ ({}));
  function save() {
    if (state.isBusy) return;
    setState({ isBusy: true });
    download(question, more).then(
      () => setState({}),
      (error) => setState({ problem: Problem.from(error) }),
    );
  }
  return html`<button onClick=${save}>${state.isBusy ? translated("Preparing…", "Wird vorbereitet…") : translated("Download CSV", "CSV herunterladen")}</button><${ProblemNotice} problem=${state.problem} />`;
}
