// A note of each chosen photo, from the tap until a server has it. The note is written at once, and outside the database.
// So the page can say which photos were lost with a closed tab or with the database.

import { api } from "../common/api.js";
import { now } from "../common/clock.js";
import { person } from "../common/session.js";
import { keep, kept } from "../common/storage.js";

/** @typedef {{id: string, owner: string, visit: string, name: string, at: number}} Note */

const PREFIX = "unsent ";
/** The notes of this tab's own photos come later, and are no losses. */
const earlier = Object.keys(localStorage).filter((key) => key.startsWith(PREFIX));

/** @type {(id: string, visit: string, name: string) => void} */
export function note(id, visit, name) {
  keep(PREFIX + id, { id, owner: person, visit, name, at: now() });
}

/** @param {string} id */
export function crossOff(id) {
  localStorage.removeItem(PREFIX + id);
}

/**
 * Asks the server, because its confirmation may have been lost, or an older release may have sent the photo.
 * @param {Note[]} notes
 */
export async function crossOffArrived(notes) {
  for (const visit of new Set(notes.map((note) => note.visit))) {
    const { photos } = await api("GET /v1/visits/{id}/photos", { id: visit }).catch((problem) => (problem.isRefusal ? { photos: [] } : Promise.reject(problem)));
    for (const { id } of photos) crossOff(id);
  }
}

/**
 * Her photos that were chosen before this page was loaded, and that are neither sent nor in the outbox.
 * @param {{subject?: string}[]} changes
 * @returns {Note[]}
 */
export function lostPhotos(changes) {
  const notes = earlier.sort().map(kept);
  return notes.filter((note) => note?.owner === person && !changes.some((change) => change.subject === note.id));
}
