// Lets an environment's operator add and revoke its people.

import { call, path } from "../common/api.js";
import { html, useState } from "../common/preact.js";
import { Confirm, Dialog, Loading, ProblemNotice, QrLink, useLoad } from "../common/ui.js";

/** @import { Session } from "../common/session.js" */
/** @typedef {{name: string, role: string, revoked: boolean}} Person */

const ROLES = ["rep", "reader", "submitter", "operator"];

/** @param {{session: Session}} props */
export function People({ session }) {
  const { value, problem, reload } = useLoad(() => /** @type {Promise<{people: Person[]}>} */ (call("/v1/people")), []);
  const [inviting, setInviting] = useState(/** @type {Partial<Person> | null} */ (null));
  const [revoking, setRevoking] = useState("");
  const [link, setLink] = useState(null);
  const invite = async (/** @type {FormData} */ fields) => {
    const url = path`/v1/people/${String(fields.get("name"))}/links`;
    setLink(await call(url, { method: "POST", json: { role: fields.get("role") } }));
    reload();
  };
  const revoke = () => call(path`/v1/people/${revoking}`, { method: "DELETE" }).then(reload);
  const row = (/** @type {Person} */ person) =>
    html`<li key=${person.name} class="row spread">
      <span><bdi>${person.name}</bdi> <span class="badge">${person.role}</span></span>
      ${person.name !== session.name && ROLES.includes(person.role) &&
      html`<span class="row">
        <button class="link" onClick=${() => setInviting(person)}>New link</button>
        <button class="link" onClick=${() => setRevoking(person.name)}>Revoke</button>
      </span>`}
    </li>`;
  return html`<section class="card stack">
    <div class="row spread"><h2>People</h2><button onClick=${() => setInviting({})}>Add a person</button></div>
    <${ProblemNotice} problem=${problem} />
    ${value
      ? html`<ul class="stack">${value.people.filter((person) => !person.revoked).map(row)}</ul>`
      : !problem && html`<${Loading} />`}
    ${inviting &&
    html`<${Confirm} title="A link that signs in" verb="Make the link" onConfirm=${invite} onClose=${() => setInviting(null)}>
      <label class="field"><span>Name</span><input name="name" required autocapitalize="none" defaultValue=${inviting.name} /></label>
      <label class="field">
        <span>Role</span>
        <select name="role">${ROLES.map((role) => html`<option selected=${role === inviting.role}>${role}</option>`)}</select>
      </label>
    <//>`}
    ${link && !inviting &&
    html`<${Dialog} title="This link works once" onClose=${() => setLink(null)}><${QrLink} link=${link} label="Link" /><//>`}
    ${revoking &&
    html`<${Confirm} title="Revoke ${revoking}?" verb="Revoke" onConfirm=${revoke} onClose=${() => setRevoking("")}>
      <p>All browsers, tokens and certificates of this person lose access at once. Visits and reports stay.</p>
    <//>`}
  </section>`;
}
