// The stores of the catalogue that nobody has visited in a week or a month.

import { api, query } from "../common/api.js";
import { count, counted } from "../common/format.js";
import { translated } from "../common/language.js";
import { html } from "../common/preact.js";
import { Loading, ProblemNotice, useLoad } from "../common/ui.js";
import { link } from "./address.js";
import { PeriodPicker, TextFilter } from "./filters.js";
import { firstDay, isDay, periodEnd, periodName } from "./periods.js";

/** @import { Values } from "./address.js" */
/** @typedef {Api.Schemas["Store"]} Store */

const STORES_MAX = 60;

/** @param {{store: Store}} props */
export function StoreName({ store: { store, name, address, city } }) {
  return html`<span class="name"><b><bdi>${name || store}</bdi></b><small><bdi>${[store, address, city].filter(Boolean).join(" · ")}</bdi></small></span>`;
}

/** @param {{address: Values}} props */
export function Unvisited({ address }) {
  const { rep, search, cursor, at = "" } = address;
  const period = address.period === "week" ? "week" : "month";
  const newest = firstDay(period, new Date().toISOString());
  const from = isDay(at) ? firstDay(period, at) : newest;
  const to = periodEnd(period, from);
  const load = () => api("GET /v1/unvisited-stores", { from, to, rep, search, cursor, limit: STORES_MAX });
  const { value, problem } = useLoad(load, [query({ from, to, rep, search, cursor })]);
  return html`<header class="head">
      <div><h1>${translated("Not visited", "Nicht besucht")}</h1><p class="quiet">${translated(`Stores without a finished visit in ${periodName(period, from)}.`, `Märkte ohne abgeschlossenen Besuch im Zeitraum ${periodName(period, from)}.`)}</p></div>
      <${PeriodPicker} question=${{ period, to: from }} newest=${newest} />
    </header>
    <div class="row">
      <${TextFilter} label=${translated("Rep", "Außendienst")} name="rep" value=${rep} />
      <${TextFilter} label=${translated("Name, chain or city", "Name, Kette oder Ort")} name="search" value=${search} />
    </div>
    <${ProblemNotice} problem=${problem} />
    ${!value && !problem && html`<${Loading} height="24rem" />`}
    ${value &&
    html`<h2 role="status">${value.of ? translated(`${count(value.unvisited)} of ${counted(value.of, "store")}`, `${count(value.unvisited)} von ${counted(value.of, "Markt", "Märkten")}`) : translated("The catalogue has no such store.", "Im Katalog steht kein solcher Markt.")}</h2>
      <ul class="feed">
        ${value.stores.map((one) => html`<li key=${one.store} class="card row spread"><${StoreName} store=${one} /><span class="badge"><bdi>${one.rep || translated("No rep", "Nicht zugeordnet")}</bdi></span></li>`)}
      </ul>
      <div class="row">
        ${cursor && html`<a class="button" href=${link({ cursor: undefined })}>${translated("First stores", "Erste Märkte")}</a>`}
        ${value.next && html`<a class="button" href=${link({ cursor: value.next })}>${translated("More stores", "Weitere Märkte")}</a>`}
      </div>`}`;
}
