// What links for one person and for a list share.

import { call, callAll, path } from "../common/api.js";
import { html } from "../common/preact.js";

/** @typedef {{name: string, role: string, revoked: boolean, secrets: {id: string, kind: string, expires_at: string}[]}} Person */
/** @typedef {{url: string, qr_svg: string, expires_at: string}} Link */

export const ROLES = ["rep", "reader", "submitter", "operator"];
const HOURS = { "1 hour": 1, "1 day": 24, "3 days": 72, "7 days": 168, "14 days": 336, "30 days": 720, "90 days": 2160 };
const TIME = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short", year: "numeric", hour: "2-digit", minute: "2-digit", timeZoneName: "short" });

/** @returns {Promise<Person[]>} */
export function allPeople() {
  return callAll("/v1/people?limit=1000", "people");
}

/**
 * The one that ends last comes first.
 * @param {Person} [person]
 */
export function unusedLinks(person) {
  return (person?.secrets ?? []).filter(({ kind }) => kind === "link").sort((one, other) => other.expires_at.localeCompare(one.expires_at));
}

/** @param {{expires_at: string}} link */
export function endOf(link) {
  return TIME.format(new Date(link.expires_at));
}

/**
 * @param {string} name
 * @param {string | undefined} role Without one, the person must exist, and keeps hers.
 * @param {FormData} fields Those of {@link Terms}.
 * @param {Person} [person] What is known of her.
 * @returns {Promise<Link>}
 */
export async function makeLink(name, role, fields, person) {
  // First, because that makes room if the environment has all the links that it may have.
  for (const { id } of fields.has("replace") ? unusedLinks(person) : []) {
    await call(path`/v1/tokens/${id}`, { method: "DELETE" }).catch((problem) => problem.status === 404 || Promise.reject(problem));
  }
  return call(path`/v1/people/${name}/links`, { method: "POST", json: { role, seconds: Number(fields.get("hours")) * 3600 } });
}

/** @param {{label: string, role?: string}} props */
export function RoleField({ label, role }) {
  return html`<label class="field">
    <span>${label}</span><select name="role">${ROLES.map((one) => html`<option defaultSelected=${one === role}>${one}</option>`)}</select>
  </label>`;
}

/** @param {{hasUnused: boolean}} props */
export function Terms({ hasUnused }) {
  return html`<label class="field">
      <span>Valid for</span>
      <select name="hours">${Object.entries(HOURS).map(([text, hours]) => html`<option value=${hours} defaultSelected=${text === "7 days"}>${text}</option>`)}</select>
    </label>
    ${hasUnused && html`<label class="row"><input type="checkbox" name="replace" />End earlier links that are still unused</label>`}`;
}
