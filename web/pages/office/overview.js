// The first page: the main figures of one week, what is missing, the newest shelves, and what changed most.

import { count } from "../common/format.js";
import { translated } from "../common/language.js";
import { html, useEffect } from "../common/preact.js";
import { Icon, Loading, ProblemNotice, useLoad } from "../common/ui.js";
import { link } from "./address.js";
import { Change, Headline, InventedNotice, Value, figureTitle, formatsOf, titleOf, visitsOf, weightOf } from "./figures.js";
import { ask } from "./insight.js";
import { Missing, Shelves, VisitCount, useVisits } from "./latest.js";
import { firstDay, periodName } from "./periods.js";
import { Trend, overTime } from "./trend.js";
import { FIGURES, VIEWS } from "./words.js";

/** @import { Question, Row } from "./insight.js" */

/** How many changes are shown, and how many of them may come from one view. */
const CHANGES_MAX = 6;
const OF_VIEW_MAX = 2;
/** The views whose total means something. The median of all products' prices does not. */
const TOTALS = ["availability", "distribution", "share", "execution"];

/** @param {Question} asked */
async function load(asked) {
  const questions = TOTALS.map((view) => ({ ...asked, view }));
  const totals = await Promise.all(questions.map(async (question) => ({ question, ...(await ask(overTime(question), { compare: "false" })) })));
  return { question: asked, totals, shown: new AbortController() };
}

/**
 * False if open questions alone could explain a change.
 * @param {Row} row
 * @param {string} name
 */
function isSure(row, name) {
  const { change = 0, of = 0, open = 0, open_before = 0 } = row.figures[name]?.same_stores ?? {};
  const doubt = change * FIGURES[name].better < 0 ? open : open_before;
  return !doubt || Math.round(Math.abs(change) * of) > doubt;
}

/**
 * Loads the comparisons one at a time, because each may read all visits of two periods. Stops when the totals leave the page.
 * @param {Awaited<ReturnType<typeof load>>} loaded
 */
async function compare(loaded) {
  const all = [];
  /** @type {Record<string, Row | undefined>} */
  const totals = {};
  for (const view of Object.keys(VIEWS)) {
    if (loaded.shown.signal.aborted) return undefined;
    if (VIEWS[view].lacks?.some((name) => name in loaded.question.filters)) continue;
    const question = { ...loaded.question, view };
    const { changes, by, figures } = await ask(question, { by: VIEWS[view].watched, limit: "1" });
    all.push(...changes.filter((row) => isSure(row, figures[0])).slice(0, OF_VIEW_MAX).map((row) => ({ question, row, by, name: figures[0] })));
    if (TOTALS.includes(view)) totals[view] = (await ask(question)).rows[0];
  }
  all.sort((one, other) => weightOf(other.row, other.name) - weightOf(one.row, one.name));
  return { loaded, changes: all.slice(0, CHANGES_MAX), totals };
}

