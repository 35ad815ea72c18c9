// The catalogue's stores, and the form that changes one.

import { api } from "../common/api.js";
import { translated } from "../common/language.js";
import { html, useState } from "../common/preact.js";
import { Confirm, ProblemNotice, useLoad, useSettled } from "../common/ui.js";
import { encode } from "./address.js";
import { StoreName } from "./unvisited.js";
import { DIMENSIONS } from "./words.js";

/** @typedef {Api.Schemas["Store"]} Store */

const STORES_MAX = 24;
const FIELDS = /** @type {[Exclude<keyof Store, "store">, string][]} */ ([
  ["name", "Name"],
  ["rep", DIMENSIONS.rep],
  ["chain", DIMENSIONS.chain],
  ["channel", DIMENSIONS.channel],
  ["region", DIMENSIONS.region],
  ["address", translated("Address", "Adresse")],
  ["city", translated("City", "Ort")],
]);

/** @param {{revision: number, canChange: boolean, onChanged: () => void}} props */
export function Stores({ revision, canChange, onChanged }) {
  const [typed, setTyped] = useState("");
  const search = useSettled(typed.trim());
  const { value, problem } = useLoad(() => api("GET /v1/stores", { search, limit: STORES_MAX }), [search, revision]);
  const label = translated("Search stores", "Märkte suchen");
  return html`<section class="card stack">
    <div class="row spread">
      <h2>${translated("Stores", "Märkte")}</h2>
      <input type="search" aria-label=${label} placeholder=${label} value=${typed} onInput=${(/** @type {{currentTarget: HTMLInputElement}} */ event) => setTyped(event.currentTarget.value)} />
    </div>
    <${ProblemNotice} problem=${problem} />
    <ul class="feed stores">
      ${value?.stores.map((store) => html`<li key=${store.store}>
        <a href="#${encode({ view: "overview", store: store.store })}"><${StoreName} store=${store} /></a>
        <small><bdi>${store.rep}</bdi></small>
        ${canChange && html`<${EditStore} store=${store} onChanged=${onChanged} />`}
      </li>`)}
    </ul>
    ${value?.stores.length === 0 && html`<p class="empty">${translated("No store matches.", "Kein Markt passt.")}</p>`}
    ${value?.next && html`<small>${translated("There are more. Search to find them.", "Es gibt weitere. Bitte die Suche verwenden.")}</small>`}
  </section>`;
}

/**
 * Heads the figures of one store.
 * @param {{number: string, canChange: boolean}} props
 */
export function StoreCard({ number, canChange }) {
  const { value, reload } = useLoad(() => api("GET /v1/stores", { search: number, limit: 500 }), [number]);
  const store = value?.stores.find(({ store }) => store === number);
  return store && html`<div class="card row spread">
    <${StoreName} store=${store} />
    <small><bdi>${[store.chain, store.region, store.rep].filter(Boolean).join(" · ")}</bdi></small>
    ${canChange && html`<${EditStore} store=${store} onChanged=${reload} />`}
  </div>`;
}

/** @param {{store: Store, onChanged: () => void}} props */
function EditStore({ store, onChanged }) {
  const [isOpen, setOpen] = useState(false);
  /** @param {FormData} fields */
  const save = (fields) => {
    // Only what she has changed is sent, so that it overwrites nothing that a colleague has saved meanwhile.
    const changed = FIELDS.filter(([name]) => fields.get(name) !== store[name]).map(([name]) => [name, fields.get(name)]);
    return api("PATCH /v1/stores", {}, { json: { stores: [store.store], ...Object.fromEntries(changed) } }).then(onChanged);
  };
  const title = translated(`Edit store ${store.store}`, `Markt ${store.store} bearbeiten`);
  return html`<button aria-label=${title} onClick=${() => setOpen(true)}>${translated("Edit", "Bearbeiten")}</button>
    ${isOpen &&
    html`<${Confirm} title=${title} verb=${translated("Save", "Speichern")} onConfirm=${save} onClose=${() => setOpen(false)}>
      ${FIELDS.map(([name, label]) => html`<label class="field"><span>${label}</span><input name=${name} defaultValue=${store[name]} /></label>`)}
      <small>${translated("Earlier visits keep what was true then. The next upload of the list of stores replaces this.", "Frühere Besuche behalten die damaligen Angaben. Das nächste Hochladen der Marktliste ersetzt diese Änderung.")}</small>
    <//>`}`;
}
