// What an import will do: changes, warnings, rows with errors, and how each table was read.

import { count, counted } from "../common/format.js";
import { html } from "../common/preact.js";
import { Table } from "../common/table.js";
import { LISTS, sentence } from "./words.js";

/** @import { Ask, Column } from "../common/table.js" */

/** @typedef {{count: number, examples: string[]}} Items */
/** @typedef {Items & {problem: string}} Warning */
/** @typedef {{file: string, line: number, field: string, problem: string, fix: string}} BadRow */
/** @typedef {{family: string, skus: string[]}} Family */
/** @typedef {{table: string, kind: string | null, rows: number, columns: {column: string, field: string | null}[], remarks: string[]}} ReadTable */

/**
 * @typedef {object} Pictures
 * @property {number} read
 * @property {number} new
 * @property {{picture: string, problem: string}[]} problems
 * @property {string[]} unmatched
 * @property {string[]} without
 * @property {string[][]} alike
 */

/**
 * @typedef {object} Outcome
 * @property {number} after
 * @property {boolean} has_changes
 * @property {ReadTable[]} tables
 * @property {{list: string, before: number, added: Items, removed: Items, changed: Items, changed_fields?: Record<string, number>, drops_most: boolean}[]} changes
 * @property {Warning[]} warnings
 * @property {number} bad_row_count
 * @property {BadRow[]} bad_rows
 * @property {Pictures | null} pictures
 * @property {Family[]} [families] Servers of earlier versions leave it out.
 */

/** How many examples a warning has. Of those with more than `LONG` letters, such as URLs, it has one. */
const EXAMPLES_MAX = 5;
const LONG = 80;
/** How many products of a family are shown. */
const SKUS_MAX = 30;

/** @param {Items} items */
function examplesOf({ count: all, examples }) {
  const rest = all - examples.length;
  return examples.length > 0 && html`<small><bdi>${examples.join("; ")}${rest > 0 && `; and ${count(rest)} more`}</bdi></small>`;
}

/** @param {Record<string, number>} [fields] How many items differ in each. Servers of earlier versions leave it out. */
function fieldsOf(fields = {}) {
  const named = Object.entries(fields).map(([field, items]) => `${field} (${count(items)})`);
  return named.length > 0 && html`<div><small>Changed fields: ${named.join(", ")}</small></div>`;
}

/**
 * @param {Outcome} outcome
 * @returns {Warning[]}
 */
function warningsOf({ warnings, tables, pictures }) {
  /** @type {[string, string[] | undefined][]} */
  const more = [
    ["tables that were not understood, and are skipped", tables.filter((one) => !one.kind).map((one) => one.table)],
    ["pictures that cannot be used", pictures?.problems.map(({ picture, problem }) => `${picture} ${problem}`)],
    ["pictures whose names fit no product", pictures?.unmatched],
    ["products without a picture", pictures?.without],
    ["products whose pictures look too alike", pictures?.alike.map((pair) => pair.join(" and "))],
  ];
  const found = more.map(([problem, all = []]) => ({ problem, count: all.length, examples: all.slice(0, all[0]?.length > LONG ? 1 : EXAMPLES_MAX) }));
  return [...warnings, ...found.filter((one) => one.count)];
}

