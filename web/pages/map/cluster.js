// The environments and the servers of the cluster.

import { count, dollars } from "../common/format.js";
import { html } from "../common/preact.js";
import { Icon } from "../common/ui.js";
import { money, verdict } from "./answers.js";
import { go, StoryLink, tell } from "./view.js";

/** @import { Frame } from "./types.js" */

/** @param {{frame: Frame}} props */
export function Environments({ frame }) {
  /** @param {Frame["environments"][0]} environment */
  function row({ name, load, delays, today_usd: today, today_usd_max: cap }) {
    const { tone, words } = verdict(load, delays);
    return html`<tr key=${name}>
      <td><${StoryLink} kind="environment" id=${name} /></td>
      <td><span class="badge ${load.waiting + load.running || tone !== "good" ? tone : ""}">${words}</span></td>
      <td class="number">${count(load.waiting)}</td>
      <td class="number">${count(load.running)}</td>
      <td class="number">${dollars(today)}${cap !== null && html`<small> of ${money(cap)}</small>`}</td>
      <td><button class="link" aria-label="Show only ${name}" title="Show only ${name}" onClick=${() => go({ environment: name })}><${Icon} name="next" /></button></td>
    </tr>`;
  }
  return html`<section class="card panel environments of-moment" aria-label="Environments">
    <header><h2>Environments</h2></header>
    <div class="body">
      <table>
        <thead><tr>
          <th>Name</th><th>Photos</th><th class="number">Waiting</th><th class="number">Running</th><th class="number">Today</th>
          <th><span class="for-readers">Map</span></th>
        </tr></thead>
        <tbody>${frame.environments.map(row)}</tbody>
      </table>
      ${!frame.environments.length && html`<p class="empty">No environment has work or costs.</p>`}
    </div>
  </section>`;
}

/** @param {{frame: Frame}} props */
export function Servers({ frame }) {
  /** @param {Frame["servers"][0]} server */
  const item = ({ id, address, role, silent }) =>
    html`<li key=${id}>
      <button onClick=${() => tell("server", id)}>
        <span><b>Server ${id}</b><small>${address}</small></span>
        <span class="badge ${silent ? "bad" : role === "leader" ? "info" : ""}">${silent ? "silent" : role}</span>
      </button>
    </li>`;
  return html`<section class="card panel servers of-moment" aria-label="Servers">
    <header><h2>Servers</h2><small>as server ${frame.server} sees them</small></header>
    <ul class="body">${frame.servers.map(item)}</ul>
  </section>`;
}
