// The tokens with which programs call the API.

import { Problem, api } from "../common/api.js";
import { translated } from "../common/language.js";
import { html, useState } from "../common/preact.js";
import { useLoad } from "../common/ui.js";
import { RoleField, allPeople, endOf } from "../home/links.js";
import { Card, Change, Field, Secret } from "./parts.js";

export function Tokens() {
  const { value: people, problem, reload } = useLoad(allPeople, []);
  const [made, setMade] = useState({ id: "", token: "" });
  const tokens = people?.flatMap((user) => user.secrets.filter(({ kind }) => kind === "token").map((token) => ({ user, token })));
  const make = async (/** @type {FormData} */ fields) => {
    const [name, role] = [String(fields.get("name")).trim(), String(fields.get("role"))];
    if (/^\.{0,2}$/.test(name)) throw new Problem(400, translated("Type a name.", "Bitte einen Namen eingeben."));
    // Another role would sign that user out everywhere, and a leaver would come back.
    if (people?.some((user) => user.name === name && (user.role !== role || user.revoked))) throw new Problem(409, translated("Somebody with another role, or without access, has this name.", "Diesen Namen hat schon jemand mit anderer Rolle oder ohne Zugang."));
    setMade(await api("POST /v1/people/{name}/tokens", { name }, { json: { role, seconds: Number(fields.get("days")) * 86_400 } }));
    reload();
  };
  return html`<${Card} title="Tokens" problem=${problem}>
    ${tokens &&
    html`<p>${translated("Your own programs send a token with each call.", "Eigene Programme senden bei jedem Aufruf ein Token mit.")}</p>
      ${tokens.map(
        ({ user, token }) => html`<div key=${token.id} class="row spread">
            <span><bdi>${user.name}</bdi> <span class="badge">${user.role}</span><br /><small>${token.id} · ${translated(`until ${endOf(token)}`, `bis ${endOf(token)}`)}${!token.used_at && translated(" · never used", " · nie benutzt")}</small></span>
            <${Change} title=${translated("Revoke the token", "Token sperren")} verb=${translated("Revoke", "Sperren")} onConfirm=${() => api("DELETE /v1/tokens/{id}", { id: token.id }).then(reload)}>
              <p>${translated(html`<bdi>${user.name}</bdi> loses this token at once.`, html`<bdi>${user.name}</bdi> verliert dieses Token sofort.`)}</p>
            <//>
          </div>
          ${token.id === made.id && html`<${Secret} label=${translated("New token", "Neues Token")} secret=${made.token} />`}`,
      )}
      <div><${Change} title=${translated("Make a token", "Token erstellen")} onConfirm=${make}>
        <${Field} label=${translated("The program’s name", "Name des Programms")} name="name" required />
        <${RoleField} label=${translated("Role", "Rolle")} role="reader" />
        <${Field} label=${translated("Days", "Tage")} name="days" type="number" min="1" max="365" required defaultValue="90" />
      <//></div>`}
  <//>`;
}
