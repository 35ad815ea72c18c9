// Gives the unsent photos of a deleted visit to a new one.

import { endpoint, query } from "../common/api.js";
import { photoUrl } from "../report/photos.js";
import { newId } from "./camera.js";
import { changes, enqueue, settle } from "./outbox.js";
import { note } from "./unsent.js";

/** @param {string} visit */
const waitingOf = (visit) => changes.filter((change) => change.visit === visit && !change.isConfirmed);

/**
 * The unsent photos of a visit that she has neither removed nor taken again.
 * @param {string} visit
 */
export function unsentPhotos(visit) {
  const waiting = waitingOf(visit);
  return waiting.filter(({ photo, subject }) => photo && !waiting.some((later) => (later.kind === "remove" ? later.subject : later.replaces) === subject));
}

/**
 * Gives up what is unsent, and takes the visit out of her list.
 * @param {string} visit
 */
export function discardAll(visit) {
  for (const change of changes) if (change.visit === visit) settle(change, false);
}

/** @type {(from: string, visit: string) => Promise<void>} */
export async function movePhotos(from, visit) {
  const isDone = waitingOf(from).some(({ kind }) => kind === "done");
  // One at a time, and the copy first: a full phone or a closed tab then loses nothing.
  for (const old of unsentPhotos(from)) {
    const [{ photo, isOriginal, scene }, subject] = [old, newId()];
    note(subject, visit, subject);
    await enqueue({ visit, kind: "photo", method: "PUT", url: photoUrl(visit, subject) + query({ scene }), subject, scene, photo, isOriginal });
    settle(old, false);
  }
  if (isDone) await enqueue({ visit, kind: "done", ...endpoint("POST /v1/visits/{id}/done", { id: visit }) });
  discardAll(from);
}
