// The review of a period: how right recognition was, and the way to answer more draws.

import { count } from "../common/format.js";
import { translated } from "../common/language.js";
import { html, useState } from "../common/preact.js";
import { Table } from "../common/table.js";
import { Loading, ProblemNotice, useLoad } from "../common/ui.js";
import { go, only } from "./address.js";
import { Draws } from "./draws.js";
import { Reviewed } from "./figures.js";
import { PeriodPicker } from "./filters.js";
import { ask } from "./insight.js";
import { firstDay, isDay, periodName } from "./periods.js";
import { CutNotice, Download, Name, pageOf } from "./tables.js";
import { DIMENSIONS } from "./words.js";

/** @import { Ask, Column } from "../common/table.js" */
/** @import { Values } from "./address.js" */
/** @import { Answer, Question, Row } from "./insight.js" */

const TITLES = Object.entries(translated(
  { names_right: "Names that are right", packs_named: "Packs that are named", accuracy: "Right product", brand_accuracy: "Right brand", brand_recall: "Brand found" },
  { names_right: "Richtige Namen", packs_named: "Benannte Packungen", accuracy: "Richtiges Produkt", brand_accuracy: "Richtige Marke", brand_recall: "Marke gefunden" },
));
/** @type {Record<string, string>} */
const HELP = {
  picture: translated("Add a picture", "Bild ergänzen"),
  "newer-picture": translated("Add a newer picture", "Neueres Bild ergänzen"),
  "another-side": translated("Add a picture of another side", "Bild einer anderen Seite ergänzen"),
  "look-alikes": translated("Add pictures of its look-alikes", "Bilder ähnlicher Produkte ergänzen"),
};

/** @param {{address: Values, canChange: boolean}} props */
export function Review({ address, canChange }) {
  const [isAsking, setAsking] = useState(false);
  const period = address.period === "week" ? "week" : "month";
  const newest = firstDay(period, new Date().toISOString());
  const to = address.at && isDay(address.at) ? firstDay(period, address.at) : newest;
  const question = { view: "accuracy", period, from: to, to, filters: only(address, ["category"]) };
  const { value: shelves } = useLoad(() => ask({ view: "share", period, from: to, to }, { by: "category" }), [period, to]);
  const categories = [...new Set([...(shelves?.rows ?? []).map((row) => row.key.category), address.category])].filter(Boolean).sort();
  if (isAsking) return html`<${Draws} key=${period + to} period=${period} day=${to} category=${address.category} onDone=${() => setAsking(false)} />`;
  return html`<header class="head">
      <div><h1>${translated("Review", "Stichprobe")}</h1><p class="quiet">${translated(
        "Check packs that are drawn at random. Your answers correct share and availability, and the confidence of later names.",
        "Zufällig gezogene Packungen prüfen. Die Antworten korrigieren Regalanteil und Verfügbarkeit, und wie sicher spätere Namen eingestuft werden.",
      )}</p></div>
      <${PeriodPicker} question=${question} newest=${newest} />
    </header>
    <div class="row">
      <select aria-label=${translated("Category", "Kategorie")} value=${address.category ?? ""} onChange=${(/** @type {{target: HTMLSelectElement}} */ { target }) => go({ category: target.value || undefined })}>
        <option value="">${translated("All categories", "Alle Kategorien")}</option>
        ${categories.map((category) => html`<option value=${category}>${category}</option>`)}
      </select>
      ${canChange ? html`<button class="primary" onClick=${() => setAsking(true)}>${translated("Review packs", "Packungen prüfen")}</button>` : html`<small>${translated("Only operators can review packs.", "Zum Prüfen von Packungen ist die Rolle operator nötig.")}</small>`}
    </div>
    <${Accuracy} key=${period + to + address.category} question=${question} />`;
}

