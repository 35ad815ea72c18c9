// Shows a figure: its value, its denominator, its change, and the link to its visits.

import { count, counted, finePercent, format, percent } from "../common/format.js";
import { range, translated } from "../common/language.js";
import { html } from "../common/preact.js";
import { Tally } from "../common/ui.js";
import { encode, link } from "./address.js";
import { FIGURES, SCENES, TASKS, UNITS } from "./words.js";

/** @import { Figure, Question, Row } from "./insight.js" */
/** @typedef {{question: Question, row: Row, name: string}} Props `name` is that of the figure. */

/** A lower coverage is shown. Chance moves it by a few points. */
const COVERAGE_FULL = 0.9;
const TWO_PLACES = new Intl.NumberFormat(translated("en-US", "de"), { minimumFractionDigits: 2, maximumFractionDigits: 2 });

/**
 * How to show a figure's values, and those on a chart's axis.
 * @param {string} name
 * @param {string} [currency]
 */
export function formatsOf(name, currency = "") {
  if (!FIGURES[name].isPrice) {
    // The axis may have room above 100%, but no share is there.
    const formatAxis = format((value) => (value > 1.0001 ? "" : (Math.round(value * 1000) % 10 ? finePercent : percent)(value)));
    return { format: finePercent, formatAxis };
  }
  return { format: format((value) => `${TWO_PLACES.format(value)} ${currency}`.trim()), formatAxis: format(TWO_PLACES.format) };
}

/**
 * What a row's value of a dimension is called.
 * @param {Pick<Row, "key" | "names">} row
 * @param {string} dimension
 */
export function nameOf({ key, names }, dimension) {
  const value = key[dimension];
  return names[dimension] || (dimension === "task" && TASKS[value]) || (dimension === "scene" && SCENES[value]) || value || (dimension === "material" ? translated("Any display", "Beliebiges Display") : translated("Not known", "Unbekannt"));
}

/**
 * "Juice · Solvita"
 * @param {Row} row
 * @param {string[]} by
 */
export function titleOf(row, by) {
  return by
    .filter((dimension) => dimension !== "currency")
    .map((dimension) => nameOf(row, dimension))
    .join(" · ");
}

/**
 * How much a change stands out, as the server ranks it: chance moves a figure by about one over the root of its denominator.
 * @param {Row} row
 * @param {string} name
 */
export function weightOf(row, name) {
  const { value = 0, before = 0, change = 0, of = 0 } = row.figures[name]?.same_stores ?? {};
  return change && (Math.abs(change) / (FIGURES[name].isPrice ? Math.max(value, before) : 1)) * Math.sqrt(of);
}

/**
 * The figure's name. A share is ours unless the question is about others.
 * @param {string} name
 * @param {Question["filters"]} about
 */
export function figureTitle(name, about) {
  if (name !== "share" || (about.brand ?? about.product) !== undefined) return FIGURES[name].title;
  return about.own === "false" ? translated("Share of others", "Anteil der anderen") : translated("Our share", "Unser Anteil");
}

/**
 * How many of a figure's cases are known to be bad, known to be good, and open.
 * @param {string} name
 * @param {Figure} figure
 */
function tallyOf(name, { count: part = 0, of, open = 0 }) {
  const good = FIGURES[name].better < 0 ? of - part : part;
  return { bad: of - good - open, good, open };
}

/**
 * "612 of 800 checks", "1 missing, 27 found, 32 open", or "from 45 prices".
 * @param {Props} props
 * @param {Figure} figure
 */
