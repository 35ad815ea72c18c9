// Takes photos, shrinks them, and puts them into the outbox.

import { query } from "../common/api.js";
import { html, useRef } from "../common/preact.js";
import { photoUrl } from "../report/photos.js";
import { enqueue } from "./outbox.js";
import { remember } from "./storage.js";

/** @import { Children } from "../common/ui.js" */

/** The longer side in pixels, and the quality from 0 to 1. The server's own values replace these. */
export const settings = { photo_pixels: 2560, jpeg_quality: 0.85 };

/** An id that sorts by time, because a report lists photos in the order of their ids. */
export function newId() {
  const random = crypto.getRandomValues(new Uint32Array(1))[0];
  return `${Date.now().toString(36)}-${random.toString(36)}`;
}

/**
 * Encodes a photo anew. That turns it upright, drops its metadata such as the place, and makes a JPEG of any format
 * that the browser reads.
 * @param {Blob} file
 */
async function shrink(file) {
  const bitmap = await createImageBitmap(file, { imageOrientation: "from-image" });
  const scale = Math.min(1, settings.photo_pixels / Math.max(bitmap.width, bitmap.height));
  const canvas = document.createElement("canvas");
  canvas.width = Math.max(1, Math.round(bitmap.width * scale));
  canvas.height = Math.max(1, Math.round(bitmap.height * scale));
  const context = canvas.getContext("2d");
  if (!context) throw new Error("no memory for a canvas");
  context.imageSmoothingQuality = "high";
  context.drawImage(bitmap, 0, 0, canvas.width, canvas.height);
  bitmap.close();
  /** @type {Blob | null} */
  const jpeg = await new Promise((resolve) => canvas.toBlob(resolve, "image/jpeg", settings.jpeg_quality));
  if (!jpeg) throw new Error("no memory for a JPEG");
  return jpeg.arrayBuffer();
}

/**
 * Adds a photo to a visit.
 * @param {string} visit
 * @param {Blob} file
 * @param {string} [replaces]
 * @param {string} [scene]
 * @returns {Promise<"unreadable" | "phoneFull" | undefined>} Why it was not added.
 */
export async function addPhoto(visit, file, replaces, scene) {
  const jpeg = await shrink(file).catch(() => undefined);
  if (!jpeg) return "unreadable";
  const subject = newId();
  const url = photoUrl(visit, subject);
  // The copy comes first, because the page shows the photo as soon as it is in the outbox.
  await remember(url, { bytes: jpeg, type: "image/jpeg" });
  try {
    await enqueue({ visit, kind: "photo", method: "PUT", url: url + query({ replaces, scene }), jpeg, subject, replaces, scene });
  } catch {
    return "phoneFull";
  }
  return undefined;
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
