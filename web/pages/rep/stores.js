// The choice of the store, which opens a visit. Without a network, the rep's own and recent stores and a typed number work.

import { path, query } from "../common/api.js";
import { html, useState } from "../common/preact.js";
import { Icon, Loading, useSettled } from "../common/ui.js";
import { newId } from "./camera.js";
import { useCopy } from "./copies.js";
import { enqueue } from "./outbox.js";
import { Screen } from "./screen.js";
import { texts } from "./texts.js";

/** @typedef {{store: string, name?: string, chain?: string, address?: string, city?: string}} Store */

const RECENT_MAX = 300;
const SHOWN_MAX = 50;
const OWN_MAX = 1000;

/** @returns {Store[]} The stores that she has visited, the latest first. */
function recent() {
  return JSON.parse(localStorage.getItem(`stores ${localStorage.getItem("person")}`) ?? "[]");
}

/** @param {string} number */
export function storeName(number) {
  return recent().find(({ store }) => store === number)?.name || number;
}

/** The date where the phone is, such as 2026-12-28. */
export function localDay(daysAhead = 0) {
  const now = new Date();
  return new Date(Date.UTC(now.getFullYear(), now.getMonth(), now.getDate() + daysAhead)).toISOString().slice(0, 10);
}

/** @param {Store} chosen */
async function openVisit(chosen) {
  const visit = newId();
  const json = { store: chosen.store, date: localDay() };
  await enqueue({ visit, kind: "open", method: "PUT", url: path`/v1/visits/${visit}`, json });
  const stores = [chosen, ...recent().filter(({ store }) => store !== chosen.store)];
  localStorage.setItem(`stores ${localStorage.getItem("person")}`, JSON.stringify(stores.slice(0, RECENT_MAX)));
  location.replace(path`#visit=${visit}`);
}

/** @param {{rep: string}} props */
export function StorePicker({ rep }) {
  const [typed, setTyped] = useState("");
  const [isOpening, setOpening] = useState(false);
  const search = useSettled(typed.trim());
  const { value, problem } = useCopy(`/v1/stores${query({ search, limit: SHOWN_MAX })}`);
  const { value: hers } = useCopy(`/v1/stores${query({ rep, limit: OWN_MAX })}`);
  /** @param {Store} store */
  const matches = ({ store, name, chain, address, city }) => {
    const text = [store, name, chain, address, city].join(" ").toLowerCase();
    return search.toLowerCase().split(/\s+/).every((word) => text.includes(word));
  };
  /** @type {Store[]} */
  const own = (hers?.stores ?? []).filter(matches);
  /** @type {Store[]} */
  const found = (value?.stores ?? []).filter((/** @type {Store} */ store) => !problem || matches(store));
  const stores = [...new Map([...own, ...recent().filter(matches), ...found, ...own].map((store) => [store.store, store])).values()];
  const others = stores.slice(own.length, own.length + SHOWN_MAX);

  const choose = (/** @type {Store} */ store) => {
    setOpening(true);
    openVisit(store).catch(() => {
      setOpening(false);
      alert(texts.phoneFull);
    });
  };
  /** @type {(store: Store, name?: string) => unknown} */
  const row = (store, name = store.name || store.store) =>
    html`<li key=${store.store}>
      <button class="card row spread" disabled=${isOpening} onClick=${() => choose(store)}>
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
      ${search && !stores.length && (value || problem) && row({ store: search }, texts.useNumber)}
    </ul>
    ${!value && !problem && html`<${Loading} label=${texts.loading} />`}
    ${!search && !stores.length && (value || problem) && html`<p class="empty">${texts.typeNumber}</p>`}
  <//>`;
}
