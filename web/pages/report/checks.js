// The parts of a report that ask nothing of the rep: figures, shares, displays, and what was not checked.

import { finePercent, percent, range } from "../common/language.js";
import { html } from "../common/preact.js";
import { HowCounted, Tally } from "../common/ui.js";
import { foundInDoubt } from "./packs.js";
import { Picture, Place } from "./photos.js";
import { texts } from "./texts.js";

/** @import { Bound, Findings, Report, Stock } from "./types.js" */

/**
 * "1 missing, 27 found, 32 open"
 * @param {Stock} stock
 */
export function stockText({ found, on_word = 0, missing, open }) {
  const words = texts.stock;
  const parts = [missing && `${missing} ${words.missing}`, `${found - on_word} ${words.found}`, on_word && `${on_word} ${words.onWord}`, open && `${open} ${words.open}`];
  return parts.filter(Boolean).join(", ");
}

/**
 * How much of a list of tasks is left.
 * @param {{open: number}} props
 */
export function Progress({ open }) {
  return html`<span class="badge ${open ? "warn" : "good"}">${open ? texts.toAnswer(open) : texts.allAnswered}</span>`;
}

/** @param {{stock: Stock}} props */
export function StockBar({ stock }) {
  return html`<${Tally} bad=${stock.missing} good=${stock.found} open=${stock.open} />`;
}

/**
 * A visit's score in a list; empty if it has none.
 * @param {Findings | null} [findings]
 */
export function scoreText(findings) {
  const least = findings?.score_at_least;
  return typeof least === "number" ? range(least, findings?.score_at_most ?? least) : "";
}

/**
 * The colour of a visit in a list. It is green only if nothing is left open, and photos show everything.
 * @param {string} state
 * @param {Findings | null} [findings]
 */
export function toneOf(state, findings) {
  if (state === "working") return "info";
  if (state !== "complete" || findings?.open || findings?.unanswered || findings?.undone || findings?.on_word || findings?.part_of_shelf) return "warn";
  return typeof findings?.score_at_least === "number" ? "good" : "";
}

/**
 * @param {Report} report
 * @returns {Stock}
 */
function stockOf({ must_stock: counts, figures, questions, not_checked }) {
  const [found, missing] = [counts?.present ?? figures.availability?.count ?? 0, counts?.missing ?? figures.out_of_stock?.count ?? 0];
  const of = counts?.total ?? found + missing + not_checked.length + questions.filter((question) => !question.answer).length;
  return { found, on_word: counts?.on_word, missing, of, open: of - found - missing };
}

/**
 * "1 of 15, 14 open"
 * @param {Bound} bound
 */
function boundText({ count, of, open, on_word }, openWord = texts.stock.open) {
  return [texts.of(count, of), on_word && `${on_word} ${texts.stock.onWord}`, open && `${open} ${openWord}`].filter(Boolean).join(", ");
}

/**
 * Its label, value and counts, for each figure but the stock.
 * @param {Report} report
 */
function figuresOf(report) {
  const { figures, assortment = [], shares } = report;
  const all = Object.entries(texts.figure).flatMap(([key, label]) => {
    const name = /** @type {keyof Api.Schemas["ReportBounds"]} */ (key);
    /** @type {Bound | null | undefined} */
    const part = figures.bounds?.[name] ?? figures[name];
    const openWord = name === "price_compliance" ? texts.unread : undefined;
    return part ? [[label, range(part.count / part.of, (part.count + (part.open ?? 0)) / part.of), boundText(part, openWord)]] : [];
  });
  const ours = new Set(assortment.filter(({ own }) => own).map(({ brand }) => brand));
  const facings = (/** @type {Report["shares"]} */ some) => some.reduce((sum, share) => sum + share.facings.count, 0);
  const counted = shares.filter(({ kind }) => kind !== "manufacturer");
  const [own, whole] = [facings(counted.filter(({ kind, name }) => kind === "brand" && ours.has(name))), facings(counted)];
  if (ours.size && whole) all.unshift([texts.ourShare, percent(own / whole), texts.of(own, whole)]);
  // The score of an earlier version leaves out what is open.
  const least = figures.perfect_store_at_least ?? (stockOf(report).open ? null : figures.perfect_store);
  if (least === null) return all;
  const onPhotos = figures.perfect_store_on_photos ?? least;
  return [[texts.score, range(least, figures.perfect_store_at_most ?? least), onPhotos < least ? texts.onPhotos(percent(onPhotos)) : ""], ...all];
}

/** So many figures stand beside the stock, above her tasks. */
const LEADING = 2;

/** @param {string[]} figure */
const tile = ([label, value, counts]) => html`<div class="card"><dt>${label}</dt><dd><b>${value}</b> <small>${counts}</small></dd></div>`;

