// Shrinks the photos in the outbox, and sends each change until a server confirms it.
//
// The changes of a visit go in order, so Done never overtakes a photo. Each is safe to repeat, so neither a lost answer
// nor a second tab counts anything twice.

import { Problem, api, call, query } from "../common/api.js";
import { access } from "../common/session.js";
import { keep, kept } from "../common/storage.js";
import { photoUrl } from "../report/photos.js";
import { rememberImage } from "./copies.js";
import { changed, changes, edit, outbox, settle } from "./outbox.js";
import { shrink } from "./shrink.js";
import { sendPhoto } from "./tus.js";

/** @import { Change } from "./outbox.js" */

const PAUSE_MS_MAX = 5000;
/** A quota may have room again after this time. */
const QUOTA_PAUSE_MS = 10_000;
/** A browser may hang on a huge photo, or end the tab. It gets this many attempts, each of this length. */
const SHRINK_ATTEMPTS = 3;
const SHRINK_MS = 30_000;

/** How many attempts in a row have brought nothing. */
let failures = 0;
/** @type {Map<string, number>} When an attempt last failed, for each visit. */
const failedAt = new Map();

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
    if (change?.photo) await attemptShrink(change, change.photo);
    else await nextChange();
  }
}

/** @type {(change: Change, original: Blob) => Promise<void>} */
async function attemptShrink(change, original) {
  const attempts = kept("shrinking")?.[change.number] ?? 0;
  keep("shrinking", { [change.number]: attempts + 1 });
  const shrunk = attempts < SHRINK_ATTEMPTS ? shrink(original).catch(() => original) : original;
  const photo = await Promise.race([shrunk, new Promise((resolve) => setTimeout(resolve, SHRINK_MS))]);
  if (photo) edit(change, { isOriginal: false, photo });
}

/**
 * The next change to send. A refused photo holds back Done, but no other photo. A refused visit holds back all its changes.
 * After a failure, the other visits have their turn.
 */
export function next() {
  const waiting = changes.filter((change) => !change.isConfirmed);
  const refused = waiting.filter(isRefused);
  /** @type {(blocker: Change, change: Change) => boolean} */
  const blocks = (blocker, change) =>
    blocker === change ||
    (blocker.visit === change.visit && (blocker.kind === "open" || (blocker.kind === "photo" && change.kind === "done")));
  // Photos that have come from a deleted visit are older than their new one.
  const unopened = waiting.filter((change) => change.kind === "open").map((change) => change.visit);
  waiting.sort((one, other) => (failedAt.get(one.visit) ?? 0) - (failedAt.get(other.visit) ?? 0));
  return waiting.find((change) => (change.kind === "open" || !unopened.includes(change.visit)) && !refused.some((blocker) => blocks(blocker, change)));
}

async function sendForever() {
  for (;;) {
    for (const refused of changes.filter(isRefused)) if (refused.kind === "photo") dropIfUnwanted(refused);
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
    failedAt.set(change.visit, performance.now());
    // Another tab may have sent it meanwhile.
    if (!change.isConfirmed) change.problem = Problem.from(error);
    if (change.problem?.status === 429) setTimeout(() => retry(change), QUOTA_PAUSE_MS);
    changed();
  }
  return change.isConfirmed || isRefused(change);
}

/**
 * Gives up a refused photo that she has removed or taken again meanwhile. The new photo takes its place.
 * @param {Change} refused
 */
function dropIfUnwanted(refused) {
  const { visit, subject, replaces, scene } = refused;
  const later = changes.find((change) => (change.kind === "remove" ? change.subject : change.replaces) === subject);
  if (later?.photo) edit(later, { replaces, scene, url: photoUrl(visit, String(later.subject)) + query({ replaces, scene }) });
  if (later) settle(refused, false);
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
 * another store since, or another tab has shrunk the photo to other bytes. What the server lacks counts as removed.
 * @param {Change} change
 * @param {Problem} problem
 */
async function checkRepeated({ kind, visit, subject }, problem) {
  if (problem.status === 404 && kind === "remove") return;
  // A server of an earlier release answers a cancellation with 404 too.
  if (problem.status === 404 && kind === "cancel" && (await api("GET /v1/visits/{id}", { id: visit }).then(() => false, (other) => other.status === 404))) return;
  if (problem.status !== 409 || (kind !== "open" && kind !== "photo")) throw problem;
  const { photos } = await api("GET /v1/visits/{id}/photos", { id: visit }).catch((other) => Promise.reject(other.status === 404 ? problem : other));
  if (kind === "photo" && !photos.some(({ id }) => id === subject)) throw problem;
}
