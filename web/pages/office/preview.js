// What an import will do: changes, warnings, rows with errors, and how each table was read.

import { count, counted } from "../common/format.js";
import { translated } from "../common/language.js";
import { html } from "../common/preact.js";
import { Table } from "../common/table.js";
import { LISTS, sentence } from "./words.js";

/** @import { Ask, Column } from "../common/table.js" */

/** @typedef {Api.Schemas["ImportItems"]} Items */
/** @typedef {Api.Schemas["ImportWarning"]} Warning */
/** @typedef {Api.Schemas["BadRow"]} BadRow */
/** @typedef {Api.Schemas["ImportFamily"]} Family */
/** @typedef {Api.Schemas["ImportTable"]} ReadTable */

/** @typedef {Api.Schemas["ImportPictures"]} Pictures */

/** @typedef {Api.Lacking<Api.Schemas["Import"], "families">} Outcome Servers of earlier versions leave out `families`. */

/** How many examples a warning has. Of those with more than `LONG` letters, such as URLs, it has one. */
const EXAMPLES_MAX = 5;
const LONG = 80;
/** How many products of a family are shown. */
const SKUS_MAX = 30;

/** @param {Items} items */
function examplesOf({ count: all, examples }) {
  const rest = all - examples.length;
  return examples.length > 0 && html`<small><bdi>${examples.join("; ")}${rest > 0 && translated(`; and ${count(rest)} more`, `; und ${count(rest)} mehr`)}</bdi></small>`;
}

/** @param {Record<string, number>} [fields] How many items differ in each. Servers of earlier versions leave it out. */
function fieldsOf(fields = {}) {
  const named = Object.entries(fields).map(([field, items]) => `${field} (${count(items)})`);
  return named.length > 0 && html`<div><small>${translated(`Changed fields: ${named.join(", ")}`, `Geänderte Felder: ${named.join(", ")}`)}</small></div>`;
}

/**
 * @param {Outcome} outcome
 * @returns {Warning[]}
 */
