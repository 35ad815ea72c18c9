// The form with a provider's settings. It tests them, and shows whom they lock out before it saves them.

import { Problem, api } from "../common/api.js";
import { beginAttempt } from "../common/company.js";
import { counted } from "../common/format.js";
import { translated } from "../common/language.js";
import { html, useState } from "../common/preact.js";
import { Confirm, ProblemNotice } from "../common/ui.js";
import { ROLES } from "../home/links.js";
import { Field } from "./parts.js";

/** @typedef {Api.Schemas["Provider"]} Settings */
/** @typedef {Api.Schemas["AccessChange"]} AccessChange */

/** So many of the people whom a change concerns are named. */
const NAMED_MAX = 50;

/**
 * @param {FormData} fields
 * @returns {Settings}
 */
function settingsOf(fields) {
  const text = (/** @type {string} */ name) => String(fields.get(name)).trim();
  const words = (/** @type {string} */ name) => text(name).split(/[\s;]+/).filter(Boolean);
  const groups = (/** @type {string} */ role) => text(role).split(";").map((group) => group.trim()).filter(Boolean);
  return {
    issuer: text("issuer"),
    client_id: text("client_id"),
    client_secret: text("client_secret"),
    roles: Object.fromEntries(ROLES.flatMap((role) => groups(role).map((group) => [group, role]))),
    default_role: text("default_role"),
    domain: text("domain"),
    name_claim: text("name_claim"),
    role_claim: text("role_claim"),
    scopes: words("scopes"),
    audiences: words("audiences"),
    authority: text("authority"),
    check_seconds: Math.round(Number(text("minutes")) * 60),
    grace_seconds: Math.round(Number(text("hours")) * 3600),
  };
}

