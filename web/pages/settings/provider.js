// The environment's provider of OpenID Connect.

import { api } from "../common/api.js";
import { counted } from "../common/format.js";
import { translated } from "../common/language.js";
import { html, useState } from "../common/preact.js";
import { useLoad } from "../common/ui.js";
import { Card, Change, Field } from "./parts.js";
import { ProviderForm } from "./provider-form.js";

/** @param {{environment: string}} props */
export function Provider({ environment }) {
  const { value, problem, reload } = useLoad(() => api("GET /v1/environment/provider"), []);
  const provider = value?.provider;
  const [minutes, hours] = [(provider?.check_seconds ?? 3600) / 60, (provider?.grace_seconds ?? 86_400) / 3600];
  const [form, setForm] = useState(/** @type {{title: string, provider?: Api.Schemas["Provider"] | null} | undefined} */ (undefined));
  /** @type {(title: string, settings?: Api.Schemas["Provider"] | null) => unknown} */
  const opens = (title, settings) => html`<button onClick=${() => setForm({ title, provider: settings })}>${title}</button>`;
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
        ${opens(translated("Set the provider", "Anbieter einrichten"), provider)}
        ${value.previous && opens(translated("Undo the last change", "Letzte Änderung zurücknehmen"), value.previous)}
        ${provider &&
        html`<${Change} title=${translated("Remove the provider", "Anbieter entfernen")} verb=${translated("Remove", "Entfernen")} onConfirm=${() => api("DELETE /v1/environment/provider").then(reload)}>
          <p>${translated("Everybody needs links again, and you must revoke leavers yourself.", "Alle brauchen wieder Links, und Ausgeschiedene müssen von Hand gesperrt werden.")}</p>
        <//>`}
      </div>
      ${value.refusals?.length > 0 &&
      html`<details>
        <summary>${translated("Refused sign-ins", "Abgelehnte Anmeldungen")} (${value.refusals.length})</summary>
        <ul class="stack">${value.refusals.map(({ at, name, groups, why }) => html`<li>
          <b><bdi>${name ?? translated("Not known", "Unbekannt")}</bdi></b> <small>${new Date(at).toLocaleString(translated("en-GB", "de"))}</small>
          ${name && html`<p>${translated("Groups", "Gruppen")}: ${groups.join("; ") || translated("none", "keine")}</p>`}
          <small lang="en">${why}</small>
        </li>`)}</ul>
      </details>`}`}
    ${form && html`<${ProviderForm} ...${form} environment=${environment} onClose=${() => (setForm(undefined), reload())} />`}
  <//>`;
}
