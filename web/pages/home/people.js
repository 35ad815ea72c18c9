// Lets an environment's operator add and revoke its people.

import { Problem, call, path } from "../common/api.js";
import { count } from "../common/format.js";
import { html, useState } from "../common/preact.js";
import { searchFor } from "../common/search.js";
import { Confirm, Dialog, Loading, ProblemNotice, QrLink, useLoad } from "../common/ui.js";
import { ROLES, RoleField, Terms, allPeople, endOf, makeLink, unusedLinks } from "./links.js";
import { InviteList } from "./list.js";

/** @import { Session } from "../common/session.js" */
/** @import { Link, Person } from "./links.js" */

/** How many more people are shown at a time. */
const STEP = 50;

/** @param {{session: Session}} props */
export function People({ session }) {
  const { value: people, problem, reload } = useLoad(allPeople, []);
  const [search, setSearch] = useState("");
  const [shown, setShown] = useState(STEP);
  const [inviting, setInviting] = useState(/** @type {{person?: Person} | null} */ (null));
  const [hasList, setList] = useState(false);
  const [revoking, setRevoking] = useState("");
  const [link, setLink] = useState(/** @type {Link | null} */ (null));
  const invite = async (/** @type {FormData} */ fields) => {
    const name = inviting?.person?.name ?? String(fields.get("name")).normalize().trim().replace(/\s+/g, " ");
    const role = String(fields.get("role"));
    if (/^\.{0,2}$/.test(name)) throw new Problem(400, "Type a name.");
    const known = inviting?.person ?? (await allPeople()).find((one) => !one.revoked && one.name.toLowerCase() === name.toLowerCase());
    if (known && !inviting?.person && (known.role !== role || known.name !== name)) {
      throw new Problem(409, `${known.name} exists already, with the role ${known.role}. Use “New link” in the list, or choose another name.`);
    }
    setLink(await makeLink(name, role === known?.role ? undefined : role, fields, known));
    reload();
  };
  const revoke = () => call(path`/v1/people/${revoking}`, { method: "DELETE" }).then(reload);
  const closeList = () => {
    setList(false);
    reload();
  };
  const row = (/** @type {Person} */ person) => {
    const [unused] = unusedLinks(person);
    return html`<li key=${person.name} class="row spread">
      <span><bdi>${person.name}</bdi> <span class="badge">${person.role}</span>${unused && html`<br /><small>Unused link until ${endOf(unused)}</small>`}</span>
      ${person.name !== session.name && ROLES.includes(person.role) &&
      html`<span class="row">
        <button class="link" onClick=${() => setInviting({ person })}>New link</button>
        <button class="link" onClick=${() => setRevoking(person.name)}>Revoke</button>
      </span>`}
    </li>`;
  };
  const hasWords = searchFor(search);
  const found = (people ?? []).filter((one) => !one.revoked && hasWords(one.name, one.role));
  /** @param {{currentTarget: HTMLInputElement}} event */
  const type = (event) => setSearch(event.currentTarget.value);
  if (hasList) return html`<${InviteList} onClose=${closeList} />`;
  return html`<section class="card stack">
    <div class="row spread">
      <h2>People</h2>
      <div class="row"><button onClick=${() => setInviting({})}>Add a person</button><button onClick=${() => setList(true)}>Invite a list</button></div>
    </div>
    <input type="search" aria-label="Search people" placeholder="Search people" value=${search} onInput=${type} />
    <${ProblemNotice} problem=${problem} />
    ${people ? html`<ul class="stack">${found.slice(0, shown).map(row)}</ul>` : !problem && html`<${Loading} />`}
    ${people && search && !found.length && html`<p class="empty">Nobody matches.</p>`}
    ${found.length > shown &&
    html`<div class="row spread"><small>${count(shown)} of ${count(found.length)}</small><button onClick=${() => setShown(shown + STEP)}>Show more</button></div>`}
    ${inviting &&
    html`<${Confirm} title="A link that signs in" verb="Make the link" onConfirm=${invite} onClose=${() => setInviting(null)}>
      <label class="field">
        <span>Name</span><input name="name" required autocapitalize="none" readOnly=${!!inviting.person} defaultValue=${inviting.person?.name} />
      </label>
      <${RoleField} label="Role" role=${inviting.person?.role} />
      ${inviting.person && html`<small>Another role signs this person out everywhere.</small>`}
      <${Terms} hasUnused=${unusedLinks(inviting.person).length > 0} />
    <//>`}
    ${link && !inviting &&
    html`<${Dialog} title="This link works once" onClose=${() => setLink(null)}>
      <${QrLink} link=${link} label="Link" /><p>It is valid until ${endOf(link)}.</p>
    <//>`}
    ${revoking &&
    html`<${Confirm} title="Revoke ${revoking}?" verb="Revoke" onConfirm=${revoke} onClose=${() => setRevoking("")}>
      <p>All browsers, tokens and certificates of this person lose access at once. Visits and reports stay.</p>
    <//>`}
  </section>`;
}
