// What a pack can be called: the likeliest products, any other by a search, or none.

import { api } from "../common/api.js";
import { html, useState } from "../common/preact.js";
import { ProblemNotice, useLoad, useSettled } from "../common/ui.js";
import { Picture } from "./photos.js";
import { texts } from "./texts.js";

/** @import { Pack, PackList } from "./packs.js" */
/** @typedef {Pick<PackList["products"][0], "sku" | "name" | "size" | "pictures">} Product */

const PRODUCTS_MAX = 8;
/** So many of the nearest packs lend their products, after the pack's own candidates. */
const NEIGHBOURS = 3;

/**
 * @param {Pack} pack
 * @param {PackList} list
 */
function likeliest({ place, sku, candidates = [] }, { packs, products }) {
  const distance = (/** @type {Pack} */ one) => Math.hypot(one.place.box[0] - place.box[0], one.place.box[3] - place.box[3]);
  const near = packs.filter((one) => one.place.job === place.job && one.place.task === place.task).sort((a, b) => distance(a) - distance(b));
  const skus = new Set([sku, ...candidates, ...near.slice(0, NEIGHBOURS).map((one) => one.sku)]);
  return [...skus].flatMap((sku) => products.filter((one) => one.sku === sku));
}

/** @param {{pack: Pack, list: PackList, isBusy?: boolean, onChoose: (label: string, sku?: string) => void}} props */
export function Chooser({ pack, list, isBusy, onChoose }) {
  const none = (/** @type {string} */ label) => html`<button disabled=${isBusy} onClick=${() => onChoose(label)}>${texts.label[label]}</button>`;
  return html`<div class="choices">${none("not-in-catalogue")}${!pack.isNew && [none("other-category"), none("not-a-pack")]}</div>
    <${ProductSearch} first=${likeliest(pack, list)} isBusy=${isBusy} onChoose=${(/** @type {Product} */ { sku }) => onChoose("product", sku)} />`;
}

/** @param {{first?: Product[], isBusy?: boolean, onChoose: (product: Product) => void}} props `first` are shown until she types. */
export function ProductSearch({ first = [], isBusy, onChoose }) {
  const [typed, setTyped] = useState("");
  const search = useSettled(typed.trim());
  const load = async () => (search ? api("GET /v1/products", { search, limit: PRODUCTS_MAX }) : undefined);
  const { value: found, problem } = useLoad(load, [search]);
  const products = found?.products ?? first;
  /** @param {{currentTarget: HTMLInputElement}} event */
  const type = (event) => setTyped(event.currentTarget.value);
  return html`<input type="search" maxlength="60" aria-label=${texts.search} placeholder=${texts.search} value=${typed} onInput=${type} />
    <${ProblemNotice} problem=${problem} />
    <ul class="product-list">
      ${products.map(
        ({ sku, name, size, pictures }, at) => html`<li key=${sku}><button disabled=${isBusy} onClick=${() => onChoose(products[at])}>
          <${Picture} digest=${pictures[0]} /><span><bdi>${name || sku}</bdi><small>${[sku, size].filter(Boolean).join(" · ")}</small></span>
        </button></li>`,
      )}
    </ul>
    ${found?.next && html`<small>${texts.moreMatches}</small>`}
    ${found && !products.length && html`<p class="empty">${texts.noMatch}</p>`}`;
}
