// What links for one person and for a list share.

import { api, apiAll } from "../common/api.js";
import { translated } from "../common/language.js";
import { html } from "../common/preact.js";

/** @typedef {Api.Schemas["Person"]} Person */
/** @typedef {Api.Schemas["Link"]} Link */

export const ROLES = ["rep", "reader", "submitter", "operator"];
/** @type {Record<string, string>} */
const DUTIES = translated(
  { rep: "visits stores", reader: "sees head office’s figures", submitter: "sees the figures, and visits stores", operator: "also manages people, catalogue and settings" },
  { rep: "besucht Märkte", reader: "sieht die Kennzahlen der Zentrale", submitter: "sieht die Kennzahlen und besucht Märkte", operator: "verwaltet auch Personen, Katalog und Einstellungen" },
);
const HOURS = translated(
  { 1: "1 hour", 24: "1 day", 72: "3 days", 168: "7 days", 336: "14 days", 720: "30 days", 2160: "90 days" },
  { 1: "1 Stunde", 24: "1 Tag", 72: "3 Tage", 168: "7 Tage", 336: "14 Tage", 720: "30 Tage", 2160: "90 Tage" },
);
const TIME = new Intl.DateTimeFormat(translated("en-GB", "de"), { day: "numeric", month: "short", year: "numeric", hour: "2-digit", minute: "2-digit", timeZoneName: "short" });

/** @param {Person} person */
export const hasLeft = (person) => person.revoked || person.account === "refused";

/** @returns {Promise<Person[]>} */
export function allPeople() {
  return apiAll("GET /v1/people", { limit: 1000 }, (page) => page.people);
}

/**
 * The one that ends last comes first.
 * @param {Person} [person]
 */
export function unusedLinks(person) {
  return (person?.secrets ?? []).filter(({ kind }) => kind === "link").sort((one, other) => other.expires_at.localeCompare(one.expires_at));
}

/** @param {Pick<Link, "expires_at">} link */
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
    await api("DELETE /v1/tokens/{id}", { id }).catch((problem) => problem.status === 404 || Promise.reject(problem));
  }
  return api("POST /v1/people/{name}/links", { name: person?.id ?? name }, { json: { role, seconds: Number(fields.get("hours")) * 3600 } });
}

/** @param {{label: string, role?: string}} props */
export function RoleField({ label, role }) {
  return html`<label class="field">
    <span>${label}</span><select name="role">${ROLES.map((one) => html`<option value=${one} defaultSelected=${one === role}>${one}: ${DUTIES[one]}</option>`)}</select>
  </label>`;
}

/** @param {{hasUnused: boolean}} props */
export function Terms({ hasUnused }) {
  return html`<label class="field">
      <span>${translated("Valid for", "Gültig für")}</span>
      <select name="hours">${Object.entries(HOURS).map(([hours, text]) => html`<option value=${hours} defaultSelected=${hours === "168"}>${text}</option>`)}</select>
    </label>
    ${hasUnused && html`<label class="row"><input type="checkbox" name="replace" />${translated("End earlier links that are still unused", "Frühere unbenutzte Links ungültig machen")}</label>`}`;
}
