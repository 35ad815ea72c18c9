// The team's visits, the newest first. An operator can move or delete them.

import { api, query, withPerson } from "../common/api.js";
import { counted } from "../common/format.js";
import { translated } from "../common/language.js";
import { html, useEffect, useState } from "../common/preact.js";
import { Confirm, Loading, ProblemNotice, useLoad, useSettled } from "../common/ui.js";
import { StockBar, scoreText, stockText, toneOf } from "../report/checks.js";
import { photoUrl } from "../report/photos.js";
import { go, link } from "./address.js";
import { Segments, TextFilter } from "./filters.js";
import { forgetAnswers } from "./insight.js";
import { dayName } from "./periods.js";
import { StoreName } from "./unvisited.js";
import { SCENES } from "./words.js";

/** @import { Values } from "./address.js" */

/** @typedef {Api.Schemas["VisitSummary"]} Visit */

const VISITS_MAX = 12;
/** How many photos a visit shows. Its report has all. */
const PHOTOS_MAX = 4;
const STORES_MAX = 6;
const REFRESH_MS = 10_000;
/** @type {Record<string, string>} */
const STATES = translated(
  { open: "Open", working: "Reading", complete: "Finished", partial: "Left open" },
  { open: "Offen", working: "Wird gelesen", complete: "Abgeschlossen", partial: "Offen geblieben" },
);

/** @param {Visit} visit */
function storeOf({ store, store_name }) {
  return store_name || store || translated("No store", "Kein Markt");
}

/** @param {{address: Values, canChange: boolean}} props */
export function Feed({ address: { rep, store, state, day, cursor }, canChange }) {
  const chosen = { rep, store, state: /** @type {Visit["state"]} */ (state), day, cursor };
  const load = () => api("GET /v1/visits", { ...chosen, newest_first: true, same_photos: true, limit: VISITS_MAX });
  const { value, problem, reload } = useLoad(load, [query(chosen)]);
  const [change, setChange] = useState(/** @type {{Form: unknown, visit: Visit} | undefined} */ (undefined));
  useEffect(() => {
    const timer = setInterval(() => document.hidden || reload(), REFRESH_MS);
    return () => clearInterval(timer);
  }, []);
  const close = () => {
    setChange(undefined);
    forgetAnswers();
    reload();
  };
  const card = (/** @type {Visit} */ visit) =>
    html`<li key=${visit.id} class="card stack" data-visit=${visit.id}>
      <${Summary} visit=${visit} />
      <${Photos} visit=${visit} />
      <div class="row">
        <a class="button" href=${link({ visit: visit.id })}>${translated("Open", "Öffnen")}</a>
        ${canChange &&
        html`<button class="plain" onClick=${() => setChange({ Form: Move, visit })}>${translated("Move", "Verschieben")}</button>
          <button class="plain" onClick=${() => setChange({ Form: Delete, visit })}>${translated("Delete", "Löschen")}</button>`}
      </div>
    </li>`;
  return html`<header class="head">
      <div><h1>${translated("Team visits", "Teambesuche")}</h1><p class="quiet">${translated("What the team has done, and what is still open.", "Was das Team erledigt hat und was noch offen ist.")}</p></div>
      <${Segments} label=${translated("State", "Status")} name="state" chosen=${state} choices=${[[undefined, translated("All", "Alle")], ...Object.entries(STATES)]} />
    </header>
    <div class="row">
      <${TextFilter} label=${translated("Rep", "Außendienst")} name="rep" value=${rep} />
      <${TextFilter} label=${translated("Store number", "Marktnummer")} name="store" value=${store} />
      <${TextFilter} label=${translated("Day", "Tag")} name="day" type="date" value=${day} />
    </div>
    <${ProblemNotice} problem=${problem} />
    ${!value && !problem && html`<${Loading} height="24rem" />`}
    ${value && (value.visits.length ? html`<ol class="feed">${value.visits.map(card)}</ol>` : html`<p class="card empty">${translated("No visits here.", "Hier gibt es keine Besuche.")}</p>`)}
    <div class="row">
      ${cursor && html`<button onClick=${() => go({ cursor: undefined })}>${translated("Newest", "Neueste")}</button>`}
      ${value?.next && html`<a class="button" href=${link({ cursor: value.next })}>${translated("Older", "Ältere")}</a>`}
    </div>
    ${change && html`<${change.Form} visit=${change.visit} onClose=${close} />`}`;
}

