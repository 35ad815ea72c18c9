// The environment's provider of OpenID Connect.

import { api } from "../common/api.js";
import { counted } from "../common/format.js";
import { translated } from "../common/language.js";
import { html } from "../common/preact.js";
import { useLoad } from "../common/ui.js";
import { ROLES } from "../home/links.js";
import { Card, Change, Field } from "./parts.js";

export function Provider() {
  const { value, problem, reload } = useLoad(() => api("GET /v1/environment/provider"), []);
  const provider = value?.provider;
  const [minutes, hours] = [(provider?.check_seconds ?? 3600) / 60, (provider?.grace_seconds ?? 86_400) / 3600];
  /** @param {FormData} fields */
  function save(fields) {
    const text = (/** @type {string} */ name) => String(fields.get(name)).trim();
    const groups = (/** @type {string} */ role) => text(role).split(";").map((group) => group.trim()).filter(Boolean);
    /** @satisfies {Api.Schemas["Provider"]} */
    const json = {
      issuer: text("issuer"),
      client_id: text("client_id"),
      client_secret: text("client_secret"),
      roles: Object.fromEntries(ROLES.flatMap((role) => groups(role).map((group) => [group, role]))),
      default_role: text("default_role"),
      domain: text("domain"),
      name_claim: text("name_claim"),
      check_seconds: Math.round(Number(text("minutes")) * 60),
      grace_seconds: Math.round(Number(text("hours")) * 3600),
    };
    return api("PUT /v1/environment/provider", {}, { json }).then(reload);
  }
  const groupsOf = (/** @type {string} */ role) => Object.entries(provider?.roles ?? {}).flatMap(([group, given]) => (given === role ? [group] : [])).join("; ");
  return html`<${Card} title=${translated("Company sign-in", "Firmenanmeldung")} problem=${problem}>
    ${value &&
    html`<p>
        ${provider
          ? translated(
            html`People sign in at <b>${provider.issuer}</b>. A leaver loses access within ${counted(Math.ceil(minutes), "minute")}, or ${counted(Math.ceil(hours), "hour")} if the provider is down.`,
            html`Die Anmeldung läuft über <b>${provider.issuer}</b>. Wer ausscheidet, verliert den Zugang nach spätestens ${counted(Math.ceil(minutes), "Minute", "Minuten")}, bei einem Ausfall des Anbieters nach ${counted(Math.ceil(hours), "Stunde", "Stunden")}.`,
          )
          : translated(
            "Let people sign in with Entra ID, Google, Okta or another provider of OpenID Connect.",
            "Die Anmeldung mit Entra ID, Google, Okta oder einem anderen Anbieter von OpenID Connect erlauben.",
          )}
      </p>
      ${value.error && html`<p class="notice bad" role="alert">${value.error}</p>`}
      <${Field} label=${translated("Give this address to your people, and to the provider as the redirect URI", "Diese Adresse dem Team geben und beim Anbieter als Redirect-URI eintragen")} readonly value=${value.url} />
      <div class="row">
        <${Change} title=${translated("Set the provider", "Anbieter einrichten")} onConfirm=${save}>
          <${Field} label=${translated("Issuer", "Aussteller (Issuer)")} name="issuer" type="url" required defaultValue=${provider?.issuer} />
          <${Field} label=${translated("Client ID", "Client-ID")} name="client_id" required defaultValue=${provider?.client_id} />
          <${Field} label=${translated("Client secret", "Client-Secret")} name="client_secret" type="password" autocomplete="new-password" required=${!provider} placeholder=${provider && translated("It stays as it is", "Bleibt unverändert")} />
          <small>${translated("Name the provider’s groups or app roles, with semicolons between them.", "Gruppen oder App-Rollen des Anbieters angeben, durch Semikolons getrennt.")}</small>
          ${ROLES.map((role) => html`<${Field} label=${translated(`Groups with the role ${role}`, `Gruppen mit der Rolle ${role}`)} name=${role} defaultValue=${groupsOf(role)} />`)}
          <label class="field">
            <span>${translated("Everybody else", "Alle anderen")}</span>
            <select name="default_role"><option value="">${translated("is refused", "werden abgelehnt")}</option>${ROLES.map((role) => html`<option defaultSelected=${role === provider?.default_role}>${role}</option>`)}</select>
          </label>
          <${Field} label=${translated("Your domain, only for Google", "Eigene Domain, nur für Google")} name="domain" defaultValue=${provider?.domain} />
          <details><summary>${translated("More", "Mehr")}</summary><div class="stack">
            <${Field} label=${translated("The claim that names a new person", "Claim für den Namen einer neuen Person")} name="name_claim" defaultValue=${provider?.name_claim ?? "email"} />
            <${Field} label=${translated("Minutes between checks of each person", "Minuten zwischen den Prüfungen jeder Person")} name="minutes" type="number" step="any" min="0" defaultValue=${minutes} />
            <${Field} label=${translated("Hours of access while the provider is down", "Stunden mit Zugang bei einem Ausfall des Anbieters")} name="hours" type="number" step="any" min="0" defaultValue=${hours} />
          </div></details>
          ${provider && html`<small>${translated("Another issuer disconnects all accounts.", "Ein anderer Aussteller trennt alle Konten.")}</small>`}
        <//>
        ${provider &&
        html`<${Change} title=${translated("Remove the provider", "Anbieter entfernen")} verb=${translated("Remove", "Entfernen")} onConfirm=${() => api("DELETE /v1/environment/provider").then(reload)}>
          <p>${translated("Everybody needs links again, and you must revoke leavers yourself.", "Alle brauchen wieder Links, und Ausgeschiedene müssen von Hand gesperrt werden.")}</p>
        <//>`}
      </div>`}
  <//>`;
}