function basisOf({ question, row, name }, figure) {
  const { count: part, of, open = 0, on_word = 0 } = figure;
  const about = { ...question.filters, ...row.key };
  const countsStores = FIGURES[name].unit === UNITS.check && about.product !== undefined && about.store === undefined;
  const [one, several] = countsStores && question.view !== "repeated" ? UNITS.store : FIGURES[name].unit;
  const all = `${count(of)} ${of === 1 ? one : several}`;
  if (part === undefined) {
    const notes = [open && translated(`${count(open)} without a score`, `${count(open)} ohne Score`), on_word && translated(`${count(on_word)} partly on the rep’s word`, `${count(on_word)} teils ohne Foto bestätigt`)];
    return [translated(`from ${all}`, `aus ${all}`), ...notes].filter(Boolean).join(", ");
  }
  if (!open && !on_word) return translated(`${count(part)} of ${all}`, `${count(part)} von ${all}`);
  const [{ bad, good }, words] = [tallyOf(name, figure), wordsOf(name)];
  const said = translated(`${count(on_word)} on the rep’s word`, `${count(on_word)} ohne Foto bestätigt`);
  return [bad && `${count(bad)} ${words[0]}`, `${count(good - on_word)} ${words[1]}`, on_word && said, open && `${count(open)} ${words[2]}`].filter(Boolean).join(", ");
}

/** @param {string} name */
function wordsOf(name) {
  return FIGURES[name].words ?? translated(["missing", "found", "open"], ["fehlend", "gefunden", "offen"]);
}

/**
 * The change of the address that shows the visits behind a figure.
 * @param {Props} props
 */
export function visitsOf({ question: { filters, ...question }, row, name }) {
  return { visits: encode({ ...question, ...filters, ...row.key, figure: name }) };
}

/**
 * A figure's denominator. It leads to the visits, unless the row is one visit already.
 * @param {Props} props
 */
export function Basis(props) {
  const figure = props.row.figures[props.name];
  if (!figure) return null;
  const text = basisOf(props, figure);
  if ("visit" in props.row.key) return html`<small class="basis">${text}</small>`;
  return html`<a class="basis" href=${link(visitsOf(props))} title=${translated("Show the visits", "Besuche anzeigen")}>${text}</a>`;
}

/**
 * A figure's value. One that was not measured gets words, so that nobody takes it for zero.
 * @param {Props} props
 */
export function Value({ row, name }) {
  const figure = row.figures[name];
  if (!figure || figure.open === figure.of) return html`<span class="absent">${FIGURES[name].absent}</span>`;
  const { value, target = 0, open = 0, of } = figure;
  const { format } = formatsOf(name, row.key.currency);
  // A share that misses its target is never rounded up to it.
  const shown = value < target ? Math.max(0, Math.min(value, target - 0.001)) : value;
  const other = name === "score" ? (row.figures.score_at_most?.value ?? value + open / of) : value + (FIGURES[name].better * open) / of;
  const text = Math.abs(other - value) < 0.0005 ? format(shown) : range(Math.min(value, other), Math.max(value, other), percent);
  return html`<b class="value">${text}</b>`;
}

/**
 * The change against the period before in the same stores, in points of a share or in percent of a price.
 * @param {Props} props
 */
export function Change({ question, row, name }) {
  const compared = row.figures[name]?.same_stores;
  if (!compared) return null;
  const { change, before } = compared;
  const { isPrice, better } = FIGURES[name];
  const size = (Math.abs(isPrice && before ? change / before : change) * 100).toFixed(1);
  if (!Number(size)) return html`<span class="badge change">${translated("no change", "unverändert")}</span>`;
  const about = { ...question.filters, ...row.key };
  // A row does not say whose brand it is, so its gain is neither good nor bad.
  const isOurs = !["share", "presence"].includes(name) || about.own === "true" || (about.own ?? about.brand ?? about.product) === undefined;
  const tone = !better || !isOurs ? "info" : change * better < 0 ? "bad" : "good";
  return html`<span class="badge change ${tone}" title=${translated(`Against the ${question.period} before, in the same stores`, `Gegenüber ${question.period === "week" ? "der Vorwoche" : "dem Vormonat"}, in denselben Märkten`)}>
    ${change > 0 ? "+" : "−"}${translated(`${size}${isPrice ? "%" : " pts"}`, `${size.replace(".", ",")} ${isPrice ? "%" : "Pp."}`)}
  </span>`;
}

