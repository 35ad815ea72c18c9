// One view: its totals, its charts and its tables.

import { translated } from "../common/language.js";
import { html } from "../common/preact.js";
import { Loading, ProblemNotice, useLoad } from "../common/ui.js";
import { go } from "./address.js";
import { NoMustStock } from "./catalogue.js";
import { Headline, InventedNotice, figureTitle } from "./figures.js";
import { Segments } from "./filters.js";
import { ask } from "./insight.js";
import { firstDay, lastDay, periodName } from "./periods.js";
import { Download, Groups } from "./tables.js";
import { GroupTrends, Trend, overTime } from "./trend.js";
import { DIMENSIONS, FIGURES, VIEWS, filtersOf } from "./words.js";

/** @import { Values } from "./address.js" */
/** @import { Question } from "./insight.js" */
/** @import { List } from "./words.js" */

/** @param {string} view */
function dimensionsOf(view) {
  return filtersOf(view).filter((name) => name in DIMENSIONS);
}

/**
 * The one or two dimensions of the table: those of the address, or else the view's first that no filter has fixed.
 * @param {Question} question
 * @param {string} [asked]
 */
function groupingOf({ view, filters }, asked = "") {
  const valid = [...new Set(asked.split(","))].filter((name) => dimensionsOf(view).includes(name));
  const usual = VIEWS[view].by.map((by) => by.split(",").filter((name) => filters[name] === undefined));
  const isStore = filters.store !== undefined;
  return [valid.slice(0, 2), ...(isStore ? usual.slice(0, 1) : usual), ["store"]].find((by) => by.length) ?? [];
}

/**
 * @param {Question} asked
 * @param {string[]} by
 */
async function load(asked, by) {
  const totals = await ask(overTime({ ...asked, filters: { ...asked.filters, currency: undefined } }));
  // Prices are shown in one currency at a time: at first in the one with most prices.
  const common = totals.rows.toSorted((one, other) => (other.figures.median?.of ?? 0) - (one.figures.median?.of ?? 0));
  const currencies = [...new Set(common.flatMap((row) => row.key.currency ?? []))];
  const currency = currencies.find((one) => one === asked.filters.currency) ?? currencies.at(0);
  const question = { ...asked, filters: { ...asked.filters, currency } };
  const more = { by: by.join(), sort: VIEWS[asked.view].sort };
  const rows = totals.rows.filter((row) => row.key.currency === currency);
  const groups = await ask(question, more);
  const isOfBrands = asked.view === "share" && ["brand", "product"].includes(by.at(-1) ?? "");
  const ours = isOfBrands ? (await ask({ ...question, filters: { ...question.filters, own: "true" } }, { ...more, compare: "false" })).rows : [];
  return { question, more, currencies, totals: { ...totals, rows }, groups, ours };
}

