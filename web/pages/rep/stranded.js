// Gives the unsent photos of a deleted visit to a new one.

import { endpoint, query } from "../common/api.js";
import { photoUrl } from "../report/photos.js";
import { changes, edit, enqueue, settle } from "./outbox.js";
import { retry } from "./sender.js";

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
  // Each stays in its record, because a full phone has no room for a copy.
  for (const change of unsentPhotos(from)) {
    edit(change, { visit, url: photoUrl(visit, String(change.subject)) + query({ scene: change.scene }), upload: undefined, replaces: undefined });
    retry(change);
  }
  if (isDone) await enqueue({ visit, kind: "done", ...endpoint("POST /v1/visits/{id}/done", { id: visit }) });
  discardAll(from);
}
