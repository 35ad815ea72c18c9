// Lets an environment's operator add, rename, revoke and forget its people.

import { Problem, api } from "../common/api.js";
import { count } from "../common/format.js";
import { translated } from "../common/language.js";
import { html, useState } from "../common/preact.js";
import { searchFor } from "../common/search.js";
import { Confirm, Dialog, Loading, ProblemNotice, QrLink, useLoad } from "../common/ui.js";
import { ROLES, RoleField, Terms, allPeople, endOf, makeLink, unusedLinks } from "./links.js";

/** @import { Session } from "../common/session.js" */
/** @import { Link, Person } from "./links.js" */

/** How many more people are shown at a time. */
const STEP = 50;

const hasLeft = (/** @type {Person} */ person) => person.revoked || person.account === "refused";

/** @type {Record<string, string>} What the state of a person's account at the provider means. */
const ACCOUNTS = {
  confirmed: translated("Company account", "Firmenkonto"),
  unchecked: translated("Company account, which the provider does not let us check", "Firmenkonto, das sich beim Anbieter nicht prüfen lässt"),
  lapsed: translated("No access: the provider has not confirmed her in time", "Kein Zugang: Der Anbieter hat die Person nicht rechtzeitig bestätigt"),
  refused: translated("The provider has refused her", "Der Anbieter hat die Person abgelehnt"),
};

/** @param {{session: Session, value?: Person[], problem?: Problem, reload: () => void, onList: () => void}} props */
export function People({ session, value: people, problem, reload, onList }) {
  const { value: company } = useLoad(() => api("GET /v1/environment/provider").catch(() => undefined), []);
  const [search, setSearch] = useState("");
  const [shown, setShown] = useState(STEP);
  const [inviting, setInviting] = useState(/** @type {{person?: Person} | null} */ (null));
  const [showsLeavers, setShowsLeavers] = useState(false);
  const [change, setChange] = useState(/** @type {{person: Person, Form: unknown} | null} */ (null));
  const [link, setLink] = useState(/** @type {Link | null} */ (null));
  const invite = async (/** @type {FormData} */ fields) => {
    const name = inviting?.person?.name ?? String(fields.get("name")).normalize().trim().replace(/\s+/g, " ");
    const role = String(fields.get("role"));
    if (/^\.{0,2}$/.test(name)) throw new Problem(400, translated("Type a name.", "Bitte einen Namen eingeben."));
    const known = inviting?.person ?? (await allPeople()).find((one) => !hasLeft(one) && one.name.toLowerCase() === name.toLowerCase());
    if (known && !inviting?.person) {
      throw new Problem(409, translated(
        `${known.name} exists already, with the role ${known.role}. Use “New link” in the list, or choose another name.`,
        `${known.name} gibt es schon, mit der Rolle ${known.role}. Bitte „Neuer Link“ in der Liste verwenden oder einen anderen Namen wählen.`,
      ));
    }
    setLink(await makeLink(name, role === known?.role && !hasLeft(known) ? undefined : role, fields, known));
    reload();
  };
  const row = (/** @type {Person} */ person) => {
    const [unused] = unusedLinks(person);
    return html`<li key=${person.name} class="row spread">
      <span>
        <bdi>${person.name}</bdi> <span class="badge">${person.role}</span>
        ${company?.provider && html`<br /><small>${person.account ? ACCOUNTS[person.account] : translated("No company account: only you can end her access", "Kein Firmenkonto: Der Zugang lässt sich nur hier sperren")}</small>`}
        ${unused && html`<br /><small>${translated(`Unused link until ${endOf(unused)}`, `Unbenutzter Link bis ${endOf(unused)}`)}</small>`}
      </span>
      ${person.name !== session.name && ROLES.includes(person.role) &&
      html`<span class="row">
        <button class="link" onClick=${() => setInviting({ person })}>${hasLeft(person) ? translated("Let in again", "Wieder zulassen") : translated("New link", "Neuer Link")}</button>
        <button class="link" onClick=${() => setChange({ person, Form: Rename })}>${translated("Rename", "Umbenennen")}</button>
        ${!person.revoked && html`<button class="link" onClick=${() => setChange({ person, Form: Revoke })}>${translated("Revoke", "Sperren")}</button>`}
        <button class="link" onClick=${() => setChange({ person, Form: Forget })}>${translated("Forget", "Vergessen")}</button>
      </span>`}
    </li>`;
  };
  const hasWords = searchFor(search);
  const found = (people ?? []).filter((person) => hasLeft(person) === showsLeavers && hasWords(person.name, person.role));
  /** @param {{currentTarget: HTMLInputElement}} event */
  const type = (event) => setSearch(event.currentTarget.value);
  return html`<section class="card stack">
    <div class="row spread">
      <h2>${translated("People", "Personen")}</h2>
      <div class="row"><button onClick=${() => setInviting({})}>${translated("Add a person", "Person hinzufügen")}</button><button onClick=${onList}>${translated("Invite a list", "Liste einladen")}</button></div>
    </div>
    <input type="search" aria-label=${translated("Search people", "Personen suchen")} placeholder=${translated("Search people", "Personen suchen")} value=${search} onInput=${type} />
    ${(showsLeavers || people?.some(hasLeft)) &&
    html`<label class="row"><input type="checkbox" checked=${showsLeavers} onChange=${() => setShowsLeavers(!showsLeavers)} />${translated("Show those who have left", "Ausgeschiedene anzeigen")}</label>`}
    <${ProblemNotice} problem=${problem} />
    ${people ? html`<ul class="stack">${found.slice(0, shown).map(row)}</ul>` : !problem && html`<${Loading} />`}
    ${people && search && !found.length && html`<p class="empty">${translated("Nobody matches.", "Niemand gefunden.")}</p>`}
    ${found.length > shown &&
    html`<div class="row spread"><small>${translated(`${count(shown)} of ${count(found.length)}`, `${count(shown)} von ${count(found.length)}`)}</small><button onClick=${() => setShown(shown + STEP)}>${translated("Show more", "Mehr anzeigen")}</button></div>`}
    ${inviting &&
    html`<${Confirm} title=${translated("A link that signs in", "Ein Link zum Anmelden")} verb=${translated("Make the link", "Link erstellen")} onConfirm=${invite} onClose=${() => setInviting(null)}>
      <label class="field">
        <span>Name</span><input name="name" required autocapitalize="none" readOnly=${!!inviting.person} defaultValue=${inviting.person?.name} />
      </label>
      <${RoleField} label=${translated("Role", "Rolle")} role=${inviting.person?.role} />
      ${inviting.person && html`<small>${translated("Another role signs this person out everywhere.", "Eine andere Rolle meldet diese Person überall ab.")}</small>`}
      ${inviting.person?.account === "refused" &&
      html`<p class="notice warn">${translated(
        "If the provider admits her, she needs no link. A link disconnects her account, and she must connect it anew.",
        "Wenn der Anbieter sie zulässt, ist kein Link nötig. Ein Link trennt ihr Konto, und sie muss es neu verbinden.",
      )}</p>`}
      <${Terms} hasUnused=${unusedLinks(inviting.person).length > 0} />
    <//>`}
    ${link && !inviting &&
    html`<${Dialog} title=${translated("This link works once", "Dieser Link gilt einmal")} onClose=${() => setLink(null)}>
      <${QrLink} link=${link} label="Link" /><p>${translated(`It is valid until ${endOf(link)}.`, `Er ist gültig bis ${endOf(link)}.`)}</p>
    <//>`}
    ${change && html`<${change.Form} name=${change.person.name} id=${change.person.id ?? change.person.name} onClose=${() => (setChange(null), reload())} />`}
  </section>`;
}

/** @typedef {{name: string, id: string, onClose: () => void}} Form */

/** @param {Form} props */
function Rename({ name, id, onClose }) {
  const rename = (/** @type {FormData} */ fields) => api("PATCH /v1/people/{name}", { name: id }, { json: { name: String(fields.get("name")) } });
  return html`<${Confirm} title=${translated(`Rename ${name}`, `${name} umbenennen`)} verb=${translated("Rename", "Umbenennen")} onConfirm=${rename} onClose=${onClose}>
    <label class="field"><span>${translated("New name", "Neuer Name")}</span><input name="name" required autocapitalize="none" defaultValue=${name} /></label>
    <p>${translated("She stays signed in, and keeps her visits and her stores.", "Die Person bleibt angemeldet und behält ihre Besuche und Märkte.")}</p>
  <//>`;
}

