// What an operator sets for her environment.

import { api, path, query, withPerson } from "../common/api.js";
import { count } from "../common/format.js";
import { start } from "../common/frame.js";
import { translated } from "../common/language.js";
import { html, useState } from "../common/preact.js";
import { ProblemNotice, useLoad } from "../common/ui.js";
import { Card, Change, Field, Secret } from "./parts.js";
import { Provider } from "./provider.js";
import { Tokens } from "./tokens.js";

/** @import { Session } from "../common/session.js" */

const DAY_SECONDS = 86_400;
/** @type {Record<string, string>} */
const RECOGNISERS = {
  shelf: translated("Fast and cheap. It names packs by their pictures.", "Schnell und günstig. Erkennt Packungen an ihren Bildern."),
  "shelf-large": translated("It gets more names right, and takes several times as long.", "Erkennt mehr Packungen richtig und braucht ein Mehrfaches der Zeit."),
  "shelf-text": translated("It reads only the words on packs, and needs no pictures.", "Liest nur den Text auf Packungen und braucht keine Bilder."),
};
const EXPORTS = ["visits.csv", "products.csv", "shares.csv", "displays.csv", "actions.csv", "answers.csv", "reviews.csv", "parquet.zip"];

function Recogniser() {
  const { value, problem, reload } = useLoad(() => api("GET /v1/environment/recogniser"), []);
  const choose = (/** @type {FormData} */ fields) => api("PUT /v1/environment/recogniser", {}, { json: { recogniser: String(fields.get("recogniser")) } }).then(reload);
  const warning = (/** @type {string} */ name) => !value?.offered.includes(name) && translated(
    "No worker has offered it lately. Photos wait until one does, so ask your admin.",
    "Zuletzt hat kein Worker diese Erkennung angeboten. Fotos warten, bis es einer tut. Bitte beim Admin nachfragen.",
  );
  return html`<${Card} title=${translated("Recogniser", "Erkennung")} problem=${problem}>
    ${value &&
    html`<p>${translated(html`<b>${value.recogniser}</b> reads the photos of new visits.`, html`<b>${value.recogniser}</b> liest die Fotos neuer Besuche.`)} ${warning(value.recogniser)}</p>
      <div><${Change} title=${translated("Choose the recogniser", "Erkennung wählen")} onConfirm=${choose}>
        ${value.choices.map(
          (/** @type {string} */ name) => html`<div>
            <label class="row"><input type="radio" name="recogniser" value=${name} defaultChecked=${name === value.recogniser} />${name}</label>
            <small>${RECOGNISERS[name]} ${warning(name)}</small>
          </div>`,
        )}
      <//></div>`}
  <//>`;
}

function Retention() {
  const { value, problem, reload } = useLoad(() => api("GET /v1/environment/retention"), []);
  const save = (/** @type {FormData} */ fields) => api("PUT /v1/environment/retention", {}, { json: { seconds: Math.round(Number(fields.get("days")) * DAY_SECONDS) } }).then(reload);
  const days = value ? Number((value.seconds / DAY_SECONDS).toFixed(2)) : 0;
  const [used, quota] = value ? [Math.ceil(value.bytes / 2 ** 20), Math.round(value.quota_bytes / 2 ** 20)].map(count) : [];
  return html`<${Card} title=${translated("Retention", "Aufbewahrung")} problem=${problem}>
    ${value &&
    html`<p>${translated(
      html`Photos are kept for <b>${days} ${days === 1 ? "day" : "days"}</b>. They take ${used} of ${quota} MiB.`,
      html`Fotos werden <b>${days.toLocaleString("de")} ${days === 1 ? "Tag" : "Tage"}</b> aufbewahrt. Sie belegen ${used} von ${quota} MiB.`,
    )}</p>
      <div><${Change} title=${translated("Change the retention", "Aufbewahrung ändern")} onConfirm=${save}>
        <${Field} label=${translated("Days", "Tage")} name="days" type="number" step="any" min="0" required defaultValue=${days} />
        <p>${translated("Older photos are deleted, and that cannot be undone. Reports and figures stay.", "Ältere Fotos werden endgültig gelöscht. Berichte und Kennzahlen bleiben.")}</p>
      <//></div>`}
  <//>`;
}

