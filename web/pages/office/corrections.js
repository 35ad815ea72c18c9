// The team's corrections, by author. An operator approves or undoes them.

import { call, query } from "../common/api.js";
import { epoch, moment } from "../common/format.js";
import { language } from "../common/language.js";
import { html, useState } from "../common/preact.js";
import { Loading, ProblemNotice, useLoad } from "../common/ui.js";
import { correctionText, correctionUrl, productName, useChange } from "../report/packs.js";
import { MarkedPhoto, Picture } from "../report/photos.js";
import { link } from "./address.js";
import { forgetAnswers } from "./insight.js";

/** @import { Correction, Product } from "../report/packs.js" */
/** @typedef {{authors: {name: string, corrections: number, waiting: number}[], corrections: Correction[], products: Product[]}} List */

/** Photos come in their full size, so corrections come in steps of this many. */
const STEP = 12;

/** @param {{address: import("./address.js").Values, canChange: boolean}} props */
export function Corrections({ address: { author }, canChange }) {
  const { value: list, problem, reload } = useLoad(() => /** @type {Promise<List>} */ (call(`/v1/corrections${query({ author })}`)), [author]);
  const [count, setCount] = useState(STEP);
  const [hasStayed, setStayed] = useState(false);
  const change = useChange(() => {
    forgetAnswers();
    reload();
  });
  const products = list?.products ?? [];

  /** @param {Correction} one */
  const card = (one) => {
    const before = new Set(one.samples.map((sample) => productName(products, sample.recognised) || "no product"));
    const approve = () => call(`${correctionUrl(one)}/approval`, { method: "PUT" });
    const undo = async () => setStayed(!(await call(correctionUrl(one), { method: "DELETE" })).revised);
    return html`<li class="card stack" key=${one.id}>
      <div class="sentence">
        <${Picture} digest=${products.find((product) => product.sku === one.sku)?.pictures[0]} />
        <h2 lang=${language}><bdi>${correctionText(products, one)}</bdi></h2>
      </div>
      <div class="packs">${one.samples.map((sample) => html`<${MarkedPhoto} url=${sample.photo_url} size=${sample} box=${sample.place.box} zoom="pack" />`)}</div>
      <small>${before.size > 0 && `Recognised as ${[...before].join(", ")} · `}${moment(epoch(one.at))} · <a href=${link({ visit: one.visit })}>Visit</a></small>
      <div class="row">
        <span class="badge ${one.approved_by ? "good" : "warn"}">${one.approved_by ? `Approved by ${one.approved_by}` : "Waiting"}</span>
        ${canChange && !one.approved_by && html`<button class="primary" onClick=${() => change.run(approve)}>Approve</button>`}
        ${canChange && html`<button onClick=${() => change.run(undo)}>Undo</button>`}
      </div>
    </li>`;
  };

  return html`<header class="head">
      <div><h1>Corrections</h1><p class="quiet">A rep's correction teaches only her own visits. Once it is approved, it teaches all.</p></div>
    </header>
    <${ProblemNotice} problem=${change.problem ?? problem} />
    ${hasStayed && html`<p class="notice" role="status">What it taught is taken back. The visit's report can no longer change.</p>`}
    ${!list && !problem && html`<${Loading} height="24rem" />`}
    ${list &&
    html`<nav class="row" aria-label="Authors">
        ${list.authors.map(
          ({ name, corrections, waiting }) => html`<a class="button ${name === author ? "primary" : ""}" aria-current=${name === author} href=${link({ author: name })}>
            <bdi>${name}</bdi> (${corrections}${waiting > 0 && `, ${waiting} waiting`})
          </a>`,
        )}
      </nav>
      <ul class="correction-cards">${list.corrections.slice(0, count).map(card)}</ul>
      ${list.corrections.length > count && html`<button onClick=${() => setCount(count + STEP)}>Show more</button>`}
      ${!list.corrections.length && html`<p class="empty">${list.authors.length ? "Choose an author." : "There are no corrections. Open a visit, and choose a pack on a photo."}</p>`}`}`;
}