/** @param {{question: Question, canChange: boolean}} props */
export function Overview({ question: asked, canChange }) {
  const { value, problem, isLoading } = useLoad(() => load(asked), [JSON.stringify(asked)]);
  const later = useLoad(async () => value && compare(value), [value]);
  const page = useVisits(asked);
  useEffect(() => () => value?.shown.abort(), [value]);
  if (!value) return problem ? html`<${ProblemNotice} problem=${problem} />` : html`<${Loading} height="18rem" /><${Loading} height="14rem" />`;
  const { question, totals } = value;
  const compared = later.value?.loaded === value ? later.value : undefined;
  const { period, to } = question;
  if (totals.every((total) => !total.rows.length)) {
    const isNarrowed = Object.keys(question.filters).length > 0;
    return html`<div class="card empty stack" aria-busy=${isLoading}>
      <h2>${translated(
        `No figures ${isNarrowed ? "match these filters" : `up to ${periodName(period, to)}`}`,
        `Keine Kennzahlen ${isNarrowed ? "für diese Filter" : `bis ${periodName(period, to)}`}`,
      )}</h2>
      <p>${translated(
        html`Figures appear here soon after a rep has finished a visit. Reports compare its photos with the <a href="#view=catalogue">catalogue</a>.`,
        html`Kennzahlen erscheinen hier kurz nach dem Abschluss eines Besuchs. Berichte vergleichen seine Fotos mit dem <a href="#view=catalogue">Katalog</a>.`,
      )}</p>
    </div>
    ${page && html`<${Shelves} visits=${page.visits} />`}`;
  }
  const before = periodName(period, firstDay(period, to, -1));
  const canCompare = totals.some(({ question, figures }) => compared?.totals[question.view]?.figures[figures[0]]?.same_stores);
  const calm = translated(
    `Nothing has changed against ${before} in the same stores, apart from what is still open.`,
    `Gegenüber ${before} hat sich in denselben Märkten nichts verändert, abgesehen von dem, was noch offen ist.`,
  );
  return html`<div class="results" aria-busy=${isLoading}>
    <${ProblemNotice} problem=${problem ?? later.problem} />
    <${InventedNotice} answers=${totals} />
    ${page && html`<${VisitCount} page=${page} />`}
    <div class="totals">
      ${totals.map(({ question, rows, figures: [name] }) => {
        const row = rows.find((one) => one.period === to) ?? { key: {}, figures: {} };
        return html`<section class="card tile" data-figure=${name}>
          <h3><a href=${link({ view: question.view, period })}>${figureTitle(name, question.filters)}<${Icon} name="next" /></a></h3>
          <${Headline} question=${question} row=${compared?.totals[question.view] ?? row} name=${name} />
          ${rows.some((one) => one !== row && one.figures[name]) && html`<${Trend} question=${question} rows=${rows} name=${name} />`}
        </section>`;
      })}
    </div>
    <${Missing} question=${question} canChange=${canChange} />
    ${page && html`<${Shelves} visits=${page.visits} />`}
    ${!compared && !later.problem && html`<${Loading} height="6rem" />`}
    ${(canCompare || Boolean(compared?.changes.length)) && html`<h2 class="part">${translated(`What changed against ${before}`, `Veränderungen gegenüber ${before}`)}</h2>`}
    ${compared?.changes.length
      ? html`<ol class="movers" aria-label=${translated("Largest changes", "Größte Veränderungen")}>${compared.changes.map((change) => html`<${Mover} ...${change} />`)}</ol>`
      : canCompare && html`<p class="quiet">${calm}</p>`}
  </div>`;
}

/** @param {{question: Question, row: Row, by: string[], name: string}} props */
function Mover({ by, ...props }) {
  const { question, row, name } = props;
  const compared = row.figures[name]?.same_stores;
  if (!compared) return null;
  const { of } = compared;
  const all = `${count(of)} ${FIGURES[name].unit[of === 1 ? 0 : 1]}`;
  const before = formatsOf(name, row.key.currency).format(compared.before);
  return html`<li class="card tile">
    <p class="row spread"><small>${FIGURES[name].title}</small><${Change} ...${props} /></p>
    <h2><a href=${link({ view: question.view, period: question.period, ...row.key })}><bdi>${titleOf(row, by)}</bdi><${Icon} name="next" /></a></h2>
    <p class="headline">
      <span class="before"><span class="for-readers">${translated("From ", "Von ")}</span>${before}<span aria-hidden="true"> →</span><span class="for-readers">${translated(" to", " auf")}</span></span>
      <${Value} name=${name} row=${{ ...row, figures: { [name]: compared } }} />
    </p>
    <p class="footing">
      <a class="basis" href=${link(visitsOf(props))} title=${translated("Show the visits", "Besuche anzeigen")}>${translated(`${all} compared`, `Vergleich von ${all}`)}</a>
    </p>
  </li>`;
}
