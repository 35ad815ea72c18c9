// The photos of a visit, each with its state.

import { percent } from "../common/language.js";
import { html, useState } from "../common/preact.js";
import { access } from "../common/session.js";
import { Dialog, Icon } from "../common/ui.js";
import { photoUrl, useImage } from "../report/photos.js";
import { texts as reportTexts } from "../report/texts.js";
import { isRefused } from "./sender.js";
import { texts } from "./texts.js";

/** @import { Children } from "../common/ui.js" */
/** @import { Change } from "./outbox.js" */
/** @typedef {Api.AtLeast<Omit<Api.Schemas["VisitPhoto"], "state">, "id"> & {state: string, progress?: number, isOriginal?: boolean}} Photo */

/**
 * The photos that count, in the order in which they were taken: those on the server and those on their way.
 * @param {Photo[]} known
 * @param {Change[]} changes
 */
export function currentPhotos(known, changes) {
  const taken = changes.filter((change) => change.kind === "photo");
  const isStuck = access !== "granted" || changes.some((change) => change.problem && !isRefused(change));
  /** @type {Photo[]} */
  const local = taken.map((change) => ({
    id: String(change.subject),
    scene: change.scene,
    state: change.isConfirmed ? "waiting" : isRefused(change) ? "refused" : !isStuck ? "sending" : change.unsaved ? "unsaved" : "saved",
    progress: change.progress,
    isOriginal: change.isOriginal && !change.isConfirmed,
  }));
  const gone = new Set(changes.map((change) => (change.kind === "remove" ? change.subject : change.replaces)));
  const photos = [...new Map([...local, ...known].map((photo) => [photo.id, photo])).values()];
  return photos
    .filter(({ id, state }) => !gone.has(id) && state !== "replaced" && state !== "deleted")
    .sort((one, other) => (one.id < other.id ? -1 : 1));
}

/**
 * True if the rep should take the photo again. One that has failed without a fault is the recogniser's problem.
 * @param {Photo} photo
 */
export function isBad({ state, faults }) {
  return state === "retake" || (state === "failed" && Boolean(faults?.length));
}

/** @param {Photo} photo */
export function isSettled(photo) {
  return ["retake", "failed", "good", "archived"].includes(photo.state);
}

/**
 * @param {object} props
 * @param {string} props.visit
 * @param {Photo[]} props.photos
 * @param {number} props.storing How many more photos are being stored.
 * @param {(photo: string) => Children} props.retakeButton
 * @param {(photo: string) => void} [props.onRemove]
 */
export function PhotoGrid({ visit, photos, storing, retakeButton, onRemove }) {
  const [openId, setOpenId] = useState("");
  const open = photos.findIndex((photo) => photo.id === openId);
  if (!photos.length && !storing) {
    return html`<div class="empty stack advice"><${Icon} name="camera" /><h2>${texts.firstPhoto}</h2><p>${texts.advice}</p></div>`;
  }
  return html`<div class="stack sent-back" aria-live="polite">
      ${photos.map(
        (photo, index) =>
          isBad(photo) &&
          html`<div key=${photo.id} class="notice bad row spread">
            <p><b>${texts.photo(index + 1)}:</b> ${photo.reason ?? texts.photoState.failed}</p>
            ${retakeButton(photo.id)}
          </div>`,
      )}
    </div>
    <ul class="tiles">
      ${photos.map(
        (photo, index) =>
          html`<li key=${photo.id} data-state=${photo.state}>
            <button onClick=${() => setOpenId(photo.id)}>
              ${!photo.isOriginal && html`<${Picture} url="${photoUrl(visit, photo.id)}?size=tiny" />`}
              <span class="for-readers">${texts.photo(index + 1)}</span>
              <span class="count" aria-hidden="true">${index + 1}</span>
              ${photo.scene && html`<span class="scene">${reportTexts.scene[photo.scene] ?? reportTexts.closeUp}</span>`}
              <${StateBadge} photo=${photo} />
            </button>
          </li>`,
      )}
      ${Array.from({ length: storing }, () => html`<li class="skeleton" />`)}
    </ul>
    ${open >= 0 &&
    html`<${Dialog} title=${texts.photo(open + 1)} closeLabel=${texts.close} isWide onClose=${() => setOpenId("")}>
      <${Picture} url=${photoUrl(visit, openId)} />
      <div class="choices">
        ${onRemove && html`<button onClick=${() => onRemove(openId)}>${texts.remove}</button>`}${retakeButton(openId)}
      </div>
    <//>`}`;
}

/**
 * A second tap takes the choice back. Without one, the report decides.
 * @param {{scene: string, onChoose: (scene: string) => void}} props
 */
export function ScenePicker({ scene, onChoose }) {
  return html`<div class="scenes" role="group" aria-label=${texts.nextPhotos}>
    ${Object.entries(reportTexts.scene).map(
      ([name, label]) => html`<button aria-pressed=${name === scene} onClick=${() => onChoose(name === scene ? "" : name)}>${label}</button>`,
    )}
  </div>`;
}

/** @param {{url: string}} props */
function Picture({ url }) {
  const { value: image } = useImage(url);
  return image && html`<img class="photo" src=${image} alt="" decoding="async" />`;
}

/** @param {{photo: Photo}} props */
function StateBadge({ photo }) {
  const [tone, icon] = isBad(photo) || ["refused", "unsaved"].includes(photo.state) ? ["bad", "alert"] : isSettled(photo) ? ["good", "check"] : ["info", "clock"];
  const progress = photo.state === "sending" && photo.progress ? ` ${percent(photo.progress)}` : "";
  return html`<span class="badge ${tone}"><${Icon} name=${icon} />${texts.photoState[photo.state] ?? photo.state}${progress}</span>`;
}
