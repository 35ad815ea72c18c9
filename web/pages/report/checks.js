// The parts of a report that ask nothing of the rep: figures, shares, and what was not checked.

import { finePercent, percent } from "../common/language.js";
import { html } from "../common/preact.js";
import { foundInDoubt } from "./packs.js";
import { texts } from "./texts.js";

/** @import { Findings, Report, Stock } from "./types.js" */

/**
 * "3 found, 17 open, of 20"
 * @param {Stock} stock
 */
export function stockText({ found, missing, open, of }, words = texts.stock) {
  const parts = [`${found} ${words.found}`, missing && `${missing} ${words.missing}`, open && `${open} ${words.open}`, `${words.of} ${of}`];
  return parts.filter(Boolean).join(", ");
}

/**
 * The colour of a visit in a list. It is green only if nothing is left open.
 * @param {string} state
 * @param {Findings | null} [findings]
 */
export function toneOf(state, findings) {
  if (state === "working") return "info";
  if (state !== "complete" || findings?.open || findings?.unanswered) return "warn";
  return typeof findings?.score_at_least === "number" ? "good" : "";
}

/**
 * @param {Report} report
 * @returns {Stock}
 */
function stockOf({ must_stock: counts, figures, questions, not_checked }) {
  const [found, missing] = [counts?.present ?? figures.availability?.count ?? 0, counts?.missing ?? figures.out_of_stock?.count ?? 0];
  const of = counts?.total ?? found + missing + not_checked.length + questions.filter((question) => !question.answer).length;
  return { found, missing, of, open: of - found - missing };
}

/** @param {{report: Report}} props */
export function Figures({ report }) {
  const { figures } = report;
  const stock = stockOf(report);
  const doubtful = foundInDoubt(report);
  const bound = stock.open ? texts.atLeast : "";
  // The score of an earlier version leaves out what is open.
  const score = figures.perfect_store_at_least ?? (stock.open ? null : figures.perfect_store);
  const measured = Object.entries(texts.figure).flatMap(([name, label]) => {
    const ratio = figures[name];
    return ratio ? [[label, percent(ratio.share), texts.of(ratio.count, ratio.of)]] : [];
  });
  if (stock.of) measured.unshift([texts.onShelf, percent(stock.found / stock.of), stockText(stock), bound]);
  if (score !== null) measured.unshift([texts.score, percent(score), "", bound]);
  if (!measured.length) return null;
  return html`<section class="stack">
    <h2>${texts.figures}</h2>
    <dl class="figures">
      ${measured.map(
        ([label, value, parts, bound]) =>
          html`<div class="card"><dt>${label}</dt><dd>${bound && `${bound} `}<b>${value}</b> <small>${parts}</small></dd></div>`,
      )}
    </dl>
    ${doubtful > 0 && html`<p class="notice warn">${texts.foundInDoubt(doubtful, stock.found)}</p>`}
  </section>`;
}

/** @param {{report: Report}} props */
export function Shares({ report }) {
  const shares = report.shares.filter((share) => share.kind !== "manufacturer");
  const categories = [...new Set(shares.map((share) => share.category))];
  if (!shares.length) return null;
  const row = (/** @type {Report["shares"][0]} */ { name, kind, facings, target, doubtful, uncertain }) =>
    html`<li>
      <bdi>${kind === "unknown" ? texts.unknownPacks : name}</bdi>
      <span>
        <b>${target ? finePercent(facings.count / facings.of) : percent(facings.share)}</b>${" "}
        <small>
          ${texts.of(facings.count, facings.of)}${doubtful ? `, ${doubtful} ${texts.inDoubt}` : ""}${target ? `, ${texts.target} ${finePercent(target)}` : ""}
          ${uncertain && `, ${texts.uncertain}`}
        </small>
      </span>
      <span class="meter"><span style=${{ width: `${facings.share * 100}%` }} /></span>
    </li>`;
  return html`<details class="card">
    <summary><h2>${texts.shares}</h2></summary>
    <p class="quiet">${texts.sharesUnchecked}</p>
    ${categories.map(
      (category) =>
        html`<h3><bdi>${category || texts.noCategory}</bdi></h3>
          <ul class="shares">${shares.filter((share) => share.category === category).map(row)}</ul>`,
    )}
  </details>`;
}

/** @param {{report: Report}} props */
export function NotChecked({ report }) {
  const rows = [
    ...report.not_checked.map((one) => [one.name || one.sku, one.cause ?? one.why]),
    ...report.prices_not_checked.map((one) => [`${texts.price}: ${one.name || one.sku}`, one.why]),
    ...report.planograms_not_checked.map((name) => [`${texts.planogram} ${name}`, "no-match"]),
    ...report.displays.flatMap(({ brand, why_not_checked: why }) =>
      why && why !== "none-agreed" ? [[`${texts.display} ${brand}`, why]] : [],
    ),
  ];
  if (!rows.length) return null;
  return html`<details class="card">
    <summary><h2>${texts.notChecked} (${rows.length})</h2></summary>
    <ul class="not-checked">
      ${rows.map(([name, why]) => html`<li><bdi>${name}</bdi><small>${texts.why[why] ?? why}</small></li>`)}
    </ul>
  </details>`;
}