/** @param {Form} props */
function Revoke({ name, id, onClose }) {
  return html`<${Confirm} title=${translated(`Revoke ${name}?`, `${name} sperren?`)} verb=${translated("Revoke", "Sperren")} onConfirm=${() => api("DELETE /v1/people/{name}", { name: id })} onClose=${onClose}>
    <p>${translated(
      "All browsers, tokens and certificates of this person lose access at once. Visits and reports stay.",
      "Alle Browser, Tokens und Zertifikate dieser Person verlieren sofort den Zugang. Besuche und Berichte bleiben.",
    )}</p>
  <//>`;
}

/** @param {Form} props */
function Forget({ name, id, onClose }) {
  return html`<${Confirm} title=${translated(`Forget ${name}?`, `${name} vergessen?`)} verb=${translated("Forget", "Vergessen")} onConfirm=${() => api("POST /v1/people/{name}/forget", { name: id })} onClose=${onClose}>
    <p>${translated(
      "She loses access, and her name leaves all visits, reports, figures and later exports. The stores’ figures stay. This cannot be undone.",
      "Die Person verliert den Zugang, und ihr Name verschwindet aus allen Besuchen, Berichten, Kennzahlen und späteren Exporten. Die Kennzahlen der Märkte bleiben. Das lässt sich nicht rückgängig machen.",
    )}</p>
    <p>${translated("The audit log and backups keep her name until they expire.", "Im Audit-Protokoll und in Sicherungen bleibt der Name, bis sie ablaufen.")}</p>
  <//>`;
}