/**
 * What the review of a random sample says about a figure. Only with `tellsAll` does it say that there are no answers, or too few.
 * @param {{figure?: Figure, name?: string, label?: string, tellsAll?: boolean}} props
 */
export function Reviewed({ figure, name = "", tellsAll, label = figure?.open ? (name.startsWith("out_of_stock") ? translated("Corrected: at most", "Korrigiert: höchstens") : translated("Corrected: at least", "Korrigiert: mindestens")) : translated("Corrected", "Korrigiert") }) {
  if (!figure?.review) return null;
  const { status, answers, unclear, value, low, high, coverage = 1 } = figure.review;
  if (value === undefined && !tellsAll) return null;
  if (status === "unchecked") return html`<small class="reviewed">${translated("Not reviewed", "Ohne Stichprobe")}</small>`;
  const notes = [translated(counted(answers, "answer"), counted(answers, "Antwort", "Antworten")), unclear && translated(`${count(unclear)} “cannot tell”`, `${count(unclear)} „nicht erkennbar“`), coverage < COVERAGE_FULL && translated(`covers about ${percent(coverage)} of the period`, `deckt etwa ${percent(coverage)} des Zeitraums ab`)];
  return html`<small class="reviewed">
    <span>${value === undefined ? translated("Too few answers", "Zu wenige Antworten") : html`${label} <b>${finePercent(value)}</b> <span title=${translated("90% interval", "90-%-Intervall")}>${translated(`(${finePercent(low)} to ${finePercent(high)})`, `(${finePercent(low)} bis ${finePercent(high)})`)}</span>`}</span>
    <span>${notes.filter(Boolean).join(", ")}</span>
  </small>`;
}

/**
 * A figure in large type.
 * @param {Props} props
 */
export function Headline(props) {
  const figure = props.row.figures[props.name];
  const unchecked = props.name === "checked" && figure ? figure.of - (figure.count ?? 0) : 0;
  // With open cases, what is known comes first.
  const tally = figure?.open && figure.count !== undefined ? tallyOf(props.name, figure) : undefined;
  const [bad, good] = wordsOf(props.name);
  const known = tally && (FIGURES[props.name].better < 0 ? `${count(tally.bad)} ${bad}` : `${count(tally.good)} ${good}`);
  return html`<p class="headline">${known && figure?.open !== figure?.of ? html`<b class="value">${known}</b><span class="span"><${Value} ...${props} /></span>` : html`<${Value} ...${props} />`} <${Change} ...${props} /></p>
    ${tally && html`<${Tally} ...${tally} />`}
    <p class="footing">
      <${Basis} ...${props} />
      ${figure?.target !== undefined && html`<small>${translated(`target ${finePercent(figure.target)}`, `Ziel ${finePercent(figure.target)}`)}</small>`}
      ${unchecked > 0 && html`<small>${translated(`${count(unchecked)} not checked`, `${count(unchecked)} nicht geprüft`)}</small>`}
    </p>
    <${Reviewed} figure=${figure} name=${props.name} />`;
}

/**
 * A share as a bar, with a mark at its target. The numbers beside it say the same.
 * @param {{figure?: Figure}} props
 */
export function Bar({ figure }) {
  return (
    figure &&
    html`<span class="gauge" aria-hidden="true">
      <span style=${{ width: `${Math.min(figure.value, 1) * 100}%` }}></span>
      ${figure.target !== undefined && html`<i style=${{ left: `${Math.min(figure.target, 1) * 100}%` }}></i>`}
    </span>`
  );
}

/** @param {{answers: {invented: boolean}[]}} props */
export function InventedNotice({ answers }) {
  return (
    answers.some((answer) => answer.invented) &&
    html`<p class="notice warn invented">${translated("These figures include invented visits, made for a demonstration.", "Diese Kennzahlen enthalten Besuche, die für eine Vorführung erfunden wurden.")}</p>`
  );
}
