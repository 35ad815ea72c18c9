// What an operator can do about one person, besides giving her a link.

import { api, apiAll } from "../common/api.js";
import { counted } from "../common/format.js";
import { translated } from "../common/language.js";
import { html } from "../common/preact.js";
import { Confirm, Loading, ProblemNotice, useLoad } from "../common/ui.js";
import { hasLeft } from "./links.js";

/** @import { Person } from "./links.js" */
/** @typedef {{person: Person, people: Person[], onClose: () => void}} Form */

/** @param {Person} person */
const idOf = (person) => person.id ?? person.name;

/**
 * The invited person who is probably the same as one with a company account.
 * @param {Person} person
 * @param {Person[]} people
 */
export function namesakeOf(person, people) {
  const name = person.account && !hasLeft(person) && person.name.replace(/ \(\d+\)$/, "").toLowerCase();
  return name ? people.find((other) => !other.account && !hasLeft(other) && other.name.toLowerCase() === name) : undefined;
}

/** @param {{label: string, people: Person[], chosen?: Person}} props */
function PersonField({ label, people, chosen }) {
  return html`<label class="field"><span>${label}</span><select name="other" required>
    <option value="" />${people.map((person) => html`<option value=${person.name} defaultSelected=${person === chosen}>${person.name}</option>`)}
  </select></label>`;
}

/** @param {Form} props */
export function Rename({ person, onClose }) {
  const { name } = person;
  const rename = (/** @type {FormData} */ fields) => api("PATCH /v1/people/{name}", { name: idOf(person) }, { json: { name: String(fields.get("name")) } });
  return html`<${Confirm} title=${translated(`Rename ${name}`, `${name} umbenennen`)} verb=${translated("Rename", "Umbenennen")} onConfirm=${rename} onClose=${onClose}>
    <label class="field"><span>${translated("New name", "Neuer Name")}</span><input name="name" required autocapitalize="none" defaultValue=${name} /></label>
    <p>${translated("She stays signed in, and keeps her visits and her stores.", "Die Person bleibt angemeldet und behält ihre Besuche und Märkte.")}</p>
  <//>`;
}

/** @param {Form} props */
export function Join({ person, people, onClose }) {
  const invited = people.filter((other) => !other.account && !hasLeft(other));
  /** @param {FormData} fields */
  const join = (fields) => api("POST /v1/people/{name}/join", { name: String(fields.get("other")) }, { json: { account: idOf(person) } });
  return html`<${Confirm} title=${translated(`Who is ${person.name}?`, `Wer ist ${person.name}?`)} verb=${translated("Join", "Zusammenführen")} onConfirm=${join} onClose=${onClose}>
    <${PersonField} label=${translated("The person whom you have invited", "Die eingeladene Person")} people=${invited} chosen=${namesakeOf(person, people)} />
    <p>${translated(
      "She then has this company account, and the invited person’s name and stores. Ask her first: an equal name proves nothing.",
      "Sie hat dann dieses Firmenkonto sowie den Namen und die Märkte der eingeladenen Person. Bitte vorher nachfragen: Ein gleicher Name beweist nichts.",
    )}</p>
    <p>${translated(
      "She keeps the visits of the one who has visited last. The other one is signed out, so her phone should have sent all photos.",
      "Sie behält die Besuche des Zugangs, der zuletzt einen Markt besucht hat. Der andere wird abgemeldet; sein Telefon sollte alle Fotos gesendet haben.",
    )}</p>
  <//>`;
}

/** @param {Form} props */
export function HandOver({ person, people, onClose }) {
  const { value: stores, problem } = useLoad(() => apiAll("GET /v1/stores", { rep: idOf(person), limit: 500 }, (page) => page.stores), []);
  const handOver = async (/** @type {FormData} */ fields) => api("PATCH /v1/stores", {}, { json: { stores: fields.getAll("store").map(String), rep: String(fields.get("other")) } });
  const others = people.filter((other) => other !== person && !hasLeft(other) && other.role !== "reader");
  return html`<${Confirm} title=${translated(`The stores of ${person.name}`, `Die Märkte von ${person.name}`)} verb=${translated("Hand over", "Übergeben")} onConfirm=${handOver} onClose=${onClose}>
    <${ProblemNotice} problem=${problem} />
    <${PersonField} label=${translated("Their new rep", "Neu zuständig")} people=${others} />
    ${stores ? html`<p>${translated(counted(stores.length, "store"), counted(stores.length, "Markt", "Märkte"))}</p>` : !problem && html`<${Loading} />`}
    <div class="long">${stores?.map(({ store, name }) => html`<label class="row"><input type="checkbox" name="store" value=${store} defaultChecked /><bdi>${store} ${name}</bdi></label>`)}</div>
    <small>${translated("Change your own list of stores too: its next upload replaces this.", "Bitte auch die eigene Marktliste ändern: Ihr nächstes Hochladen ersetzt diese Angabe.")}</small>
  <//>`;
}

/** @param {Form} props */
export function Revoke({ person, onClose }) {
  const { name } = person;
  return html`<${Confirm} title=${translated(`Revoke ${name}?`, `${name} sperren?`)} verb=${translated("Revoke", "Sperren")} onConfirm=${() => api("DELETE /v1/people/{name}", { name: idOf(person) })} onClose=${onClose}>
    <p>${translated(
      "All browsers, tokens and certificates of this person lose access at once. Visits and reports stay.",
      "Alle Browser, Tokens und Zertifikate dieser Person verlieren sofort den Zugang. Besuche und Berichte bleiben.",
    )}</p>
  <//>`;
}

/** @param {Form} props */
export function Forget({ person, onClose }) {
  const { name, handle } = person;
  return html`<${Confirm} title=${translated(`Forget ${name}?`, `${name} vergessen?`)} verb=${translated("Forget", "Vergessen")} onConfirm=${() => api("POST /v1/people/{name}/forget", { name: idOf(person) })} onClose=${onClose}>
    <p>${translated(
      "She loses access, and her name leaves all visits, reports, figures and later exports. The stores’ figures stay. This cannot be undone.",
      "Die Person verliert den Zugang, und ihr Name verschwindet aus allen Besuchen, Berichten, Kennzahlen und späteren Exporten. Die Kennzahlen der Märkte bleiben. Das lässt sich nicht rückgängig machen.",
    )}</p>
    <p>${translated(
      "Earlier backups keep her name until they expire. If a list of stores has named her, the servers and new backups keep that list until the catalogue has changed 20 times.",
      "Frühere Sicherungen behalten den Namen, bis sie ablaufen. Stand er in einer Marktliste, bleibt diese auf den Servern und in neuen Sicherungen, bis der Katalog 20-mal geändert wurde.",
    )}</p>
    ${!/^person-[0-9a-f]{16}$/.test(handle) &&
    html`<p class="notice warn">${translated(
      `Her records are filed under “${handle}”. That stays on the servers and in all backups. The audit log and log files keep it until they expire.`,
      `Ihre Daten sind unter „${handle}“ abgelegt. Das bleibt auf den Servern und in allen Sicherungen. Im Audit-Protokoll und in Logdateien bleibt es, bis sie ablaufen.`,
    )}</p>`}
  <//>`;
}