/** @param {{question: Question, address: Values, canChange: boolean}} props */
export function View({ question: asked, address, canChange }) {
  const by = groupingOf(asked, address.by);
  const { value, problem, isLoading } = useLoad(() => load(asked, by), [JSON.stringify([asked, by])]);
  if (!value) return problem ? html`<${ProblemNotice} problem=${problem} />` : html`<${Loading} height="6.5rem" /><${Loading} height="20rem" />`;

  // While the next answer loads, all that is shown still belongs to the last question.
  const { question, more, currencies, totals, groups, ours } = value;
  const { list } = VIEWS[question.view];
  const row = totals.rows.find(({ period }) => period === question.to);
  const name = totals.figures.find((one) => one === address.figure) ?? totals.figures[0];
  const grouped = groups.figures.includes(name) ? name : groups.figures[0];
  const nothing = translated(
    `No visit with these filters measured this in ${periodName(question.period, question.to)}.`,
    `Im Zeitraum ${periodName(question.period, question.to)} wurde das bei keinem Besuch mit diesen Filtern gemessen.`,
  );
  /** @param {{currentTarget: HTMLSelectElement}} event */
  const chart = (event) => go({ figure: event.currentTarget.value });

  return html`<div class="results" aria-busy=${isLoading}>
    <${ProblemNotice} problem=${problem} />
    <${InventedNotice} answers=${[totals]} />
    ${currencies.length > 1 &&
    html`<div><${Segments} label=${translated("Currency", "Währung")} name="currency" chosen=${question.filters.currency} choices=${currencies.map((one) => [one, one || translated("Not known", "Unbekannt")])} /></div>`}
    ${row
      ? html`<div class="tiles of-${totals.figures.length}">
          ${totals.figures.map(
            (name) =>
              html`<section class="card tile" data-figure=${name}>
                <h2>${figureTitle(name, question.filters)}</h2>
                <${Headline} question=${question} row=${row} name=${name} />
              </section>`,
          )}
        </div>`
      : html`<div class="card empty stack"><p>${nothing}</p>${question.view === "availability" && html`<${NoMustStock} canChange=${canChange} />`}</div>`}
    ${totals.rows.some((one) => one !== row) &&
    html`<div class="charts">
      <section class="card">
        <header>
          <h2>${question.period === "week" ? translated("Week by week", "Woche für Woche") : translated("Month by month", "Monat für Monat")}</h2>
          <select aria-label=${translated("Figure in the charts", "Kennzahl in den Diagrammen")} value=${name} onChange=${chart}>
            ${totals.figures.map((one) => html`<option value=${one}>${figureTitle(one, question.filters)}</option>`)}
          </select>
        </header>
        ${totals.rows.some((one) => one.figures[name])
          ? html`<${Trend} question=${question} rows=${totals.rows} name=${name} />`
          : html`<p class="empty">${FIGURES[name].absent}</p>`}
      </section>
      ${row && html`<${GroupTrends} key=${JSON.stringify([question, more, grouped])} question=${question} groups=${groups} name=${grouped} />`}
    </div>`}
    ${row && totals.rows.length === 1 && html`<p class="quiet">${translated(
      `Charts appear once there are visits in two ${question.period}s.`,
      `Diagramme erscheinen, sobald es Besuche aus zwei ${question.period === "week" ? "Wochen" : "Monaten"} gibt.`,
    )}</p>`}
    ${row &&
    html`<section class="card stack breakdown">
        <div class="row spread">
          <h2>${translated("In detail", "Im Detail")}</h2>
          <div class="row"><${Grouping} view=${question.view} by=${by} /><${Download} question=${question} more=${more} /></div>
        </div>
        <${Groups} question=${question} answer=${groups} ours=${ours} label=${translated("rows", "Zeilen")} empty=${nothing} />
      </section>
      ${list && html`<${FurtherList} key=${JSON.stringify(question)} question=${question} list=${list} />`}`}
  </div>`;
}

/** @param {{view: string, by: string[]}} props */
function Grouping({ view, by: [first, second = ""] }) {
  const options = (/** @type {string[]} */ names) => names.map((name) => html`<option value=${name}>${DIMENSIONS[name]}</option>`);
  /** @type {(...by: string[]) => void} */
  const choose = (...by) => go({ by: [...new Set(by)].filter(Boolean).join() });
  /** @param {{currentTarget: HTMLSelectElement}} event */
  const chooseFirst = (event) => choose(event.currentTarget.value);
  /** @param {{currentTarget: HTMLSelectElement}} event */
  const chooseSecond = (event) => choose(first, event.currentTarget.value);
  return html`<label class="row quiet">${translated("By", "Nach")}<select aria-label=${translated("By", "Nach")} value=${first} onChange=${chooseFirst}>${options(dimensionsOf(view))}</select></label>
    <label class="row quiet">
      ${translated("and", "und")}<select aria-label=${translated("and by", "und nach")} value=${second} onChange=${chooseSecond}>
        <option value="">${translated("Nothing else", "Nichts weiter")}</option>
        ${options(dimensionsOf(view).filter((name) => name !== first))}
      </select>
    </label>`;
}

/** @param {{question: Question, list: List}} props */
function FurtherList({ question: asked, list: { title, about, view, by, empty, weeks } }) {
  /** @type {Question} */
  const question = { ...asked, view };
  if (weeks) {
    question.to = firstDay("week", lastDay(asked.period, asked.to));
    question.from = firstDay("week", question.to, 1 - weeks);
    question.period = "week";
  }
  const { value: answer, problem } = useLoad(() => ask(question, { by }), []);
  return html`<section class="card stack further">
    <div class="row spread">
      <div><h2>${title}</h2><small>${about}</small></div>
      <${Download} question=${question} more=${{ by }} />
    </div>
    <${ProblemNotice} problem=${problem} />
    ${answer
      ? html`<${Groups} question=${question} answer=${answer} label=${by === "task" ? translated("tasks", "Aufgaben") : translated("stores", "Märkte")} empty=${empty} />`
      : !problem && html`<${Loading} height="12rem" />`}
  </section>`;
}
