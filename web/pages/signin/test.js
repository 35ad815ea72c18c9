// What a test of a provider's settings has found.

import { translated } from "../common/language.js";
import { html } from "../common/preact.js";

/** @type {Record<string, [string, string]>} The tone and the words for each verdict on leavers. */
const LEAVERS = {
  yes: ["good", translated("Leavers are noticed.", "Ausgeschiedene werden bemerkt.")],
  perhaps: ["warn", translated("Leavers may stay in. Try it with an account that you then delete.", "Ausgeschiedene behalten vielleicht den Zugang. Bitte mit einem Konto ausprobieren, das danach gelöscht wird.")],
  no: ["bad", translated("Leavers are not noticed. Everybody must sign in again when the grace ends.", "Ausgeschiedene werden nicht bemerkt. Alle müssen sich nach Ablauf der Frist neu anmelden.")],
};

/** @param {{test: Api.Schemas["SignInTest"]}} props */
export function TestResult({ test: { name, role, refusal, groups, notices_leavers, doubt, claims } }) {
  const [tone, words] = LEAVERS[notices_leavers];
  return html`<p class="notice ${role ? "good" : "bad"}" role="status">
      ${role ? translated(`${name} would get the role ${role}.`, `${name} bekäme die Rolle ${role}.`) : translated(`${name} would be refused.`, `${name} würde abgelehnt.`)}
      ${refusal && html`<small lang="en">${refusal}</small>`}
    </p>
    <p>${translated("Groups", "Gruppen")}: <b>${groups.join("; ") || translated("none", "keine")}</b></p>
    <p class="notice ${tone}">${words}${doubt && html`<small lang="en">${doubt}</small>`}</p>
    <h2>${translated("What the provider has said", "Die Angaben des Anbieters")}</h2>
    <div class="scroll" tabindex="0"><table>
      ${Object.entries(claims).map(([claim, value]) => html`<tr><th scope="row">${claim}</th><td>${typeof value === "string" ? value : JSON.stringify(value)}</td></tr>`)}
    </table></div>
    <p class="quiet">${translated("This was a test. Nothing is saved, and nobody is signed in. Close this tab to go on.", "Das war ein Test. Nichts wurde gespeichert, und niemand wurde angemeldet. Zum Fortfahren diesen Tab schließen.")}</p>`;
}
