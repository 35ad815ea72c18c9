// The choice of the store, which opens a visit. Her stores are on the phone, so the search works without a network.

import { api, apiAll, endpoint, path } from "../common/api.js";
import { now } from "../common/clock.js";
import { html, useState } from "../common/preact.js";
import { folded, searchFor } from "../common/search.js";
import { access, person } from "../common/session.js";
import { keep, kept } from "../common/storage.js";
import { Dialog, Icon, Loading, useLoad, useSettled } from "../common/ui.js";
import { newId, timeOf } from "./camera.js";
import { recall, remember, useCopy } from "./copies.js";
import { enqueue } from "./outbox.js";
import { Screen } from "./screen.js";
import { movePhotos } from "./stranded.js";
import { texts } from "./texts.js";

/** @typedef {Api.AtLeast<Api.Schemas["Store"], "store">} Store */

const RECENT_MAX = 300;
const SHOWN_MAX = 50;
/** The phone keeps all her own stores, and this many of the catalogue: about 1 MB. */
const KEPT_MAX = 5000;
/** A catalogue of more than one page is fetched again after this time. */
const KEPT_FRESH_MS = 12 * 3600 * 1000;
const PAGE_ROWS = 1000;

/**
 * The stores on the phone. They are fetched when the page loads, since the first search may be in a dead spot.
 * @param {string} rep
 * @param {unknown} version Her own stores are fetched again when this changes.
 * @returns {{hers: Store[], catalogue: Store[]}}
 */
export function useStores(rep, version) {
  const hers = useCopy("own stores", version, () => apiAll("GET /v1/stores", { rep, limit: PAGE_ROWS }, (page) => page.stores));
  const fetched = useLoad(async () => {
    if ((await recall("stores", KEPT_FRESH_MS))?.length > PAGE_ROWS) return undefined;
    const stores = await apiAll("GET /v1/stores", { limit: PAGE_ROWS }, (page) => page.stores, KEPT_MAX);
    remember("stores", stores);
    return stores;
  }, []);
  const copy = useLoad(() => recall("stores"), []);
  return { hers: hers.value ?? [], catalogue: fetched.value ?? copy.value ?? [] };
}

/** @returns {Store[]} The stores that she has visited, the latest first. */
function recent() {
  return kept(`stores ${person}`) ?? [];
}

/** @param {string} number */
export function storeName(number) {
  return recent().find(({ store }) => store === number)?.name || number;
}

/** The date where the phone is, such as 2026-12-28. */
export function localDay(daysAhead = 0, time = now()) {
  const today = new Date(time);
  return new Date(Date.UTC(today.getFullYear(), today.getMonth(), today.getDate() + daysAhead)).toISOString().slice(0, 10);
}

/**
 * @param {Store} chosen
 * @param {string} from A deleted visit whose photos and day it gets; may be empty.
 */
async function openVisit(chosen, from) {
  const visit = newId();
  /** @satisfies {Api.Schemas["NewVisit"]} */
  const json = { store: chosen.store, date: localDay(0, timeOf(from)) };
  await enqueue({ visit, kind: "open", ...endpoint("PUT /v1/visits/{id}", { id: visit }), json });
  if (from) await movePhotos(from, visit);
  const stores = [chosen, ...recent().filter(({ store }) => store !== chosen.store)];
  // A number that she typed must not look like a known store next time.
  if (access === "granted" && "name" in chosen) keep(`stores ${person}`, stores.slice(0, RECENT_MAX));
  location.replace(path`#visit=${visit}`);
}

/** @param {string} number */
const plainNumber = (number) => folded(number).replace(/^0+/, "");

/** @param {{hers: Store[], catalogue: Store[], from: string}} props */
export function StorePicker({ hers, catalogue, from }) {
  const [typed, setTyped] = useState("");
  const [isOpening, setOpening] = useState(false);
  const [isAsking, setAsking] = useState(false);
  const search = useSettled(typed.trim());
  const { value: answer, problem } = useLoad(async () => ({ search, ...(await api("GET /v1/stores", { search, limit: SHOWN_MAX })) }), [search]);
  const value = answer?.search === search ? answer : undefined;
  const hasWords = searchFor(search);
  /** @param {Store} store */
  const matches = ({ store, name, chain, address, city }) => hasWords(store, name, chain, address, city);
  const own = hers.filter(matches);
  // A whole number finds its store, however many others contain it.
  const isExact = (/** @type {Store} */ { store }) => search !== "" && plainNumber(store) === plainNumber(search);
  const exact = [...hers, ...catalogue].filter(isExact);
  /** @type {Store[]} */
  const found = value?.stores.length ? value.stores : catalogue.filter(matches);
  const stores = [...new Map([...own, ...exact, ...recent().filter(matches), ...found, ...own].map((store) => [store.store, store])).values()];
  const others = stores.slice(own.length, own.length + SHOWN_MAX);
  // A new store's number may be a part of a listed one.
  const isUnlisted = !stores.length || (/^\S*\d\S*$/.test(search) && !stores.some(isExact) && !value?.next);

  const choose = (/** @type {Store} */ store) => {
    setOpening(true);
    openVisit(store, from);
  };
  /** @type {(store: Store, name?: string, onClick?: () => void) => unknown} */
  const row = (store, name = store.name || store.store, onClick = () => choose(store)) =>
    html`<li key=${store.store}>
      <button class="card row spread" disabled=${isOpening} onClick=${onClick}>
        <span class="name">
          <b><bdi>${name}</bdi></b><small><bdi>${[store.store, store.chain].filter(Boolean).join(" · ")}</bdi></small>
          <small><bdi>${[store.address, store.city].filter(Boolean).join(", ")}</bdi></small>
        </span>
        <${Icon} name="next" />
      </button>
    </li>`;
  const field = html`<input type="search" aria-label=${texts.findStore} placeholder=${texts.findStore} value=${typed}
    onInput=${(/** @type {{currentTarget: HTMLInputElement}} */ event) => setTyped(event.currentTarget.value)} />`;
  return html`<${Screen} title=${texts.whichStore} problem=${problem}>
    ${field}
    ${own.length > 0 &&
    html`<h2>${texts.ownStores}</h2>
      <ul class="stack stores">${own.map((store) => row(store))}</ul>
      ${others.length > 0 && html`<h2>${texts.otherStores}</h2>`}`}
    <ul class="stack stores">
      ${others.map((store) => row(store))}
      ${search && isUnlisted && (value || problem) && row({ store: search }, texts.notListed, () => setAsking(true))}
    </ul>
    ${(value?.next || stores.length > own.length + SHOWN_MAX) && html`<p class="quiet">${texts.moreStores}</p>`}
    ${isAsking &&
    html`<${Dialog} title=${texts.notListed} closeLabel=${texts.close} onClose=${() => setAsking(false)}>
      <p>${(value ? texts.notInCatalogue : texts.notOnPhone)(search)} ${texts.onlyIfNumber}</p>
      <div class="choices">
        <button disabled=${isOpening} onClick=${() => choose({ store: search })}>${texts.useNumber}</button>
        <button class="primary" onClick=${() => setAsking(false)}>${texts.searchAgain}</button>
      </div>
    <//>`}
    ${!stores.length && !value && !problem && html`<${Loading} label=${texts.loading} />`}
    ${!search && !stores.length && (value || problem) && html`<p class="empty">${texts.typeNumber}</p>`}
  <//>`;
}
