// All that the cluster and its account hold. The leader asks every region for it, so it is loaded only on request.

import { api } from "../common/api.js";
import { count, counted, dollars, epoch, moment, UNKNOWN } from "../common/format.js";
import { html, useState } from "../common/preact.js";
import { Table } from "../common/table.js";
import { Loading, ProblemNotice, useLoad } from "../common/ui.js";
import { sentence } from "./decisions.js";
import { go } from "./view.js";

/** @import { Ask, Column } from "../common/table.js" */

/**
 * `scheduler/api/src/inventory.rs` explains each field.
 * @typedef {Api.Schemas["InventoryItem"]} Item
 */

const TIMEOUT_MS = 60_000;

/** @type {Record<string, (item: Item) => boolean>} */
const FILTERS = { All: () => true, "Nobody's": (item) => item.stray, Differs: (item) => item.drift.length > 0 };

/** @param {Item} item */
function details({ name, build, recognisers, settings }) {
  const pairs = Object.entries(settings).map(([name, value]) => `${name.replaceAll("_", " ")} ${value}`);
  return [name, build && `build ${build}`, ...recognisers, ...pairs].filter(Boolean).join(" · ");
}

/** @type {Column<Item>[]} */
const COLUMNS = [
  { title: "Kind", sort: "kind", width: "6rem", cell: (item) => item.kind },
  { title: "Region", sort: "region", width: "8.5rem", cell: (item) => item.region ?? UNKNOWN },
  { title: "Id", sort: "id", width: "15rem", cell: (item) => item.id },
  { title: "State", sort: "state", width: "6.5rem", cell: (item) => item.state ?? UNKNOWN },
  {
    title: "Owner", sort: "owner", width: "13rem",
    cell: (item) => item.owner ?? html`<span class=${item.stray ? "badge warn" : "quiet"}>${item.stray ? "nobody" : "unknown"}</span>`,
  },
  {
    title: "A month", sort: "usd_per_month", isNumber: true, width: "7rem",
    cell: ({ usd_per_month: usd, estimated }) => (usd === null ? html`<span class="quiet">unknown</span>` : `${estimated ? "~" : ""}${dollars(usd)}`),
  },
  { title: "Details", cell: (item) => html`${item.drift.map((words) => html`<p class="drift">${sentence(words)}</p>`)}<small>${details(item)}</small>` },
];

/** @param {{day: string}} props `day` is `now` or a date; empty while the inventory is closed. */
export function Inventory({ day }) {
  return html`<section class="card stack" id="inventory" aria-label="Inventory">
    <div class="row spread">
      <h2>Inventory</h2>
      <button aria-expanded=${Boolean(day)} onClick=${() => go({ inventory: day ? "" : "now" })}>${day ? "Hide" : "Show"}</button>
    </div>
    ${day ? html`<${Day} key=${day} day=${day} />` : html`<p class="quiet">Machines, volumes, images, snapshots, addresses and buckets in all regions.</p>`}
  </section>`;
}

/** @param {{day: string}} props */
function Day({ day }) {
  const load = () => api("GET /v1/inventory", { at: day === "now" ? "" : day }, { signal: AbortSignal.timeout(TIMEOUT_MS) });
  const { value, problem } = useLoad(load, []);
  const [filter, setFilter] = useState("All");
  if (!value) return problem ? html`<${ProblemNotice} problem=${problem} />` : html`<${Loading} height="24rem" label="Loading the inventory" />`;

  const { at, regions, gaps, items, days } = value;
  const shown = items.filter(FILTERS[filter]);
  /** @param {{currentTarget: HTMLSelectElement}} event */
  const choose = (event) => go({ inventory: event.currentTarget.value });
  return html`<p>${total(shown)} <span class="quiet">${counted(regions.length, "region")} asked on ${moment(epoch(at))} UTC.</span></p>
    ${gaps.length > 0 &&
    html`<div class="notice ${gaps.some((gap) => gap.own) ? "bad" : "warn"}" role="status">
      This list is incomplete.${gaps.map((gap) => html`<small>${gap.words}</small>`)}
    </div>`}
    <${Table} label="items" columns=${COLUMNS} rowKey=${(/** @type {Item} */ item) => `${item.kind} ${item.id}`} inputs=${[filter]}
      load=${async (/** @type {Ask} */ ask) => page(shown, ask)} empty=${gaps.length ? "None among those that were listed." : "None."}>
      <div class="segments" role="group" aria-label="Filter">
        ${Object.entries(FILTERS).map(([name, test]) => html`<button aria-pressed=${name === filter} onClick=${() => setFilter(name)}>${name} ${count(items.filter(test).length)}</button>`)}
      </div>
      <select aria-label="Day" value=${day} onChange=${choose}>
        <option value="now">Now</option>
        ${[...days].reverse().map((day) => html`<option>${day}</option>`)}
      </select>
    <//>`;
}

/**
 * How many items there are, and what they cost.
 * @param {Item[]} items
 */
function total(items) {
  const costs = items.flatMap((item) => item.usd_per_month ?? []);
  const [all, unknown] = [counted(items.length, "item"), items.length - costs.length];
  if (!costs.length) return unknown ? `${all} of unknown cost.` : `${all}.`;
  const usd = dollars(costs.reduce((sum, cost) => sum + cost));
  return html`${all}, <b>${usd} a month</b>${unknown ? `, without ${count(unknown)} of unknown cost` : ""}.`;
}

/**
 * Searches, sorts and cuts, as the server does for the other tables.
 * @param {Item[]} items
 * @param {Ask} ask
 */
function page(items, { search, sort, descending, offset, limit }) {
  const text = (/** @type {Item} */ item) => [item.kind, item.region, item.id, item.state, item.owner, details(item), ...item.drift].join(" ");
  const rows = items.filter((item) => text(item).toLowerCase().includes(search.toLowerCase()));
  const key = (/** @type {any} */ item) => item[sort] ?? (sort === "usd_per_month" ? -1 : "");
  if (sort) rows.sort((a, b) => (Number(key(a) > key(b)) - Number(key(a) < key(b))) * (descending ? -1 : 1));
  return { rows: rows.slice(offset, offset + limit), total: rows.length };
}