function Webhook() {
  const { value, problem, reload } = useLoad(() => api("GET /v1/environment/webhook"), []);
  const [key, setKey] = useState("");
  const [tests, setTests] = useState(0);
  const test = useLoad(async () => (tests ? api("POST /v1/environment/webhook/tests", {}, { silenceMs: 60_000 }) : undefined), [tests]);
  const changed = () => (setTests(0), reload());
  const save = async (/** @type {FormData} */ fields) => {
    setKey((await api("PUT /v1/environment/webhook", {}, { json: { url: String(fields.get("url")) } })).key);
    changed();
  };
  return html`<${Card} title="Webhook" problem=${problem}>
    ${value &&
    html`<p>${value.url ? translated(html`Each report is posted to <b>${value.url}</b>.`, html`Jeder Bericht wird an <b>${value.url}</b> gesendet.`) : translated("Have each report posted to a system of yours.", "Jeden Bericht an ein eigenes System senden lassen.")}</p>
      ${value.disabled && html`<p class="notice bad">${translated("The receiver wants no more calls. Set the webhook again to go on.", "Der Empfänger will keine Aufrufe mehr. Zum Fortsetzen den Webhook neu einrichten.")}</p>`}
      ${value.undelivered > 0 && html`<p class="notice warn">${translated(`Reports that have not arrived: ${count(value.undelivered)}.`, `Nicht angekommene Berichte: ${count(value.undelivered)}.`)} ${value.error}</p>`}
      <${ProblemNotice} problem=${test.problem} />
      ${test.value && html`<p class="notice ${test.value.ok ? "good" : "bad"}" role="status">${translated(`The test got: ${test.value.answer}`, `Antwort auf den Test: ${test.value.answer}`)}</p>`}
      <${Secret} label=${translated("Signing key", "Signaturschlüssel")} secret=${value.url && key} />
      <div class="row">
        <${Change} title=${translated("Set the webhook", "Webhook einrichten")} onConfirm=${save}>
          <${Field} label=${translated("Address", "Adresse")} name="url" type="url" required defaultValue=${value.url} /><p>${translated("It keeps its signing key until you remove it.", "Der Signaturschlüssel bleibt, bis der Webhook entfernt wird.")}</p>
        <//>
        ${value.url &&
        html`<button disabled=${test.isLoading} onClick=${() => setTests(tests + 1)}>${translated("Send a test", "Test senden")}</button>
          <${Change} title=${translated("Remove the webhook", "Webhook entfernen")} verb=${translated("Remove", "Entfernen")} onConfirm=${() => api("DELETE /v1/environment/webhook").then(changed)} />`}
      </div>`}
  <//>`;
}

function Exports() {
  const [days, setDays] = useState({ from: "", to: "" });
  /** @param {{currentTarget: HTMLInputElement}} event */
  const type = ({ currentTarget: { name, value } }) => setDays({ ...days, [name]: value });
  return html`<${Card} title=${translated("Exports", "Exporte")}>
    <p>${translated("The rows behind all figures: CSV for spreadsheets, Parquet for databases.", "Die Daten hinter allen Kennzahlen: CSV für Tabellen, Parquet für Datenbanken.")}</p>
    <div class="row"><${Field} label=${translated("From", "Von")} name="from" type="date" onInput=${type} /><${Field} label=${translated("To", "Bis")} name="to" type="date" onInput=${type} /></div>
    <div class="row">${EXPORTS.map((file) => html`<a class="button" download=${file} href=${withPerson(path`/v1/exports/${file}` + query(days))}>${file}</a>`)}</div>
  <//>`;
}

/** @param {{session: Session}} props */
function Settings({ session }) {
  return html`<main class="wide-page stack">
    <h1>${translated("Settings", "Einstellungen")}</h1>
    ${["operator", "admin"].includes(session.role)
      ? html`<div class="columns"><${Provider} environment=${session.environment} /><${Recogniser} /><${Retention} /><${Tokens} /><${Webhook} /><${Exports} /></div>`
      : html`<p class="notice">${translated("This page is for operators.", "Diese Seite erfordert die Rolle operator.")}</p>`}
  </main>`;
}

document.title = translated("Settings – Rebound", "Einstellungen – Rebound");
start(Settings);