/** @param {{title: string, environment: string, provider?: Settings | null, onClose: () => void}} props */
export function ProviderForm({ title, environment, provider, onClose }) {
  const [problem, setProblem] = useState(/** @type {Problem | undefined} */ (undefined));
  const [warning, setWarning] = useState(/** @type {{json: Settings, changes: AccessChange[]} | undefined} */ (undefined));
  /** @param {FormData} fields */
  async function save(fields) {
    const json = settingsOf(fields);
    const { changes } = await api("PUT /v1/environment/provider", { dry_run: true }, { json });
    if (changes.length) {
      setWarning({ json, changes });
      throw new Problem(409, translated("Nothing is saved yet.", "Noch ist nichts gespeichert."));
    }
    await api("PUT /v1/environment/provider", {}, { json });
  }
  /** @param {{currentTarget: HTMLButtonElement}} event */
  async function test({ currentTarget: { form } }) {
    if (!form?.reportValidity()) return;
    // A browser opens a tab only straight after a tap. This one keeps the form.
    const tab = open();
    try {
      if (!tab) throw new Problem(400, translated("Allow this page to open a tab.", "Bitte dieser Seite erlauben, einen Tab zu öffnen."));
      tab.opener = null;
      tab.location.href = await beginAttempt({ environment, asked: { test: settingsOf(new FormData(form)) }, target: "/" });
      setProblem(undefined);
    } catch (error) {
      tab?.close();
      setProblem(Problem.from(error));
    }
  }
  const groupsOf = (/** @type {string} */ role) => Object.entries(provider?.roles ?? {}).flatMap(([group, given]) => (given === role ? [group] : [])).join("; ");
  const testButton = html`<button type="button" onClick=${test}>${translated("Test a sign-in", "Anmeldung testen")}</button><${ProblemNotice} problem=${problem} />`;
  return html`<${Confirm} title=${title} verb=${translated("Save", "Speichern")} besides=${testButton} onConfirm=${save} onClose=${onClose}>
      <${Field} label=${translated("Issuer", "Aussteller (Issuer)")} name="issuer" type="url" required defaultValue=${provider?.issuer} />
      <${Field} label=${translated("Client ID", "Client-ID")} name="client_id" required defaultValue=${provider?.client_id} />
      <${Field} label=${translated("Client secret", "Client-Secret")} name="client_secret" type="password" autocomplete="new-password" required=${!provider} placeholder=${provider && translated("It stays as it is", "Bleibt unverändert")} />
      <small>${translated("Name the provider’s groups or app roles, with semicolons between them. A test shows how it spells them.", "Gruppen oder App-Rollen des Anbieters angeben, durch Semikolons getrennt. Ein Test zeigt ihre Schreibweise.")}</small>
      ${ROLES.map((role) => html`<${Field} label=${translated(`Groups with the role ${role}`, `Gruppen mit der Rolle ${role}`)} name=${role} defaultValue=${groupsOf(role)} />`)}
      <label class="field">
        <span>${translated("Everybody else", "Alle anderen")}</span>
        <select name="default_role"><option value="">${translated("is refused", "werden abgelehnt")}</option>${ROLES.map((role) => html`<option defaultSelected=${role === provider?.default_role}>${role}</option>`)}</select>
      </label>
      <details><summary>${translated("More", "Mehr")}</summary><div class="stack">
        <${Field} label=${translated("Your domain, only for Google", "Eigene Domain, nur für Google")} name="domain" defaultValue=${provider?.domain} />
        <${Field} label=${translated("The claim that names a new person", "Claim für den Namen einer neuen Person")} name="name_claim" defaultValue=${provider?.name_claim ?? "email"} />
        <${Field} label=${translated("The claim with the groups", "Claim mit den Gruppen")} name="role_claim" placeholder=${translated("roles and groups", "roles und groups")} defaultValue=${provider?.role_claim} />
        <${Field} label="Scopes" name="scopes" placeholder="profile email groups offline_access" defaultValue=${provider?.scopes?.join(" ")} />
        <${Field} label=${translated("Further audiences", "Weitere Audiences")} name="audiences" defaultValue=${provider?.audiences?.join(" ")} />
        <label class="field">
          <span>${translated("The certificate of a private authority, in PEM", "Zertifikat einer eigenen Zertifizierungsstelle, als PEM")}</span>
          <textarea name="authority" rows="3" spellcheck="false" defaultValue=${provider?.authority} />
        </label>
        <${Field} label=${translated("Minutes between checks of each person", "Minuten zwischen den Prüfungen jeder Person")} name="minutes" type="number" step="any" min="0" defaultValue=${(provider?.check_seconds ?? 3600) / 60} />
        <${Field} label=${translated("Hours of access while the provider is down", "Stunden mit Zugang bei einem Ausfall des Anbieters")} name="hours" type="number" step="any" min="0" defaultValue=${(provider?.grace_seconds ?? 86_400) / 3600} />
      </div></details>
      ${provider && html`<small>${translated("Another issuer disconnects all accounts.", "Ein anderer Aussteller trennt alle Konten.")}</small>`}
    <//>
    ${warning && html`<${Warning} changes=${warning.changes} onConfirm=${() => api("PUT /v1/environment/provider", {}, { json: warning.json }).then(onClose)} onClose=${() => setWarning(undefined)} />`}`;
}

/** @param {{changes: AccessChange[], onConfirm: () => Promise<unknown>, onClose: () => void}} props */
function Warning({ changes, ...dialog }) {
  /** @param {AccessChange} change */
  const fate = ({ role, new_role, certain }) =>
    new_role ? `${role} → ${new_role}` : certain ? translated("loses access", "verliert den Zugang") : translated("may lose access", "verliert vielleicht den Zugang");
  const title = translated(`This concerns ${counted(changes.length, "person", "people")}`, `Das betrifft ${counted(changes.length, "Person", "Personen")}`);
  return html`<${Confirm} title=${title} verb=${translated("Save anyway", "Trotzdem speichern")} ...${dialog}>
    <ul>${changes.slice(0, NAMED_MAX).map((change) => html`<li class="row spread"><bdi>${change.name}</bdi><span class="badge ${change.new_role ? "warn" : "bad"}">${fate(change)}</span></li>`)}</ul>
    ${changes.length > NAMED_MAX && html`<small>${translated(`And ${changes.length - NAMED_MAX} more.`, `Und ${changes.length - NAMED_MAX} weitere.`)}</small>`}
    <p>${translated("It counts at once. If you undo it within a week, those who have lost access are back in.", "Das gilt sofort. Wird es innerhalb einer Woche zurückgenommen, haben die Betroffenen wieder Zugang.")}</p>
  <//>`;
}