/** @param {{visit: Visit}} props */
export function Summary({ visit }) {
  const { id, store, rep, date, state, findings, same_photos: others = [] } = visit;
  const score = scoreText(findings);
  const links = others.map((other, at) => html`${at > 0 && ", "}<a href=${link({ visit: other })}>${translated(`visit ${other}`, `Besuch ${other}`)}</a>`);
  return html`<div class="row spread">
      <div class="name">
        <a href=${link({ visit: id })}><bdi>${storeOf(visit)}</bdi></a>
        <small><bdi>${[store, rep, dayName(date)].filter(Boolean).join(" · ")}</bdi></small>
      </div>
      <span class="badge ${toneOf(state, findings)}">${state === "complete" && findings?.unanswered ? translated(`${findings.unanswered} to answer`, `${findings.unanswered} zu beantworten`) : state === "complete" && findings?.undone ? translated(`${findings.undone} to do`, `${findings.undone} zu erledigen`) : STATES[state]}</span>
    </div>
    ${findings && findings.of > 0 && html`<p>${stockText(findings)}${score && html` · <span class="score">${translated("score", "Score")} ${score}</span>`}</p><${StockBar} stock=${findings} />`}
    ${findings?.part_of_shelf && html`<small>${translated("Only a part of the shelf. The last whole one still counts.", "Nur ein Teil des Regals. Das letzte ganze zählt weiter.")}</small>`}
    ${others.length > 0 &&
    html`<p class="notice bad">${translated(html`Same photo as in ${links}`, html`Dasselbe Foto wie in ${links}`)}</p>`}`;
}

/** @param {{visit: Visit}} props */
export function Photos({ visit }) {
  // An unfinished visit is a new object after each refresh.
  const { value } = useLoad(() => api("GET /v1/visits/{id}/photos", { id: visit.id }), [visit.report ?? visit]);
  const all = value?.photos ?? [];
  const photos = all.filter(({ state, bytes }) => bytes && state !== "replaced");
  const bad = photos.filter(({ state }) => state === "retake" || state === "failed").length;
  if (!photos.length) return value && html`<small>${translated("No uploaded photo is kept.", "Es ist kein hochgeladenes Foto gespeichert.")}</small>`;
  const words = [counted(photos.length, translated("photo", "Foto")), bad && translated(`${bad} to take again`, `${bad} neu aufzunehmen`), ...new Set(photos.map(({ scene }) => scene && SCENES[scene]))];
  return html`<a class="strip" href=${link({ visit: visit.id })}>
    ${photos.slice(0, PHOTOS_MAX).map(({ id }) => html`<img key=${id} class="photo" loading="lazy" decoding="async" alt="" src=${withPerson(`${photoUrl(visit.id, id)}?size=tiny`)} />`)}
    <small>${words.filter(Boolean).join(" · ")}</small>
  </a>`;
}

/** @param {{visit: Visit, onClose: () => void}} props */
function Move({ visit, onClose }) {
  const [typed, setTyped] = useState("");
  const search = useSettled(typed.trim());
  const { value, problem } = useLoad(() => api("GET /v1/stores", { search, limit: STORES_MAX }), [search]);
  const move = (/** @type {FormData} */ fields) => api("PUT /v1/visits/{id}/store", { id: visit.id }, { json: { store: String(fields.get("store") ?? search) } });
  return html`<${Confirm} title=${translated("Move this visit", "Besuch verschieben")} verb=${translated("Move", "Verschieben")} onConfirm=${move} onClose=${onClose}>
    <p>${translated(
      html`It is now at <bdi>${storeOf(visit)}</bdi>. Its report and its figures follow it to the store that you choose.`,
      html`Er gehört jetzt zu <bdi>${storeOf(visit)}</bdi>. Bericht und Kennzahlen wechseln mit zum gewählten Markt.`,
    )}</p>
    <input type="search" aria-label=${translated("Search stores", "Märkte suchen")} placeholder=${translated("Name, number or address", "Name, Nummer oder Adresse")} value=${typed}
      onInput=${(/** @type {{currentTarget: HTMLInputElement}} */ event) => setTyped(event.currentTarget.value)} />
    <${ProblemNotice} problem=${problem} />
    ${value?.stores.length === 0 && html`<p class="empty">${translated("No store matches.", "Kein Markt passt.")}</p>`}
    ${value?.stores.map(
      (one) => html`<label key=${one.store} class="pick"><input type="radio" name="store" required value=${one.store} /><${StoreName} store=${one} /></label>`,
    )}
    ${value?.next && html`<small>${translated("There are more. Search to find them.", "Es gibt weitere. Bitte die Suche verwenden.")}</small>`}
  <//>`;
}

/** @param {{visit: Visit, onClose: () => void}} props */
function Delete({ visit, onClose }) {
  return html`<${Confirm} title=${translated("Delete this visit?", "Besuch löschen?")} verb=${translated("Delete", "Löschen")} onConfirm=${() => api("DELETE /v1/visits/{id}", { id: visit.id })} onClose=${onClose}>
    <p>${translated(
      html`The visit to <bdi>${storeOf(visit)}</bdi> on ${dayName(visit.date)} loses its photos, report and answers, and leaves all figures. What was learnt from it is taken back. This cannot be undone.`,
      html`Der Besuch bei <bdi>${storeOf(visit)}</bdi> am ${dayName(visit.date)} verliert Fotos, Bericht und Antworten und zählt in keiner Kennzahl mehr. Was daraus gelernt wurde, wird zurückgenommen. Das lässt sich nicht rückgängig machen.`,
    )}</p>
  <//>`;
}