function warningsOf({ warnings, tables, pictures }) {
  /** @type {[string, string[] | undefined][]} */
  const more = [
    [translated("tables that were not understood, and are skipped", "Tabellen, die nicht verstanden wurden und übersprungen werden"), tables.filter((one) => !one.kind).map((one) => one.table)],
    [translated("pictures that cannot be used", "Bilder, die sich nicht verwenden lassen"), pictures?.problems.map(({ picture, problem }) => `${picture} ${problem}`)],
    [translated("pictures whose names fit no product", "Bilder, deren Namen zu keinem Produkt passen"), pictures?.unmatched],
    [translated("products without a picture", "Produkte ohne Bild"), pictures?.without],
    [translated("products whose pictures look too alike", "Produkte mit zu ähnlichen Bildern"), pictures?.alike.map((pair) => pair.join(translated(" and ", " und ")))],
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
      <h3>${translated("What will change", "Was sich ändert")}</h3>
      ${!outcome.has_changes && html`<p class="notice" role="status">${translated("These files change nothing in the catalogue.", "Diese Dateien ändern nichts am Katalog.")}</p>`}
      ${outcome.has_changes && !changes.length && html`<p>${translated("No list changes; only pictures, the language or the order of rows do.", "Keine Liste ändert sich, nur Bilder, die Sprache oder die Reihenfolge der Zeilen.")}</p>`}
      <dl class="changes">
        ${changes.map(
          ({ list, before, added, changed, removed, changed_fields: fields }) =>
            html`<div data-list=${list}>
              <dt>${LISTS[list]}<small>${count(before)} → ${count(before + added.count - removed.count)}</small></dt>
              ${part(added, translated("added", "hinzugefügt"), "good")}${part(changed, translated("changed", "geändert"), "info", fieldsOf(fields))}${part(removed, translated("removed", "entfernt"), "bad")}
            </div>`,
        )}
        ${pictures &&
        pictures.read > 0 &&
        html`<div data-list="pictures">
          <dt>${translated("Pictures", "Bilder")}<small>${translated(`${count(pictures.read)} read`, `${count(pictures.read)} gelesen`)}</small></dt>
          <dd><span class="badge ${pictures.new ? "good" : ""}">${translated(`${count(pictures.new)} new`, `${count(pictures.new)} neu`)}</span></dd>
        </div>`}
      </dl>
    </section>
    ${badRows > 0 && html`<${BadRows} outcome=${outcome} />`}
    ${warnings.length > 0 &&
    html`<section class="stack">
      <h3>${translated(counted(warnings.length, "warning"), counted(warnings.length, "Warnung", "Warnungen"))}</h3>
      <ul class="stack warnings">
        ${warnings.map((one) => html`<li class="notice warn">${sentence(one.problem)}${one.count > 1 && ` (${count(one.count)})`}${examplesOf(one)}</li>`)}
      </ul>
    </section>`}
    ${families.length > 0 && html`<${Families} families=${families} />`}
    ${tables.length > 0 &&
    html`<section>
      <h3>${translated("How the files were read", "Wie die Dateien gelesen wurden")}</h3>
      ${tables.map((table) => html`<${Reading} ...${table} />`)}
    </section>`}
  </div>`;
}

/** @param {{outcome: Outcome}} props */
function BadRows({ outcome: { bad_rows: rows, bad_row_count: total } }) {
  /** @type {Column<BadRow>[]} */
  const columns = [
    { title: translated("File", "Datei"), cell: (row) => html`<bdi>${row.file}</bdi>` },
    { title: translated("Line", "Zeile"), isNumber: true, cell: (row) => row.line || "" },
    { title: translated("Column", "Spalte"), cell: (row) => html`<bdi>${row.field}</bdi>` },
    { title: translated("What is wrong", "Was nicht stimmt"), cell: (row) => html`<div class="name"><bdi>${sentence(row.problem)}</bdi><small>${sentence(row.fix)}</small></div>` },
  ];
  const load = async (/** @type {Ask} */ { offset, limit }) => ({ rows: rows.slice(offset, offset + limit), total: rows.length });
  return html`<section class="stack">
    <h3>${translated(`${counted(total, "row")} with errors`, `${counted(total, "Zeile", "Zeilen")} mit Fehlern`)}</h3>
    <p class="quiet">${translated("Correct the file and choose it again, or leave out what is wrong.", "Bitte die Datei korrigieren und neu wählen oder das Fehlerhafte weglassen.")}${total > rows.length && translated(` The table has the first ${counted(rows.length, "row")}.`, ` Die Tabelle zeigt die ersten ${count(rows.length)} Zeilen.`)}</p>
    <${Table} label=${translated("errors", "Fehler")} columns=${columns} load=${load} rowKey=${(/** @type {BadRow} */ row) => rows.indexOf(row)} hasSearch=${false} limit=${5} />
  </section>`;
}

/** @param {{families: Family[]}} props */
function Families({ families }) {
  /** @type {Column<Family>[]} */
  const columns = [
    { title: translated("Family", "Familie"), cell: (row) => html`<bdi>${row.family}</bdi>` },
    { title: translated("SKUs", "Artikelnummern"), cell: ({ skus }) => examplesOf({ count: skus.length, examples: skus.slice(0, SKUS_MAX) }) },
  ];
  const load = async (/** @type {Ask} */ { offset, limit }) => ({ rows: families.slice(offset, offset + limit), total: families.length });
  return html`<section class="stack">
    <h3>${translated("Proposed families", "Vorgeschlagene Produktfamilien")}</h3>
    <p class="quiet">${translated(
      "Each is one design in several sizes or forms. To correct them, add a column “family”.",
      "Jede ist ein Design in mehreren Größen oder Formen. Zum Korrigieren eine Spalte „family“ ergänzen.",
    )}</p>
    <${Table} label=${translated("families", "Produktfamilien")} columns=${columns} load=${load} rowKey=${(/** @type {Family} */ row) => row.family} hasSearch=${false} limit=${5} />
  </section>`;
}

/** @param {ReadTable} table */
function Reading({ table, kind, rows, columns, remarks }) {
  return html`<details class="reading">
    <summary>
      <bdi>${table}</bdi>${" "}
      <small>${kind ? `${LISTS[kind]}, ${translated(counted(rows, "row"), counted(rows, "Zeile", "Zeilen"))}` : translated("skipped", "übersprungen")}${remarks.length > 0 && `, ${translated(counted(remarks.length, "remark"), counted(remarks.length, "Hinweis", "Hinweise"))}`}</small>
    </summary>
    <div class="stack">
      <ul class="row">
        ${columns.map(({ column, field }) => html`<li class="badge ${field ? "info" : ""}"><bdi>${column}</bdi> → ${field ?? translated("ignored", "ignoriert")}</li>`)}
      </ul>
      ${remarks.map((remark) => html`<p class="quiet">${sentence(remark)}</p>`)}
    </div>
  </details>`;
}
