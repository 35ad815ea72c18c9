// The changes that the rep has made and that no server has confirmed yet. `sender.js` sends them.
//
// A tab works with the list in its memory, and `sync` makes the database agree with it. So a database that is full, closed
// or deleted loses nothing while the tab is open, and a tab takes over what a closed one has left.

import { useEffect, useState } from "../common/preact.js";
import { person } from "../common/session.js";
import { transact } from "../common/storage.js";
import { forget } from "./copies.js";
import { crossOff } from "./unsent.js";

/**
 * @typedef {object} Draft
 * @property {string} visit
 * @property {"open" | "photo" | "remove" | "done" | "answer" | "cancel"} kind
 * @property {string} method
 * @property {string} url
 * @property {Record<string, any>} [json]
 * @property {Blob} [photo] The database has its bytes as `jpeg`, because Safari loses blobs.
 * @property {boolean} [isOriginal] True until the photo is shrunk.
 * @property {string} [upload] The address of the photo's upload.
 * @property {string} [subject] The id of the photo or the action.
 * @property {string} [replaces]
 * @property {string} [scene]
 *
 * @typedef {object} Status
 * @property {number} number Its place in the outbox.
 * @property {import("../common/api.js").Problem} [problem] Why its last attempt failed.
 * @property {number} [progress] How much of the photo has arrived, from 0 to 1.
 * @property {"phoneFull" | "noStorage"} [unsaved] Why it is only in this tab's memory.
 * @property {boolean} [isEdited] True while the database has an older form.
 * @property {boolean} [isConfirmed]
 *
 * @typedef {Draft & Status} Change
 */

/** How often a tab looks for what other tabs have stored, and for what the database has lost. */
const SYNC_MS = 3000;

/** @type {Change[]} In the order in which she made them, with those that were confirmed since the page was loaded. */
export let changes = [];
/** Fires `change` when the list or one of its changes has changed. */
export const outbox = new EventTarget();
/** False while the database cannot be read. It may then have changes that this tab lacks. */
export let isReadable = true;
/** @type {Map<number, boolean>} The numbers of confirmed (true) and discarded changes. */
const settled = new Map();
/** @type {Set<number>} The numbers of other people's changes. They wait for their owners. */
const foreign = new Set();
const otherTabs = new BroadcastChannel("outbox");
let lastNumber = 0;
let lastSync = Promise.resolve();

export function changed() {
  changes = [...changes].sort((one, other) => one.number - other.number);
  outbox.dispatchEvent(new Event("change"));
}

export function useChanges() {
  const [, setSeen] = useState(changes);
  useEffect(() => {
    const seen = () => setSeen(changes);
    outbox.addEventListener("change", seen);
    seen();
    return () => outbox.removeEventListener("change", seen);
  }, []);
  return changes;
}

/** Loads what this person has left in the outbox. */
export async function openOutbox() {
  otherTabs.onmessage = ({ data }) => markSettled(data.number, data.isConfirmed);
  addEventListener("beforeunload", (event) => changes.some((change) => change.unsaved) && event.preventDefault());
  const syncForever = () => void setTimeout(() => sync().then(syncForever), SYNC_MS);
  await sync();
  syncForever();
}

/**
 * Adds changes. The page shows them once all are stored, or are known to be unsaved.
 * @param {...Draft} drafts
 */
export function enqueue(...drafts) {
  return sync(drafts);
}

/**
 * Changes fields that the database must have too.
 * @param {Change} change
 * @param {Partial<Draft>} fields
 */
export function edit(change, fields) {
  if (settled.has(change.number)) return;
  Object.assign(change, fields, { isEdited: true });
  changed();
  sync();
}

/**
 * Takes a change out of the outbox of every tab.
 * @param {Change} change
 * @param {boolean} isConfirmed False: the rep gives it up.
 */
export function settle({ number, kind, subject }, isConfirmed) {
  if (kind === "photo") crossOff(String(subject));
  otherTabs.postMessage({ number, isConfirmed });
  markSettled(number, isConfirmed);
}

/** @type {(number: number, isConfirmed: boolean) => void} */
function markSettled(number, isConfirmed) {
  settled.set(number, isConfirmed);
  const change = changes.find((one) => one.number === number);
  if (!change) return;
  Object.assign(change, { isConfirmed, photo: undefined, problem: undefined, unsaved: undefined });
  changes = changes.filter((one) => one !== change || isConfirmed);
  changed();
  // If this fails, the next `sync` does it.
  transact("outbox", "readwrite", (stored) => stored.delete(number)).catch(() => {});
}

/** @param {Draft[]} [drafts] */
function sync(drafts = []) {
  return (lastSync = lastSync.then(async () => {
    const stored = await adopt().catch(() => undefined);
    // The database's own numbers begin again after it was deleted. The random part keeps two tabs apart.
    const number = () => (lastNumber = Math.max(lastNumber, Date.now() * 1000) + 1 + Math.floor(Math.random() * 999));
    /** @type {Change[]} */
    const added = drafts.map((draft) => ({ ...draft, number: number() }));
    let hasChanged = isReadable !== Boolean(stored);
    isReadable = Boolean(stored);
    for (const change of [...changes, ...added]) {
      const isStored = stored?.includes(change.number);
      if (settled.has(change.number) || (isStored && !change.isEdited && !change.unsaved)) continue;
      const failure = stored ? await save(change) : "noStorage";
      change.unsaved = isStored || settled.has(change.number) ? undefined : failure;
      hasChanged = true;
    }
    changes.push(...added);
    // Another tab may have sent the first while this one stored the last.
    for (const { number } of added) if (settled.has(number)) markSettled(number, Boolean(settled.get(number)));
    if (hasChanged) changed();
  }));
}

/** Loads her stored changes that this tab lacks, deletes settled ones, and returns the numbers of all. */
async function adopt() {
  const numbers = (await transact("outbox", "readonly", (stored) => stored.getAllKeys())).map(Number);
  lastNumber = Math.max(lastNumber, ...numbers);
  for (const number of numbers) {
    if (settled.has(number)) await transact("outbox", "readwrite", (stored) => stored.delete(number));
    if (settled.has(number) || foreign.has(number) || changes.some((change) => change.number === number)) continue;
    // A record that cannot be read must not hold back the others.
    const { owner, jpeg, ...change } = (await transact("outbox", "readonly", (stored) => stored.get(number)).catch(() => {})) ?? {};
    if (owner && owner !== person) foreign.add(number);
    if (owner !== person || settled.has(number)) continue;
    changes.push({ ...change, photo: jpeg && new Blob([jpeg]) });
    changed();
  }
  return numbers;
}

/**
 * @param {Change} change
 * @returns {Promise<Change["unsaved"]>}
 */
async function save(change) {
  const { number, visit, kind, method, url, json, photo, isOriginal, upload, subject, replaces, scene } = change;
  change.isEdited = false;
  try {
    const jpeg = await photo?.arrayBuffer();
    const record = { number, owner: person, visit, kind, method, url, json, jpeg, isOriginal, upload, subject, replaces, scene };
    if (!settled.has(number)) await transact("outbox", "readwrite", (stored) => stored.put(record));
    return undefined;
  } catch (error) {
    if (!(error instanceof DOMException && error.name === "QuotaExceededError")) return "noStorage";
    // The next `sync` may find room where the copies of sent photos were.
    await forget("/v1/");
    return "phoneFull";
  }
}
