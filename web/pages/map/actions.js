// What a reader may change from the map. The servers check each call; the page only leaves out what they would refuse.

import { api } from "../common/api.js";
import { counted } from "../common/format.js";
import { html, useState } from "../common/preact.js";
import { Confirm } from "../common/ui.js";
import { shownEnvironment, tell } from "./view.js";

/** @import { Children } from "../common/ui.js" */
/** @import { Frame, Job, Pool, Story, Worker } from "./types.js" */

/**
 * @typedef {object} Action
 * @property {string} verb
 * @property {string} title The question that confirms it.
 * @property {string} effect
 * @property {Children} [fields]
 * @property {(fields: FormData) => Promise<unknown>} run
 */

const WHY = html`<label class="field"><span>Why? Others will read this.</span><input name="why" required maxlength="200" autofocus /></label>`;
const HOW_LONG = html`<label class="field"><span>For how long?</span>
  <select name="seconds"><option value="3600">An hour</option><option value="86400">A day</option><option value="604800">A week</option></select>
</label>`;

/**
 * @param {Frame} live
 * @returns {Action}
 */
export function freezeOrThaw(live) {
  if (live.holds.some((hold) => hold.kind !== "shortage")) {
    return { verb: "Thaw", title: "Thaw buying?", effect: "The cluster buys and releases machines again.", run: () => api("POST /v1/fleet/thaw") };
  }
  return {
    verb: "Freeze",
    title: "Freeze buying?",
    effect: "The cluster buys and releases no machines until somebody thaws it. Those that run go on, and photos may be late.",
    fields: WHY,
    run: (fields) => api("POST /v1/fleet/freeze", {}, { json: { why: String(fields.get("why")) } }),
  };
}

/**
 * What a role can do about the subject of a story, in its present state.
 * @param {string} role
 * @param {string} kind
 * @param {string} id
 * @param {Story} story
 * @returns {Promise<Action | undefined>}
 */
export async function actionFor(role, kind, id, story) {
  if (kind === "job" && ["submitter", "operator", "admin"].includes(role)) {
    const environment = story.links.find((link) => link.kind === "environment")?.id ?? "";
    const headers = { "Rebound-Environment": environment };
    return ofJob(await api("GET /v1/jobs/{id}", { id }, { headers }), headers);
  }
  if (role !== "admin" || (kind !== "worker" && kind !== "pool")) return undefined;
  const { rows } = await api(`GET /v1/map/${kind}s`, { environment: shownEnvironment(), search: id, limit: 500 });
  const row = rows.find((row) => row.id === id);
  return row && (kind === "worker" ? ofWorker(/** @type {Worker} */ (row)) : ofPool(/** @type {Pool} */ (row)));
}

/**
 * @param {Api.Schemas["Job"]} job
 * @param {Record<string, string>} headers
 * @returns {Action | undefined}
 */
function ofJob({ id, state, failed }, headers) {
  const post = (/** @type {"cancel" | "retry"} */ verb) => api(`POST /v1/jobs/{id}/${verb}`, { id }, { headers });
  if (state !== "done" && state !== "cancelled") {
    const effect = "Its photos that have no result yet will get none. This cannot be undone.";
    return { verb: "Cancel job", title: `Cancel job ${id}?`, effect, run: () => post("cancel") };
  }
  if (!failed) return undefined;
  const effect = `A new job runs its ${counted(failed, "failed photo")} again.`;
  return { verb: "Retry", title: `Retry job ${id}?`, effect, run: () => post("retry").then((job) => tell("job", job.id)) };
}

/**
 * @param {Worker} worker
 * @returns {Action | undefined}
 */
function ofWorker({ id: worker, state, price }) {
  const isBought = price !== null;
  if (state === "serving") {
    const after = isBought ? "The cluster releases its machine." : "To bring it back, you must start its agent again.";
    const effect = `It finishes the photos that it works on, hands back the rest, and ends. ${after}`;
    return { verb: "Drain", title: `Drain ${worker}?`, effect, run: () => api("POST /v1/fleet/drain", {}, { json: { worker } }) };
  }
  if (state !== "draining" || isBought) return undefined;
  return { verb: "Resume", title: `Resume ${worker}?`, effect: "It gets photos again.", run: () => api("POST /v1/fleet/resume", {}, { json: { worker } }) };
}

/**
 * @param {Pool} pool
 * @returns {Action}
 */
function ofPool({ id: pool, state }) {
  if (state === "banned") {
    return { verb: "Lift the ban", title: "Lift the ban?", effect: `The cluster may buy in ${pool} again.`, run: () => api("POST /v1/fleet/unban", {}, { json: { pool } }) };
  }
  return {
    verb: "Ban",
    title: "Ban this pool?",
    effect: `The cluster buys nothing in ${pool} until the ban ends.`,
    fields: [WHY, HOW_LONG],
    run: (fields) => api("POST /v1/fleet/ban", {}, { json: { pool, why: String(fields.get("why")), seconds: Number(fields.get("seconds")) } }),
  };
}

/**
 * A button that asks first. The question stays as it was asked, also if the subject changes meanwhile.
 * @param {{action: Action, isDisabled?: boolean, onDone?: () => void}} props
 */
export function ActionButton({ action, isDisabled, onDone }) {
  const [asked, setAsked] = useState(/** @type {Action | null} */ (null));
  return html`<button class="action" disabled=${isDisabled} onClick=${() => setAsked(action)}>${action.verb}</button>
    ${asked &&
    html`<${Confirm} title=${asked.title} verb=${asked.verb} onClose=${() => setAsked(null)}
      onConfirm=${(/** @type {FormData} */ fields) => asked.run(fields).then(onDone)}>
      <p>${asked.effect}</p>
      ${asked.fields}
    <//>`}`;
}
