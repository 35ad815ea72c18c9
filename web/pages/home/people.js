// An environment's people, and the links with which an operator lets them in.

import { Problem, api } from "../common/api.js";
import { count } from "../common/format.js";
import { translated } from "../common/language.js";
import { html, useState } from "../common/preact.js";
import { searchFor } from "../common/search.js";
import { Confirm, Dialog, Loading, ProblemNotice, QrLink, useLoad } from "../common/ui.js";
import { ROLES, RoleField, Terms, allPeople, endOf, hasLeft, makeLink, unusedLinks } from "./links.js";
import { Forget, HandOver, Join, Rename, Revoke, namesakeOf } from "./person.js";

/** @import { Session } from "../common/session.js" */
/** @import { Link, Person } from "./links.js" */

/** How many more people are shown at a time. */
const STEP = 50;

/** @type {Record<string, string>} What the state of a person's account at the provider means. */
const ACCOUNTS = {
  confirmed: translated("Company account", "Firmenkonto"),
  unchecked: translated("Company account, which the provider does not let us check", "Firmenkonto, das sich beim Anbieter nicht prüfen lässt"),
  lapsed: translated("No access: the provider has not confirmed her in time", "Kein Zugang: Der Anbieter hat die Person nicht rechtzeitig bestätigt"),
  "no-group": translated("No access: she is in none of the groups", "Kein Zugang: Die Person ist in keiner der Gruppen"),
  refused: translated("The provider has refused her", "Der Anbieter hat die Person abgelehnt"),
};

/** @param {{session: Session, value?: Person[], problem?: Problem, reload: () => void, onList: () => void}} props */
export function People({ session, value: people, problem, reload, onList }) {
  const { value: company } = useLoad(() => api("GET /v1/environment/provider").catch(() => undefined), []);
  const [search, setSearch] = useState("");
  const [shown, setShown] = useState(STEP);
  const [inviting, setInviting] = useState(/** @type {{person?: Person, keepsRole?: boolean} | null} */ (null));
  const [showsLeavers, setShowsLeavers] = useState(false);
  const [change, setChange] = useState(/** @type {{person: Person, Form: unknown} | null} */ (null));
  const [link, setLink] = useState(/** @type {Link | null} */ (null));
  const invite = async (/** @type {FormData} */ fields) => {
    const name = inviting?.person?.name ?? String(fields.get("name")).normalize().trim().replace(/\s+/g, " ");
    const role = String(fields.get("role") ?? inviting?.person?.role);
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
    const namesake = namesakeOf(person, people ?? []);
    return html`<li key=${person.name}>
      <span>
        <bdi>${person.name}</bdi> <span class="badge">${person.role}</span>
        ${company?.provider && html`<br /><small>${person.account ? ACCOUNTS[person.account] : translated("No company account: only you can end her access", "Kein Firmenkonto: Der Zugang lässt sich nur hier sperren")}</small>`}
        ${unused && html`<br /><small>${translated(`Unused link until ${endOf(unused)}`, `Unbenutzter Link bis ${endOf(unused)}`)}</small>`}
        ${namesake && html`<br /><button class="link" onClick=${() => setChange({ person, Form: Join })}>${translated(`Same person as ${namesake.name}? Join`, `Dieselbe Person wie ${namesake.name}? Zusammenführen`)}</button>`}
      </span>
      ${person.name !== session.name && ROLES.includes(person.role) &&
      html`<span class="row">
        ${!person.account && !hasLeft(person) && html`<button class="link" onClick=${() => setInviting({ person, keepsRole: true })}>${translated("New link", "Neuer Link")}</button>`}
        ${hasLeft(person) && html`<button class="link" onClick=${() => setInviting({ person })}>${translated("Let in again", "Wieder zulassen")}</button>`}
        <button onClick=${() => setChange({ person, Form: Menu })}>${translated("Change", "Ändern")}</button>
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
    ${people ? html`<ul class="people">${found.slice(0, shown).map(row)}</ul>` : !problem && html`<${Loading} />`}
    ${people && search && !found.length && html`<p class="empty">${translated("Nobody matches.", "Niemand gefunden.")}</p>`}
    ${found.length > shown &&
    html`<div class="row spread"><small>${translated(`${count(shown)} of ${count(found.length)}`, `${count(shown)} von ${count(found.length)}`)}</small><button onClick=${() => setShown(shown + STEP)}>${translated("Show more", "Mehr anzeigen")}</button></div>`}
    ${inviting &&
    html`<${Confirm} title=${translated("A link that signs in", "Ein Link zum Anmelden")} verb=${translated("Make the link", "Link erstellen")} onConfirm=${invite} onClose=${() => setInviting(null)}>
      <label class="field">
        <span>Name</span><input name="name" required autocapitalize="none" readOnly=${!!inviting.person} defaultValue=${inviting.person?.name} />
      </label>
      ${!inviting.keepsRole && html`<${RoleField} label=${translated("Role", "Rolle")} role=${inviting.person?.role} />`}
      ${inviting.person && !inviting.keepsRole && html`<small>${translated("Another role signs this person out everywhere.", "Eine andere Rolle meldet diese Person überall ab.")}</small>`}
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
    ${change &&
    html`<${change.Form} person=${change.person} people=${people} onClose=${() => (setChange(null), reload())}
      onChoose=${(/** @type {unknown} */ Form) => setChange({ ...change, Form })}
      onInvite=${(/** @type {boolean} */ keepsRole) => (setChange(null), setInviting({ person: change.person, keepsRole }))} />`}
  </section>`;
}

/** @param {{person: Person, onChoose: (Form: unknown) => void, onInvite: (keepsRole: boolean) => void, onClose: () => void}} props */
function Menu({ person, onChoose, onInvite, onClose }) {
  /** @type {(Form: unknown, title: string) => unknown} */
  const item = (Form, title) => html`<button class=${Form === Forget && "last"} onClick=${() => onChoose(Form)}>${title}</button>`;
  const isConnected = person.account && !hasLeft(person);
  return html`<${Dialog} title=${person.name} onClose=${onClose}>
    <div class="stack person-menu">
      ${!hasLeft(person) && html`<button onClick=${() => onInvite(false)}>${translated("Change the role", "Rolle ändern")}</button>`}
      ${isConnected && html`<button onClick=${() => onInvite(true)}>${translated("New link", "Neuer Link")}</button>`}
      ${item(Rename, translated("Rename", "Umbenennen"))}
      ${item(HandOver, translated("Hand over her stores", "Märkte übergeben"))}
      ${isConnected && item(Join, translated("Join with an invited person", "Mit eingeladener Person zusammenführen"))}
      ${!person.revoked && item(Revoke, translated("Revoke", "Sperren"))}
      ${item(Forget, translated("Forget", "Vergessen"))}
    </div>
  <//>`;
}