/**
 * The three figures with which a report begins.
 * @param {{report: Report}} props
 */
export function Summary({ report }) {
  const [stock, figures, doubtful] = [stockOf(report), figuresOf(report).slice(0, LEADING), foundInDoubt(report)];
  if (!stock.of && !figures.length) return null;
  return html`<div class="summary">
    <dl class="figures">
      ${stock.of > 0 && html`<div class="card stock"><dt>${texts.onShelf}</dt><dd><b>${stockText(stock)}</b><${StockBar} stock=${stock} /></dd></div>`}
      ${figures.map(tile)}
    </dl>
    <${HowCounted}>
      ${texts.howCounted.map((sentence) => html`<p>${sentence}</p>`)}
      ${doubtful > 0 && html`<p class="notice warn">${texts.foundInDoubt(doubtful, stock.found)}</p>`}
    <//>
  </div>`;
}

/**
 * The figures that the summary has no room for.
 * @param {{report: Report}} props
 */
export function Figures({ report }) {
  const further = figuresOf(report).slice(LEADING);
  return further.length > 0 && html`<section class="stack"><h2>${texts.figures}</h2><dl class="figures">${further.map(tile)}</dl></section>`;
}

/** @param {{report: Report}} props */
export function Shares({ report }) {
  const shares = report.shares.filter((share) => share.kind !== "manufacturer");
  const categories = [...new Set(shares.map((share) => share.category))];
  if (!shares.length) return null;
  const row = (/** @type {Report["shares"][0]} */ { name, kind, facings, target, doubtful }) =>
    html`<li>
      <bdi>${kind === "unknown" ? texts.unknownPacks : name}</bdi>
      <span>
        <b>${target ? finePercent(facings.count / facings.of) : percent(facings.share)}</b>${" "}
        <small>
          ${texts.of(facings.count, facings.of)}${doubtful ? `, ${doubtful} ${texts.inDoubt}` : ""}${target ? `, ${texts.target} ${finePercent(target)}` : ""}
        </small>
      </span>
      <span class="meter"><span style=${{ width: `${facings.share * 100}%` }} /></span>
    </li>`;
  return html`<details class="card">
    <summary><h2>${texts.shares}</h2></summary>
    ${categories.map(
      (category) =>
        html`<h3><bdi>${category || texts.noCategory}</bdi></h3>
          ${report.sections?.photographed.some((section) => section.category === category && section.part) && html`<p class="notice warn">${texts.ofPart}</p>`}
          ${shares.some((share) => share.category === category && share.uncertain) && html`<small>${texts.uncertain}</small>`}
          <ul class="shares">${shares.filter((share) => share.category === category).map(row)}</ul>`,
    )}
  </details>`;
}

/** @param {{report: Report}} props */
export function NotChecked({ report }) {
  const rows = [
    ...report.not_checked.map((one) => [one.name || one.sku, one.cause ?? one.why]),
    ...report.prices_not_checked.map((one) => [`${texts.price}: ${one.name || one.sku}`, one.cents_unread && one.why === "not-read" ? "cents-unread" : one.why]),
    ...report.planograms_not_checked.map((name) => [`${texts.planogram} ${name}`, "no-match"]),
  ];
  if (!rows.length) return null;
  return html`<details class="card">
    <summary><h2>${texts.notChecked} (${rows.length})</h2></summary>
    <ul class="not-checked">
      ${rows.map(([name, why]) => html`<li><bdi>${name}</bdi><small>${texts.why[why] ?? why}</small></li>`)}
    </ul>
  </details>`;
}

/** @param {{report: Report}} props */
export function Promotions({ report }) {
  const { displays, promotions = [] } = report;
  const checks = [...displays.filter(({ agreed }) => agreed || !promotions.length), ...promotions];
  if (!checks.length) return null;
  return html`<details class="card" open>
    <summary><h2>${texts.promotions}</h2></summary>
    <ul class="promotions">
      ${checks.map(({ brand, material, kind, picture, agreed, found, on_word = 0, places = [], why_not_checked: why }) => {
        const counts = agreed ? boundText({ count: found + on_word, of: agreed, on_word }) : texts.notAgreed(found);
        return html`<li>
          <div class="sentence">
            <${Picture} digest=${picture} />
            <p><bdi>${material ?? `${texts.display} ${brand}`}</bdi><small>${[kind, counts, agreed && why && texts.why[why]].filter(Boolean).join(" · ")}</small></p>
          </div>
          ${places.length > 0 && html`<div class="packs">${places.map((place) => html`<${Place} report=${report} ...${place} isSmall />`)}</div>`}
        </li>`;
      })}
    </ul>
  </details>`;
}
