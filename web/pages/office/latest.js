// What head office sees first: which products are missing where, and the newest shelves.

import { api, query } from "../common/api.js";
import { count, counted } from "../common/format.js";
import { translated } from "../common/language.js";
import { html } from "../common/preact.js";
import { Loading, ProblemNotice, useLoad } from "../common/ui.js";
import { link } from "./address.js";
import { NoMustStock } from "./catalogue.js";
import { Photos, Summary } from "./feed.js";
import { nameOf } from "./figures.js";
import { ask } from "./insight.js";
import { periodEnd } from "./periods.js";

/** @import { Question, Row } from "./insight.js" */

const PRODUCTS_MAX = 6;
const STORES_MAX = 3;
const SHELVES_MAX = 3;
/** Visits are counted up to this number. */
const VISITS_MAX = 200;

/**
 * The products that stores lack, with those stores. A gap counts too if the rep could not refill it.
 * @param {Question} question
 */
async function loadMissing(question) {
  const more = { by: "product,store", compare: "false" };
  const [missing, gaps] = await Promise.all([ask({ ...question, view: "gaps" }, more), ask({ ...question, view: "execution" }, { ...more, task: "gap" })]);
  const unfilled = gaps.rows.filter(({ figures }) => figures.not_possible?.count);
  /** @type {Map<string, Map<string, Row>>} */
  const products = new Map();
  for (const row of [...missing.rows, ...unfilled]) {
    products.set(row.key.product, (products.get(row.key.product) ?? new Map()).set(row.key.store, row));
  }
  return [...products.values()].map((stores) => [...stores.values()]).sort((some, others) => others.length - some.length);
}

/** @param {{question: Question, canChange: boolean}} props */
export function Missing({ question, canChange }) {
  const { value: products, problem } = useLoad(() => loadMissing(question), [JSON.stringify(question)]);
  const { period, to: at } = question;
  const product = (/** @type {Row[]} */ rows) => html`<li>
    <a href=${link({ view: "execution", period, at, product: rows[0].key.product, by: "store" })}><bdi>${rows[0].key.product ? nameOf(rows[0], "product") : translated("A product that the rep did not name", "Ein nicht genanntes Produkt")}</bdi></a>
    <span class="badge bad">${translated(counted(rows.length, "store"), counted(rows.length, "Markt", "Märkte"))}</span>
    <small>${rows.slice(0, STORES_MAX).map((row, at) => html`${at > 0 && ", "}<a href=${link({ store: row.key.store })}><bdi>${nameOf(row, "store")}</bdi></a>`)}${rows.length > STORES_MAX && ", …"}</small>
  </li>`;
  return html`<section class="card stack missing">
    <h2>${translated("What is missing where", "Was wo fehlt")}</h2>
    <${ProblemNotice} problem=${problem} />
    ${!products && !problem && html`<${Loading} height="6rem" />`}
    ${products?.length === 0 && html`<p class="quiet">${translated("No product is known to be missing.", "Von keinem Produkt ist bekannt, dass es fehlt.")}</p><${NoMustStock} canChange=${canChange} />`}
    ${products && html`<ul>${products.slice(0, PRODUCTS_MAX).map(product)}</ul>`}
    ${products && products.length > PRODUCTS_MAX && html`<a href=${link({ view: "distribution", period, at })}>${translated(`${count(products.length - PRODUCTS_MAX)} more products`, `${count(products.length - PRODUCTS_MAX)} weitere Produkte`)}</a>`}
  </section>`;
}

/**
 * The period's visits, the newest first. There are none with a filter that the list of visits does not know.
 * @param {Question} question
 */
export function useVisits({ period, to, filters: { rep, store, ...others } }) {
  const asked = { rep, store, from: to, to: periodEnd(period, to), newest_first: true, limit: VISITS_MAX };
  const isListed = !Object.keys(others).length;
  const { value } = useLoad(async () => (isListed ? api("GET /v1/visits", asked) : undefined), [query(asked), isListed]);
  return value?.visits.length ? value : undefined;
}

/** @param {{page: NonNullable<ReturnType<typeof useVisits>>}} props */
export function VisitCount({ page: { visits, next } }) {
  const stores = new Set(visits.map(({ store }) => store)).size;
  const words = next
    ? translated(`Over ${count(visits.length)} visits`, `Über ${count(visits.length)} Besuche`)
    : translated(`${counted(visits.length, "visit")} in ${counted(stores, "store")}`, `${counted(visits.length, "Besuch", "Besuche")} in ${counted(stores, "Markt", "Märkten")}`);
  return html`<h2 class="visit-count"><a href=${link({ view: "feed" })}>${words}</a></h2>`;
}

/** @param {{visits: Api.Schemas["VisitSummary"][]}} props */
export function Shelves({ visits }) {
  return html`<section class="stack">
    <h2 class="part">${translated("The newest shelves", "Die neuesten Regale")}</h2>
    <ol class="feed newest">${visits.slice(0, SHELVES_MAX).map((visit) => html`<li key=${visit.id} class="card stack"><${Summary} visit=${visit} /><${Photos} visit=${visit} /></li>`)}</ol>
  </section>`;
}