/** @param {{outcome: Outcome}} props */
export function Preview({ outcome }) {
  const { changes, pictures, tables, families = [], bad_row_count: badRows } = outcome;
  const warnings = warningsOf(outcome);
  /** @type {(items: Items, verb: string, tone: string, more?: unknown) => unknown} */
  const part = (items, verb, tone, more) =>
    items.count > 0 && html`<dd><span class="badge ${tone}">${count(items.count)} ${verb}</span>${examplesOf(items)}${more}</dd>`;
  return html`<div class="preview">
    <section class="stack">
      <h3>What will change</h3>
      ${!outcome.has_changes && html`<p class="notice" role="status">These files change nothing in the catalogue.</p>`}
      ${outcome.has_changes && !changes.length && html`<p>No list changes; only pictures, the language or the order of rows do.</p>`}
      <dl class="changes">
        ${changes.map(
          ({ list, before, added, changed, removed, changed_fields: fields }) =>
            html`<div data-list=${list}>
              <dt>${LISTS[list]}<small>${count(before)} → ${count(before + added.count - removed.count)}</small></dt>
              ${part(added, "added", "good")}${part(changed, "changed", "info", fieldsOf(fields))}${part(removed, "removed", "bad")}
            </div>`,
        )}
        ${pictures &&
        pictures.read > 0 &&
        html`<div data-list="pictures">
          <dt>Pictures<small>${count(pictures.read)} read</small></dt>
          <dd><span class="badge ${pictures.new ? "good" : ""}">${count(pictures.new)} new</span></dd>
        </div>`}
      </dl>
    </section>
    ${badRows > 0 && html`<${BadRows} outcome=${outcome} />`}
    ${warnings.length > 0 &&
    html`<section class="stack">
      <h3>${counted(warnings.length, "warning")}</h3>
      <ul class="stack warnings">
        ${warnings.map((one) => html`<li class="notice warn">${sentence(one.problem)}${one.count > 1 && ` (${count(one.count)})`}${examplesOf(one)}</li>`)}
      </ul>
    </section>`}
    ${families.length > 0 && html`<${Families} families=${families} />`}
    ${tables.length > 0 &&
    html`<section>
      <h3>How the files were read</h3>
      ${tables.map((table) => html`<${Reading} ...${table} />`)}
    </section>`}
  </div>`;
}

/** @param {{outcome: Outcome}} props */
function BadRows({ outcome: { bad_rows: rows, bad_row_count: total } }) {
  /** @type {Column<BadRow>[]} */
  const columns = [
    { title: "File", cell: (row) => html`<bdi>${row.file}</bdi>` },
    { title: "Line", isNumber: true, cell: (row) => row.line || "" },
    { title: "Column", cell: (row) => html`<bdi>${row.field}</bdi>` },
    { title: "What is wrong", cell: (row) => html`<div class="name"><bdi>${sentence(row.problem)}</bdi><small>${sentence(row.fix)}</small></div>` },
  ];
  const load = async (/** @type {Ask} */ { offset, limit }) => ({ rows: rows.slice(offset, offset + limit), total: rows.length });
  return html`<section class="stack">
    <h3>${counted(total, "row")} with errors</h3>
    <p class="quiet">Correct the file and choose it again, or leave out what is wrong.${total > rows.length && ` The table has the first ${counted(rows.length, "row")}.`}</p>
    <${Table} label="errors" columns=${columns} load=${load} rowKey=${(/** @type {BadRow} */ row) => rows.indexOf(row)} hasSearch=${false} limit=${5} />
  </section>`;
}

/** @param {{families: Family[]}} props */
function Families({ families }) {
  /** @type {Column<Family>[]} */
  const columns = [
    { title: "Family", cell: (row) => html`<bdi>${row.family}</bdi>` },
    { title: "SKUs", cell: ({ skus }) => examplesOf({ count: skus.length, examples: skus.slice(0, SKUS_MAX) }) },
  ];
  const load = async (/** @type {Ask} */ { offset, limit }) => ({ rows: families.slice(offset, offset + limit), total: families.length });
  return html`<section class="stack">
    <h3>Proposed families</h3>
    <p class="quiet">Each is one design in several sizes or forms. To correct them, add a column “family”.</p>
    <${Table} label="families" columns=${columns} load=${load} rowKey=${(/** @type {Family} */ row) => row.family} hasSearch=${false} limit=${5} />
  </section>`;
}

/** @param {ReadTable} table */
function Reading({ table, kind, rows, columns, remarks }) {
  return html`<details class="reading">
    <summary>
      <bdi>${table}</bdi>${" "}
      <small>${kind ? `${LISTS[kind]}, ${counted(rows, "row")}` : "skipped"}${remarks.length > 0 && `, ${counted(remarks.length, "remark")}`}</small>
    </summary>
    <div class="stack">
      <ul class="row">
        ${columns.map(({ column, field }) => html`<li class="badge ${field ? "info" : ""}"><bdi>${column}</bdi> → ${field ?? "ignored"}</li>`)}
      </ul>
      ${remarks.map((remark) => html`<p class="quiet">${sentence(remark)}</p>`)}
    </div>
  </details>`;
}