/** @param {{question: Question}} props */
function Accuracy({ question }) {
  const { value, problem } = useLoad(() => Promise.all([undefined, "category", "brand"].map((by) => ask(question, { by }))), []);
  if (!value) return problem ? html`<${ProblemNotice} problem=${problem} />` : html`<${Loading} height="20rem" />`;
  const [{ rows, mistakes = [] }, ...groups] = value;
  if (!rows.length && !groups[0].rows.length) return html`<p class="card empty">${translated(`Recognition is unchecked in ${periodName(question.period, question.to)}.`, `Im Zeitraum ${periodName(question.period, question.to)} ist die Erkennung ungeprüft.`)}</p>`;
  return html`<div class="results accuracy">
    <div class="tiles">
      ${TITLES.slice(0, 4).map(([name, title]) => html`<section class="card tile" data-figure=${name}><h2>${title}</h2><${Reviewed} tellsAll figure=${rows[0]?.figures[name]} label="" /></section>`)}
    </div>
    ${groups.map((answer) => html`<${Slices} question=${question} answer=${answer} />`)}
    ${mistakes.length > 0 && html`<h2 class="part">${translated("Most often mistaken", "Am häufigsten falsch erkannt")}</h2>`}
    <ul class="feed">
      ${mistakes.map(({ product, name, missed, confused, claimed, help }) => {
        const kinds = Object.entries({
          [translated("Not named", "Nicht benannt")]: missed,
          [translated("Taken for another", "Für ein anderes gehalten")]: confused,
          [translated("Others taken for it", "Andere dafür gehalten")]: claimed,
        });
        return html`<li class="card tile">
          <${Name} row=${{ key: { product }, names: { product: name } }} dimension="product" />
          <small>${kinds.flatMap(([kind, times]) => (times ? `${kind}: ${count(times)}` : [])).join(" · ")}</small>
          <p><span class="badge info">${HELP[help]}</span></p>
        </li>`;
      })}
    </ul>
    <p class="quiet method">
      ${translated(
        `Accuracy is that of the recogniser's own names, before any correction. “Right” is about the packs that it gave to a brand, “found” about
      those that really are the brand's. The range in brackets holds the truth in 9 of 10 reviews. It needs 20 answers from 3 visits, and answers
      for half of the period. “Right product” counts a pack without a name as wrong.`,
        `Die Genauigkeit gilt für die Namen der Erkennung selbst, vor jeder Korrektur. „Richtig“ bezieht sich auf die Packungen, die sie einer Marke
      zugeordnet hat, „gefunden“ auf die, die wirklich zur Marke gehören. Die Spanne in Klammern enthält bei 9 von 10 Stichproben den wahren Wert.
      Sie braucht 20 Antworten aus 3 Besuchen und Antworten für den halben Zeitraum. „Richtiges Produkt“ zählt eine Packung ohne Namen als falsch.`,
      )}
    </p>
  </div>`;
}

/** @param {{question: Question, answer: Answer}} props */
function Slices({ question, answer }) {
  const { rows, by: [by] } = answer;
  /** @type {Column<Row>[]} */
  const columns = [{ title: DIMENSIONS[by], sort: by, cell: (row) => html`<${Name} row=${row} dimension=${by} />` }];
  for (const [name, title] of TITLES.filter(([name]) => name !== "accuracy")) columns.push({ title, isNumber: true, cell: (row) => html`<${Reviewed} tellsAll figure=${row.figures[name]} label="" />` });
  return html`<section class="card"><div class="stack">
    <div class="row spread"><h2>${translated(`By ${by}`, `Nach ${DIMENSIONS[by]}`)}</h2><${Download} question=${question} more=${{ by }} /></div>
    <${CutNotice} answer=${answer} />
    <${Table} label=${translated(`rows by ${by}`, `Zeilen nach ${DIMENSIONS[by]}`)} columns=${columns} limit=${12} hasSearch=${rows.length > 12}
      load=${(/** @type {Ask} */ ask) => pageOf(rows, ask)} rowKey=${(/** @type {Row} */ row) => row.key[by]} />
  </div></section>`;
}
