// Searches the products of the catalogue, and shows their pictures.

import { api, path, withPerson } from "../common/api.js";
import { translated } from "../common/language.js";
import { html, useState } from "../common/preact.js";
import { useLoad, useSettled } from "../common/ui.js";

/** @typedef {Api.Schemas["Product"]} Product */

/**
 * A search box, and one page of what it finds. `turn` goes to the next page with 1, and back with -1.
 * @param {number} limit Products on a page.
 * @param {string} [first] What the box has at first.
 */
export function useProducts(limit, first = "") {
  const [typed, setTyped] = useState(first);
  const search = useSettled(typed.trim());
  const [turned, setTurned] = useState({ search, cursors: /** @type {string[]} */ ([]) });
  const cursors = turned.search === search ? turned.cursors : [];
  const cursor = cursors.at(-1);
  const load = () => api("GET /v1/products", { search, cursor, limit });
  const { value: page, problem, isLoading } = useLoad(load, [search, cursor]);
  /** @param {{currentTarget: HTMLInputElement}} event */
  const type = (event) => setTyped(event.currentTarget.value);
  return {
    box: html`<input type="search" maxlength="60" aria-label=${translated("Search products", "Produkte suchen")} placeholder=${translated("Search products", "Produkte suchen")} value=${typed} onInput=${type} />`,
    page,
    problem,
    empty: search ? translated(`No product matches “${search}”.`, `Kein Produkt passt zu „${search}“.`) : translated("The catalogue has no products.", "Der Katalog hat keine Produkte."),
    isFirst: !cursor,
    /** @param {1 | -1} step */
    turn(step) {
      if (isLoading) return;
      setTurned({ search, cursors: step > 0 && page?.next ? [...cursors, page.next] : cursors.slice(0, -1) });
    },
  };
}

/**
 * A product's picture and words.
 * @param {{product: Product, isLarge?: boolean}} props
 */
export function ProductFace({ product: { sku, name, brand, category, size, pictures }, isLarge }) {
  return html`${pictures.length
      ? html`<img class="shot" loading="lazy" alt="" src=${withPerson(path`/v1/pictures/${pictures[0]}` + (isLarge ? "" : "?size=tiny"))} />`
      : html`<small class="shot none">${translated("No picture", "Kein Bild")}</small>`}
    <b><bdi>${name || sku}</bdi></b>
    <small><bdi>${[sku, brand, category, !name.includes(size) && size].filter(Boolean).join(" · ")}</bdi></small>`;
}
