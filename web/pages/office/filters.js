// The controls above a view: the period and the filters.

import { count } from "../common/format.js";
import { translated } from "../common/language.js";
import { html, useEffect, useState } from "../common/preact.js";
import { Dialog, Icon, Loading, ProblemNotice, useLoad } from "../common/ui.js";
import { go, link } from "./address.js";
import { nameOf } from "./figures.js";
import { allRows } from "./insight.js";
import { TREND, firstDay, lastDay, periodName } from "./periods.js";
import { Name, pageOf } from "./tables.js";
import { DIMENSIONS, filtersOf } from "./words.js";

/** @import { Question } from "./insight.js" */

/** Most values that a filter offers at once. Its search finds the others. */
const CHOICES_MAX = 50;

/**
 * One of a few values of a parameter of the address.
 * @param {{label: string, name: string, chosen?: string, choices: [string | undefined, string][]}} props
 */
export function Segments({ label, name, chosen, choices }) {
  return html`<div class="segments" role="group" aria-label=${label}>
    ${choices.map(([value, text]) => html`<a href=${link({ [name]: value, cursor: undefined })} aria-current=${value === chosen ? "true" : undefined}>${text}</a>`)}
  </div>`;
}

/**
 * A parameter of the address that the reader types. The field keeps her text while the page refreshes.
 * @param {{label: string, name: string, value?: string, type?: string}} props
 */
export function TextFilter({ label, name, value = "", type = "search" }) {
  const [typed, setTyped] = useState(value);
  useEffect(() => setTyped(value), [value]);
  /** @param {{currentTarget: HTMLInputElement}} event */
  const choose = (event) => go({ [name]: event.currentTarget.value.trim() || undefined, cursor: undefined });
  return html`<label class="typed"><small>${label}</small>
    <input type=${type} value=${typed} onChange=${choose}
      onInput=${(/** @type {{currentTarget: HTMLInputElement}} */ event) => setTyped(event.currentTarget.value)} />
  </label>`;
}

/** @param {{question: Question, newest: string}} props */
export function PeriodPicker({ question: { period, to }, newest }) {
  const isNewest = to >= newest;
  /** @param {number} steps */
  function step(steps) {
    const first = firstDay(period, to, steps);
    // The last day lies in the newest week of a month, so a change from months to weeks shows that one.
    go({ at: first >= newest ? undefined : lastDay(period, first), cursor: undefined });
  }
  return html`<div class="row periods">
    <${Segments} label=${translated("Period", "Zeitraum")} name="period" chosen=${period} choices=${[["week", translated("Week", "Woche")], ["month", translated("Month", "Monat")]]} />
    <div class="stepper">
      <button aria-label=${translated(`Previous ${period}`, period === "week" ? "Vorige Woche" : "Voriger Monat")} onClick=${() => step(-1)}><${Icon} name="back" /></button>
      <b aria-live="polite">${periodName(period, to)}</b>
      <button aria-label=${translated(`Next ${period}`, period === "week" ? "Nächste Woche" : "Nächster Monat")} aria-disabled=${isNewest} onClick=${() => isNewest || step(1)}><${Icon} name="next" /></button>
    </div>
  </div>`;
}

/** @param {{question: Question}} props */
export function Filters({ question }) {
  const names = filtersOf(question.view);
  const dimensions = names.filter((name) => name in DIMENSIONS);
  const owners = [[undefined, translated("All", "Alle")], ["true", translated("Ours", "Eigene")], ["false", translated("Others", "Fremde")]];
  return html`<div class="row filters" role="group" aria-label=${translated("Filters", "Filter")}>
    ${dimensions.map((dimension) => html`<${Filter} key=${dimension} question=${question} dimension=${dimension} />`)}
    ${names.includes("own") && html`<${Segments} label=${translated("Whose products", "Wessen Produkte")} name="own" chosen=${question.filters.own} choices=${owners} />`}
  </div>`;
}

/**
 * The values that a dimension has in the periods of the charts.
 * @param {Question} question
 * @param {string} dimension
 */
async function valuesOf(question, dimension) {
  const range = { period: "all", from: firstDay(question.period, question.to, 1 - TREND), to: lastDay(question.period, question.to) };
  const rows = await allRows(question, { ...range, by: dimension, compare: "false" });
  // Prices have a row for each currency.
  return [...new Map(rows.map((row) => [row.key[dimension], row])).values()];
}

/** @param {{question: Question, dimension: string}} props */
function Filter({ question, dimension }) {
  const [isOpen, setOpen] = useState(false);
  const value = question.filters[dimension];
  const title = DIMENSIONS[dimension];
  const hasName = value !== undefined && ["store", "product"].includes(dimension);
  const { value: [found] = [] } = useLoad(
    async () => (hasName ? valuesOf({ ...question, filters: { [dimension]: value } }, dimension) : []),
    [value],
  );
  const names = found?.key[dimension] === value ? found?.names : {};
  const name = value !== undefined && nameOf({ key: { [dimension]: value }, names }, dimension);
  return html`<span class="chip ${name ? "set" : ""}">
      <button aria-haspopup="dialog" onClick=${() => setOpen(true)}>
        ${name ? html`<span>${title}: <bdi>${name}</bdi></span>` : html`${title}<${Icon} name="next" />`}
      </button>
      ${name && html`<button aria-label=${translated(`Remove the filter ${title}`, `Filter ${title} entfernen`)} onClick=${() => go({ [dimension]: undefined })}><${Icon} name="close" /></button>`}
    </span>
    ${isOpen && html`<${Choices} question=${question} dimension=${dimension} onClose=${() => setOpen(false)} />`}`;
}

/** @param {{question: Question, dimension: string, onClose: () => void}} props */
function Choices({ question, dimension, onClose }) {
  const [search, setSearch] = useState("");
  const title = DIMENSIONS[dimension];
  const { value, problem } = useLoad(async () => {
    const rows = await valuesOf({ ...question, filters: { ...question.filters, [dimension]: undefined } }, dimension);
    return pageOf(rows, { search, sort: dimension, descending: false, offset: 0, limit: CHOICES_MAX });
  }, [search]);
  /** @param {string} chosen */
  function choose(chosen) {
    onClose();
    go({ [dimension]: chosen });
  }
  /** @param {{currentTarget: HTMLInputElement}} event */
  const type = (event) => setSearch(event.currentTarget.value);
  return html`<${Dialog} title=${translated(`Choose a ${title.toLowerCase()}`, `${title} wählen`)} onClose=${onClose}>
    <input type="search" autofocus aria-label=${translated("Search", "Suchen")} placeholder=${translated("Search", "Suchen")} value=${search} onInput=${type} />
    <${ProblemNotice} problem=${problem} />
    ${!value && !problem && html`<${Loading} height="16rem" />`}
    ${value?.total === 0 && html`<p class="empty">${translated(`No ${title.toLowerCase()} matches.`, "Keine Treffer.")}</p>`}
    <ul class="options">
      ${value?.rows.map(
        (row) => html`<li><button onClick=${() => choose(row.key[dimension])}><${Name} row=${row} dimension=${dimension} /></button></li>`,
      )}
    </ul>
    ${value && value.total > CHOICES_MAX && html`<small>${translated(`${count(value.total - CHOICES_MAX)} more. Search to find them.`, `Noch ${count(value.total - CHOICES_MAX)}. Bitte die Suche verwenden.`)}</small>`}
  <//>`;
}
