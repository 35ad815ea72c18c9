// Every change that the rep makes is first stored on the phone, and then sent until a server confirms it.
//
// The changes of a visit go in order, so Done never overtakes a photo. Each is safe to repeat, so neither a lost answer
// nor a second tab counts anything twice.

import { Problem, call } from "../common/api.js";
import { useEffect, useState } from "../common/preact.js";
import { transact } from "./storage.js";

/**
 * @typedef {object} Change
 * @property {number} [number] Its place in the outbox.
 * @property {string} [owner] Only the person who made a change sends it.
 * @property {string} visit
 * @property {"open" | "photo" | "remove" | "done" | "answer"} kind
 * @property {string} method
 * @property {string} url
 * @property {Record<string, any>} [json]
 * @property {ArrayBuffer} [jpeg]
 * @property {string} [subject] The id of the photo or the action.
 * @property {string} [replaces]
 * @property {string} [scene]
 * @property {Problem} [problem] Why its last attempt failed.
 * @property {boolean} [isConfirmed]
 */

/** A photo of 1 MB gets through in this time at 100 kbit/s. */
const UPLOAD_MS = 90_000;
const PAUSE_MS_MAX = 5000;
/** A quota may have room again after this time. */
const QUOTA_PAUSE_MS = 10_000;

let owner = "";
/** @type {Change[]} The stored changes, and those that were confirmed since the page was loaded. */
let changes = [];
/** @type {Set<() => void>} */
const listeners = new Set();
/** Ends the sender's pause. */
let wake = () => {};

function changed() {
  changes = [...changes];
  for (const listener of listeners) listener();
}

/** All changes in the order in which they were made. */
export function useChanges() {
  const [, setSeen] = useState(changes);
  useEffect(() => {
    const listener = () => setSeen(changes);
    listeners.add(listener);
    listener();
    return () => void listeners.delete(listener);
  }, []);
  return changes;
}

/**
 * Loads what this person has left in the outbox, and starts sending.
 * @param {string} person
 */
export async function openOutbox(person) {
  owner = person;
  /** @type {Change[]} */
  const stored = await transact("outbox", "readonly", (outbox) => outbox.getAll());
  changes = stored.filter((change) => change.owner === owner);
  addEventListener("online", () => wake());
  document.addEventListener("visibilitychange", () => wake());
  sendForever();
}

/**
 * Stores a change. Throws if the phone cannot.
 * @param {Change} change
 */
export async function enqueue(change) {
  const number = Number(await transact("outbox", "readwrite", (outbox) => outbox.add({ ...change, owner })));
  changes.push({ ...change, number });
  changed();
  wake();
}

/**
 * Gives up changes that the server has refused.
 * @param {Change[]} refused
 */
export async function discard(refused) {
  for (const change of refused) await unstore(change);
  changes = changes.filter((change) => !refused.includes(change));
  changed();
  wake();
}

/** @param {Change} change */
export function retry(change) {
  change.problem = undefined;
  changed();
  wake();
}

/**
 * True if the server does not take this change. The rep decides what becomes of it, and other changes go on meanwhile.
 * @param {Change} change
 */
export function isRefused({ problem }) {
  return problem !== undefined && (problem.status === 429 || (!problem.isTemporary && problem.status !== 401));
}

/** @param {Change} change */
function unstore(change) {
  return transact("outbox", "readwrite", (outbox) => outbox.delete(Number(change.number)));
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
  for (let failures = 0; ; ) {
    const change = next();
    const isAnswered = change !== undefined && (await send(change));
    failures = change && !isAnswered ? failures + 1 : 0;
    if (isAnswered) continue;
    await new Promise((resolve) => {
      wake = () => resolve(undefined);
      if (change) setTimeout(wake, Math.min(250 * 2 ** failures, PAUSE_MS_MAX));
    });
  }
}

/**
 * Makes one attempt. Returns false if it must be repeated.
 * @param {Change} change
 */
async function send(change) {
  const { method, json, jpeg } = change;
  const upload = jpeg && { body: jpeg, headers: { "Content-Type": "image/jpeg" }, signal: AbortSignal.timeout(UPLOAD_MS) };
  try {
    await call(change.url, { method, json, ...upload }).catch(async (problem) => {
      if (change.kind !== "open" || problem.status !== 409) throw problem;
      // If she can read the visit, an earlier attempt has opened it, and it was moved to another store since.
      await call(change.url).catch((other) => Promise.reject(other.status === 404 ? problem : other));
    });
    await unstore(change);
    Object.assign(change, { isConfirmed: true, jpeg: undefined, problem: undefined });
  } catch (error) {
    change.problem = Problem.from(error);
    if (change.problem.status === 429) setTimeout(() => retry(change), QUOTA_PAUSE_MS);
  }
  changed();
  return change.isConfirmed || isRefused(change);
}
