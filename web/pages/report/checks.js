// The parts of a report that ask nothing of the rep: figures, shares, and what was not checked.

import { percent } from "../common/language.js";
import { html } from "../common/preact.js";
import { texts } from "./texts.js";

/** @import { Report } from "./types.js" */

/** @param {{report: Report}} props */
export function Figures({ report: { figures } }) {
  const measured = Object.entries(texts.figure).flatMap(([name, label]) => {
    const ratio = figures[name];
    return ratio ? [[label, percent(ratio.share), texts.of(ratio.count, ratio.of)]] : [];
  });
  if (figures.perfect_store !== null) measured.unshift([texts.score, percent(figures.perfect_store)]);
  if (!measured.length) return null;
  return html`<section class="stack">
    <h2>${texts.figures}</h2>
    <dl class="figures">
      ${measured.map(
        ([label, value, parts]) => html`<div class="card"><dt>${label}</dt><dd><b>${value}</b> <small>${parts}</small></dd></div>`,
      )}
    </dl>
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
        <b>${percent(facings.share)}</b>${" "}
        <small>
          ${texts.of(facings.count, facings.of)}${doubtful ? `, ${doubtful} ${texts.inDoubt}` : ""}${target ? `, ${texts.target} ${percent(target)}` : ""}
          ${uncertain && `, ${texts.uncertain}`}
        </small>
      </span>
      <span class="meter"><span style=${{ width: `${facings.share * 100}%` }} /></span>
    </li>`;
  return html`<details class="card">
    <summary><h2>${texts.shares}</h2></summary>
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
