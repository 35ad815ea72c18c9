// Jobs, workers and pools as tables. They always show the present.

import { api } from "../common/api.js";
import { count, dollars, epoch, moment, percent, price, UNKNOWN } from "../common/format.js";
import { html, useState } from "../common/preact.js";
import { Table } from "../common/table.js";
import { State } from "./machines.js";
import { StoryLink, go, shownEnvironment } from "./view.js";

/** @import { Format } from "../common/format.js" */
/** @import { Ask, Column } from "../common/table.js" */
/** @import { Job, Pool, Worker } from "./types.js" */
/** @import { View } from "./view.js" */

const REFRESH_MS = 3000;

/**
 * A column of numbers that sorts by its field.
 * @param {string} title
 * @param {string} field
 * @param {Format} [format]
 * @returns {Column<any>}
 */
function numbers(title, field, format = count) {
  return { title, sort: field, isNumber: true, width: "6.5rem", cell: (row) => format(row[field]) };
}

/**
 * @param {string} title
 * @param {string} field
 * @returns {Column<any>}
 */
function times(title, field) {
  return { title, sort: field, isNumber: true, width: "9.5rem", cell: (row) => moment(row[field] && epoch(row[field])) };
}

/** @type {Column<{state: string}>} */
const STATE = { title: "State", sort: "state", width: "7rem", cell: (row) => html`<${State} state=${row.state} />` };

/** @type {Column<Job>[]} */
const JOBS = [
  { title: "Job", sort: "id", width: "10rem", cell: (job) => html`<${StoryLink} kind="job" id=${job.id} />` },
  STATE,
  { title: "Name", sort: "name", cell: (job) => job.name || html`<span class="quiet">${job.recogniser}</span>` },
  { title: "Environment", width: "8rem", cell: (job) => job.environment },
  ...["Photos", "Waiting", "Running", "Failed", "Late"].map((title) => ({ ...numbers(title, title.toLowerCase()), width: "5.5rem" })),
  numbers("Cost", "usd", dollars),
  times("Opened", "opened_at"),
  times("Deadline", "deadline_at"),
];

/** @type {Column<Worker>[]} */
const WORKERS = [
  { title: "Worker", sort: "id", width: "14rem", cell: (worker) => html`<${StoryLink} kind="worker" id=${worker.id} />` },
  STATE,
  { title: "Pool", sort: "pool", cell: ({ pool, price }) => (pool && price !== null ? html`<${StoryLink} kind="pool" id=${pool} />` : (pool ?? UNKNOWN)) },
  numbers("Slots", "slots"),
  numbers("Running", "running"),
  numbers("An hour", "price", price),
  numbers("Cost", "usd", dollars),
  times("Since", "since"),
];

/** @type {Column<Pool>[]} */
const POOLS = [
  { title: "Pool", sort: "id", cell: (pool) => html`<${StoryLink} kind="pool" id=${pool.id} />` },
  STATE,
  { title: "Market", sort: "market", width: "7.5rem", cell: (pool) => pool.market },
  numbers("Machines", "machines"),
  numbers("Price", "price", price),
  { ...numbers("On demand", "on_demand_price", price), width: "8rem" },
  { title: "Share", isNumber: true, width: "6rem", cell: ({ price, on_demand_price: full }) => percent(price && full ? price / full : null) },
  { ...numbers("All, an hour", "usd_per_hour", dollars), width: "8rem" },
];

/** Each table's columns, the states that it can be filtered by, and its first order. */
const TABLES = /** @type {const} */ ([
  { name: "jobs", title: "Jobs", columns: JOBS, sort: "id", states: "live open waiting running done cancelled" },
  {
    name: "workers", title: "Workers", columns: WORKERS, sort: "since",
    states: "live pending booting serving draining noticed stopping stopped starting ending ended reclaimed left lost",
  },
  { name: "pools", title: "Pools", columns: POOLS, sort: "machines", states: "open avoided overpriced closed banned" },
]);

/** @param {{view: View}} props */
export function Tables({ view }) {
  const chosen = TABLES.find(({ name }) => name === view.table) ?? TABLES[0];
  return html`<section class="card" id="tables" aria-label="Tables">
    <header>
      <div class="segments" role="group" aria-label="Table">
        ${TABLES.map(({ name, title }) => html`<button aria-pressed=${name === chosen.name} onClick=${() => go({ table: name })}>${title}</button>`)}
      </div>
      ${view.at && html`<small>Tables show the present.</small>`}
    </header>
    <${Rows} key=${chosen.name} ...${chosen} />
  </section>`;
}

/** @param {(typeof TABLES)[number]} props */
function Rows({ name, columns, sort, states }) {
  const [state, setState] = useState("");
  /** @param {{currentTarget: HTMLSelectElement}} event */
  const choose = (event) => setState(event.currentTarget.value);
  return html`<${Table} label=${name} columns=${columns} order=${{ sort, descending: true }} rowKey=${(/** @type {{id: string}} */ row) => row.id}
    load=${(/** @type {Ask} */ ask) => api(`GET /v1/map/${name}`, { environment: shownEnvironment(), ...ask, state })} inputs=${[state]} refreshMs=${REFRESH_MS}
    empty=${state ? `No ${name} are ${state}.` : undefined}>
    <select aria-label="State" value=${state} onChange=${choose}>
      <option value="">Any state</option>
      ${states.split(" ").map((state) => html`<option>${state}</option>`)}
    </select>
  <//>`;
}
