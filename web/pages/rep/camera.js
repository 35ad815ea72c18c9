// Takes photos, and puts them into the outbox.

import { query } from "../common/api.js";
import { now } from "../common/clock.js";
import { html, useRef } from "../common/preact.js";
import { photoUrl } from "../report/photos.js";
import { enqueue } from "./outbox.js";
import { shrink } from "./shrink.js";
import { texts } from "./texts.js";
import { crossOff, note } from "./unsent.js";

/** @import { Children } from "../common/ui.js" */
/** @import { Draft } from "./outbox.js" */

let lastTime = 0;
/** How many calls of `addPhotos` are under way. */
let adding = 0;

export const isAdding = () => adding > 0;

/** An id that sorts by time, because a report lists photos in the order of their ids. */
export function newId() {
  lastTime = Math.max(lastTime + 1, now());
  return `${lastTime.toString(36)}-${crypto.getRandomValues(new Uint32Array(1))[0].toString(36)}`;
}

/**
 * When {@link newId} made an id, in ms since 1970; `undefined` for the id of another app.
 * @param {string} id
 */
export function timeOf(id) {
  return /^[m-z]\w{7}-\w+$/.test(id) ? Math.min(parseInt(id, 36), now()) : undefined;
}

/**
 * Adds photos to a visit. They are stored as they are, because shrinking takes seconds in which the tab may be closed.
 * @param {string} visit
 * @param {File[]} files
 * @param {string} [replaces]
 * @param {string} [scene]
 * @returns {Promise<string[]>} Which files were not added, and what to do about it.
 */
export async function addPhotos(visit, files, replaces, scene) {
  adding++;
  const chosen = files.map((file) => ({ file, subject: newId() }));
  for (const { file, subject } of chosen) note(subject, visit, file.name);
  /** @type {Draft[]} */
  const drafts = [];
  /** @type {Map<string, string[]>} */
  const refused = new Map();
  for (const { file, subject } of chosen) {
    const read = await readPhoto(file).catch(() => texts.unreadable);
    if (typeof read === "string") {
      refused.set(read, [...(refused.get(read) ?? []), file.name]);
      crossOff(subject);
    } else {
      drafts.push({ visit, kind: "photo", method: "PUT", url: photoUrl(visit, subject) + query({ replaces, scene }), subject, replaces, scene, ...read });
    }
  }
  await enqueue(...drafts);
  adding--;
  return [...refused].map(([why, names]) => `${names.join(", ")}: ${why}`);
}

/**
 * Copies a file, which the phone may take away later. A format that the server refuses becomes a JPEG here.
 * @param {File} file
 * @returns {Promise<{photo: Blob, isOriginal?: boolean} | string>} A text says why it is no use.
 */
async function readPhoto(file) {
  const bytes = await file.arrayBuffer();
  const head = String.fromCharCode(...new Uint8Array(bytes.slice(0, 12)));
  if (/^(\xff\xd8\xff|\x89PNG|RIFF....WEBP)/s.test(head)) return { photo: new Blob([bytes]), isOriginal: true };
  return shrink(file).then(
    (photo) => ({ photo }),
    () => (/^....ftyp(he|m[is]f1|avif)/s.test(head) ? texts.heic : texts.unreadable),
  );
}

/**
 * A button that opens the camera, or with `isGallery` the phone's photos.
 * @param {{onFiles: (files: File[]) => void, isGallery?: boolean, class?: string, label?: string, children?: Children}} props
 */
export function CameraButton({ onFiles, isGallery, class: classes, label, children }) {
  const input = useRef(/** @type {HTMLInputElement | null} */ (null));
  /** @param {{currentTarget: HTMLInputElement}} event */
  const chosen = ({ currentTarget }) => {
    onFiles([...(currentTarget.files ?? [])]);
    currentTarget.value = "";
  };
  return html`<button class=${classes} aria-label=${label} onClick=${() => input.current?.click()}>${children}</button>
    <input ref=${input} hidden type="file" accept=${isGallery ? "image/*" : "image/jpeg"} multiple=${isGallery}
      capture=${isGallery ? undefined : "environment"} onChange=${chosen} />`;
}
