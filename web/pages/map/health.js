// The verdict of `rebound check`, and the parts of the cloud that are avoided.

import { clock, epoch } from "../common/format.js";
import { html } from "../common/preact.js";
import { sentence } from "./decisions.js";

/** @import { Frame } from "./types.js" */

/** @type {Record<string, string>} */
const TONES = { OK: "good", WARNING: "warn", CRITICAL: "bad" };

/** @param {{frame: Frame}} props */
export function Health({ frame: { verdict, avoided = [] } }) {
  const state = verdict?.state ?? "Not known";
  const reasons = verdict?.reasons ?? [];
  return html`<div class="health">
    <section class="card panel of-moment" aria-label="Health">
      <header><h2>Health</h2><span class="badge ${TONES[state] ?? ""}">${state}</span></header>
      <div class="body" tabindex="0">
        ${state === "OK" && html`<p>Nothing needs a person.</p>`}
        ${reasons.map((reason) => html`<p>${sentence(reason)}</p>`)}
      </div>
    </section>
    <section class="card panel of-moment" aria-label="Avoided">
      <header><h2>Avoided</h2></header>
      <div class="body" tabindex="0">
        ${!avoided.length && html`<p>No part of the cloud is avoided.</p>`}
        ${avoided.map(({ part, why, retry_at: retry }) => html`<p key=${part}><b>${part}</b>: ${why}. Tried again from ${clock(epoch(retry))}, if machines are wanted.</p>`)}
      </div>
    </section>
  </div>`;
}
