// The team's corrections, by author. An operator approves or undoes them.

import { api } from "../common/api.js";
import { epoch, moment } from "../common/format.js";
import { language, translated } from "../common/language.js";
import { html, useState } from "../common/preact.js";
import { Loading, ProblemNotice, useLoad } from "../common/ui.js";
import { correctionText, productName, undoCorrection, useChange } from "../report/packs.js";
import { PackThumbnail, Picture } from "../report/photos.js";
import { link } from "./address.js";
import { forgetAnswers } from "./insight.js";

/** @import { Correction } from "../report/packs.js" */
/** @typedef {Api.Schemas["CorrectionList"]} List */

/** Corrections come in steps of this many, so that she has seen those that she approves together. */
const STEP = 12;

/**
 * An author's corrections. Without one, the first of all that wait.
 * @param {string | undefined} author
 * @param {number} count
 */
async function load(author, count) {
  const of = (/** @type {string | undefined} */ author) => api("GET /v1/corrections", { author });
  const list = await of(author);
  for (const { name, waiting } of author ? [] : list.authors) {
    if (!waiting || list.corrections.length > count) continue;
    const hers = await of(name);
    list.corrections.push(...hers.corrections.filter((correction) => !correction.approved_by));
    list.products.push(...hers.products);
  }
  return list;
}

/** @param {Correction[]} corrections One that is refused holds up no other. */
async function approve(corrections) {
  let refusal;
  for (const { visit, id } of corrections) await api("PUT /v1/visits/{id}/corrections/{correction}/approval", { id: visit, correction: id }).catch((problem) => (refusal = problem));
  if (refusal) throw refusal;
}

/** @param {{address: import("./address.js").Values, canChange: boolean}} props */
export function Corrections({ address: { author }, canChange }) {
  const [count, setCount] = useState(STEP);
  const { value: list, problem, reload } = useLoad(() => load(author, count), [author, count]);
  const [hasStayed, setStayed] = useState(false);
  const change = useChange(() => {
    forgetAnswers();
    reload();
  });
  const products = list?.products ?? [];
  const waiting = list?.corrections.slice(0, count).filter((correction) => !correction.approved_by) ?? [];

  /** @param {Correction} one */
  const card = (one) => {
    const before = new Set(one.samples.map((sample) => productName(products, sample.recognised) || translated("no product", "kein Produkt")));
    const undo = async () => setStayed(!(await undoCorrection(one)).revised);
    return html`<li class="card stack" key=${one.id}>
      <div class="sentence">
        <${Picture} digest=${products.find((product) => product.sku === one.sku)?.pictures[0]} />
        <h2 lang=${language}><bdi>${correctionText(products, one)}</bdi></h2>
      </div>
      <div class="packs">${one.samples.map((sample) => html`<${PackThumbnail} url=${sample.photo_url} size=${sample} box=${sample.place.box} />`)}</div>
      <small>${before.size > 0 && translated(`Recognised as ${[...before].join(", ")} · `, `Erkannt: ${[...before].join(", ")} · `)}<bdi>${one.by}</bdi> · ${moment(epoch(one.at))} · <a href=${link({ visit: one.visit })}>${translated("Visit", "Besuch")}</a></small>
      <div class="row">
        <span class="badge ${one.approved_by ? "good" : "warn"}">${one.approved_by ? translated(`Approved by ${one.approved_by}`, `Freigegeben von ${one.approved_by}`) : translated("Waiting", "Offen")}</span>
        ${canChange && !one.approved_by && html`<button class="primary" onClick=${() => change.run(() => approve([one]))}>${translated("Approve", "Freigeben")}</button>`}
        ${canChange && html`<button onClick=${() => change.run(undo)}>${translated("Undo", "Rückgängig")}</button>`}
      </div>
    </li>`;
  };

  return html`<header class="head">
      <div><h1>${translated("Corrections", "Korrekturen")}</h1><p class="quiet">${translated(
        "A rep's correction teaches only her own visits. Once it is approved, it teaches all.",
        "Eine Korrektur aus dem Außendienst wirkt nur auf die Besuche derselben Person. Nach der Freigabe wirkt sie auf alle.",
      )}</p></div>
      ${canChange && waiting.length > 1 && html`<button class="primary" onClick=${() => change.run(() => approve(waiting).finally(reload))}>${translated(`Approve these ${waiting.length}`, `Diese ${waiting.length} freigeben`)}</button>`}
    </header>
    <${ProblemNotice} problem=${change.problem ?? problem} />
    ${hasStayed && html`<p class="notice" role="status">${translated(
      "What it taught is taken back. The visit's report can no longer change.",
      "Das daraus Gelernte ist zurückgenommen. Der Bericht des Besuchs lässt sich nicht mehr ändern.",
    )}</p>`}
    ${!list && !problem && html`<${Loading} height="24rem" />`}
    ${list &&
    html`<nav class="row" aria-label=${translated("Authors", "Korrigiert von")}>
        ${list.authors.map(
          ({ name, corrections, waiting }) => html`<a class="button ${name === author ? "primary" : ""}" aria-current=${name === author} href=${link({ author: name })}>
            <bdi>${name}</bdi> (${corrections}${waiting > 0 && translated(`, ${waiting} waiting`, `, ${waiting} offen`)})
          </a>`,
        )}
      </nav>
      <ul class="correction-cards">${list.corrections.slice(0, count).map(card)}</ul>
      ${list.corrections.length > count && html`<button onClick=${() => setCount(count + STEP)}>${translated("Show more", "Mehr anzeigen")}</button>`}
      ${!list.corrections.length && html`<p class="empty">${list.authors.length ? translated("No correction waits. Choose an author to see hers.", "Keine Korrektur ist offen. Ein Klick auf eine Person zeigt ihre Korrekturen.") : translated(
        "There are no corrections. Open a visit, and choose a pack on a photo.",
        "Es gibt keine Korrekturen. Zum Korrigieren einen Besuch öffnen und eine Packung auf einem Foto wählen.",
      )}</p>`}`}`;
}
