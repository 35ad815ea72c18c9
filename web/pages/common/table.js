// A table with search, sorting and pages. The server does all three, so the table may be of any length.

import { count } from "./format.js";
import { translated } from "./language.js";
import { html, useEffect, useState } from "./preact.js";
import { Icon, ProblemNotice, useLoad, useSettled } from "./ui.js";

/** @import { Children } from "./ui.js" */

/**
 * @template Row
 * @typedef {object} Column
 * @property {string} title
 * @property {(row: Row) => Children} cell
 * @property {string} [sort] The name by which `load` sorts by this column. Without one, its title is no button.
 * @property {boolean} [isNumber] Stands on the right, and sorts the highest first.
 * @property {string} [width] Such as `8rem`. If any column has one, widths do not follow the content, so nothing jumps.
 */

/** @typedef {{search: string, sort: string, descending: boolean, offset: number, limit: number}} Ask */

/**
 * @template Row
 * @typedef {object} Props
 * @property {string} label What the rows are, such as "jobs". In German, a plural in the nominative.
 * @property {Column<Row>[]} columns
 * @property {(ask: Ask) => Promise<{rows: Row[], total: number, complete?: boolean}>} load
 * @property {(row: Row) => string} rowKey
 * @property {unknown[]} [inputs] What else `load` depends on. A change goes back to the first page.
 * @property {{sort: string, descending: boolean}} [order] The order at first.
 * @property {boolean} [hasSearch]
 * @property {number} [limit] Rows on a page.
 * @property {number} [refreshMs] Loads the page again this often, while the tab is visible.
 * @property {string} [empty] What to say if there are no rows.
 * @property {Children} [children] More controls, beside the search.
 */

/**
 * @template Row
 * @param {Props<Row>} props
 */
export function Table({ label, columns, load, rowKey, inputs = [], hasSearch = true, limit = 10, refreshMs, children, ...props }) {
  const [typed, setTyped] = useState("");
  const search = useSettled(typed.trim());
  const [order, setOrder] = useState(props.order ?? { sort: "", descending: false });
  const question = JSON.stringify([search, order, inputs]);
  const [page, setPage] = useState({ question, offset: 0 });
  const offset = page.question === question ? page.offset : 0;
  const turnTo = (/** @type {number} */ offset) => setPage({ question, offset });
  const { value, problem, isLoading, reload } = useLoad(() => load({ search, ...order, offset, limit }), [question, offset]);

  useEffect(() => {
    if (!refreshMs || isLoading) return undefined;
    const timer = setInterval(() => document.hidden || reload(), refreshMs);
    return () => clearInterval(timer);
  }, [refreshMs, isLoading]);
  // Rows can go away under a later page.
  useEffect(() => {
    if (value && offset && offset >= value.total) turnTo(Math.max(0, Math.ceil(value.total / limit) - 1) * limit);
  }, [value]);

  /** @param {Column<Row>} column */
  function heading({ title, sort, isNumber = false, width }) {
    const isSorted = sort === order.sort;
    const choose = () => setOrder({ sort: sort ?? "", descending: isSorted ? !order.descending : isNumber });
    const direction = order.descending ? "descending" : "ascending";
    return html`<th scope="col" class=${isNumber ? "number" : ""} style=${{ width }} aria-sort=${isSorted ? direction : undefined}>
      ${sort ? html`<button class="link" onClick=${choose}>${title}</button>` : title}
    </th>`;
  }
  /** @param {Row} row */
  const cells = (row) => columns.map((column) => html`<td class=${column.isNumber ? "number" : ""}>${column.cell(row)}</td>`);
  /** @param {{currentTarget: HTMLInputElement}} event */
  const type = (event) => setTyped(event.currentTarget.value);
  const total = value?.total ?? 0;
  const range = `${count(offset + 1)}–${count(Math.min(offset + limit, total))}`;

  return html`<div class="table stack">
    ${(hasSearch || children) &&
    html`<div class="row">
      ${hasSearch && html`<input type="search" aria-label=${translated(`Search ${label}`, `${label} suchen`)} placeholder=${translated(`Search ${label}`, `${label} suchen`)} value=${typed} onInput=${type} />`}
      ${children}
    </div>`}
    <${ProblemNotice} problem=${problem} />
    <div class="scroll" tabindex="0" role="group" aria-label=${translated(`Table of ${label}`, `Tabelle: ${label}`)}>
      <table class=${columns.some((column) => column.width) ? "fixed" : ""} aria-label=${label} aria-busy=${!value && !problem}>
        <thead><tr>${columns.map(heading)}</tr></thead>
        <tbody>${value?.rows.map((row) => html`<tr key=${rowKey(row)}>${cells(row)}</tr>`)}</tbody>
      </table>
      ${!value && !problem && html`<div class="skeleton rows" role="status"><span class="for-readers">${translated(`Loading ${label}`, `${label} werden geladen`)}</span></div>`}
      ${value?.total === 0 && html`<p class="empty">${search ? translated(`No ${label} match “${search}”.`, `Keine Treffer für „${search}“.`) : (props.empty ?? translated(`There are no ${label}.`, `Es gibt keine ${label}.`))}</p>`}
    </div>
    <div class="row pager">
      ${value?.complete === false && html`<small>${translated(`Only the newest ${label} were searched.`, `Nur die neuesten ${label} wurden durchsucht.`)}</small>`}
      ${total > 0 && html`<small>${translated(`${range} of ${count(total)}`, `${range} von ${count(total)}`)}</small>`}
      <button aria-label=${translated("Previous page", "Vorige Seite")} disabled=${!offset} onClick=${() => turnTo(offset - limit)}><${Icon} name="back" /></button>
      <button aria-label=${translated("Next page", "Nächste Seite")} disabled=${offset + limit >= total} onClick=${() => turnTo(offset + limit)}><${Icon} name="next" /></button>
    </div>
  </div>`;
}
