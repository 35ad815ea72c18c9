// Shrinks the photos in the outbox, and sends each change until a server confirms it.
//
// The changes of a visit go in order, so Done never overtakes a photo. Each is safe to repeat, so neither a lost answer
// nor a second tab counts anything twice.

import { Problem, call, path } from "../common/api.js";
import { access } from "../common/session.js";
import { photoUrl } from "../report/photos.js";
import { rememberImage } from "./copies.js";
import { changed, changes, edit, outbox, settle } from "./outbox.js";
import { shrink } from "./shrink.js";
import { sendPhoto } from "./tus.js";

/** @import { Change } from "./outbox.js" */

const PAUSE_MS_MAX = 5000;
/** A quota may have room again after this time. */
const QUOTA_PAUSE_MS = 10_000;

/** How many attempts in a row have brought nothing. */
let failures = 0;

export function startSending() {
  addEventListener("online", changed);
  document.addEventListener("visibilitychange", changed);
  shrinkForever();
  sendForever();
}

/** @param {Change} change */
export function retry(change) {
  change.problem = undefined;
  changed();
}

/**
 * True if the server does not take this change. The rep decides what becomes of it, and other changes go on meanwhile.
 * @param {Change} change
 */
export function isRefused({ problem }) {
  return problem !== undefined && (problem.status === 429 || problem.isRefusal);
}

/** Waits until the outbox changes, but at most this long. */
function nextChange(ms = PAUSE_MS_MAX) {
  return new Promise((resolve) => {
    const end = () => resolve(outbox.removeEventListener("change", end));
    outbox.addEventListener("change", end);
    setTimeout(end, Math.min(ms, PAUSE_MS_MAX));
  });
}

/** One at a time: a decoded photo takes 50 MB or more. One that the browser cannot shrink goes as it was taken. */
async function shrinkForever() {
  for (;;) {
    const change = changes.find(({ isOriginal, photo }) => isOriginal && photo);
    if (change?.photo) edit(change, { isOriginal: false, photo: await shrink(change.photo).catch(() => change.photo) });
    else await nextChange();
  }
}

/** The next change to send. A refused photo holds back Done, but no other photo. A refused visit holds back all. */
function next() {
  const waiting = changes.filter((change) => !change.isConfirmed);
  const refused = waiting.filter(isRefused);
  /** @type {(blocker: Change, change: Change) => boolean} */
  const blocks = (blocker, change) =>
    blocker === change ||
    (blocker.visit === change.visit && (blocker.kind === "open" || (blocker.kind === "photo" && change.kind === "done")));
  return waiting.find((change) => !refused.some((blocker) => blocks(blocker, change)));
}

async function sendForever() {
  for (;;) {
    const change = next();
    if (!change || change.isOriginal || access !== "granted") await nextChange();
    else if (await attempt(change)) failures = 0;
    else await nextChange(250 * 2 ** ++failures);
  }
}

/**
 * Returns false if the attempt must be repeated.
 * @param {Change} change
 */
async function attempt(change) {
  try {
    await send(change).catch((problem) => checkRepeated(change, problem));
    if (change.photo) rememberImage(photoUrl(change.visit, String(change.subject)), change.photo);
    settle(change, true);
  } catch (error) {
    // Another tab may have sent it meanwhile.
    if (!change.isConfirmed) change.problem = Problem.from(error);
    if (change.problem?.status === 429) setTimeout(() => retry(change), QUOTA_PAUSE_MS);
    changed();
  }
  return change.isConfirmed || isRefused(change);
}

/** @param {Change} change */
async function send(change) {
  const { url, method, json, photo } = change;
  if (!photo) return call(url, { method, json });
  return sendPhoto(url, photo, change.upload, (upload, progress) => {
    if (progress > (change.progress ?? 0)) [change.problem, failures] = [undefined, 0];
    change.progress = progress;
    if (upload === change.upload) changed();
    else edit(change, { upload });
  });
}

/**
 * Throws the problem, unless it is a conflict with an earlier attempt at the same change. The visit was then moved to
 * another store since, or another tab has shrunk the photo to other bytes.
 * @param {Change} change
 * @param {Problem} problem
 */
async function checkRepeated({ kind, visit, subject }, problem) {
  if (problem.status !== 409 || (kind !== "open" && kind !== "photo")) throw problem;
  /** @type {{photos: {id: string}[]}} */
  const { photos } = await call(path`/v1/visits/${visit}/photos`).catch((other) => Promise.reject(other.status === 404 ? problem : other));
  if (kind === "photo" && !photos.some(({ id }) => id === subject)) throw problem;
}
