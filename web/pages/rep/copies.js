// Reads from the server, and from the copies on the phone while there is no network.

import { Problem } from "../common/api.js";
import { now } from "../common/clock.js";
import { access, person } from "../common/session.js";
import { transact } from "../common/storage.js";
import { useLoad } from "../common/ui.js";

/** Copies of visits are deleted after this time. Her stores stay, so that they outlast a holiday. */
const VISITS_LAST_MS = 3 * 24 * 3600 * 1000;

/**
 * Keeps a copy for dead spots. The server has the original, so a full phone may refuse it.
 * @param {string} key
 * @param {unknown} value
 */
export async function remember(key, value) {
  if (access !== "granted") return;
  await transact("copies", "readwrite", (copies) => copies.put({ value, owner: person, at: now() }, key)).catch(() => {});
}

/**
 * @param {string} key
 * @param {number} [ageMaxMs]
 * @returns {Promise<any>} `undefined` if she has no such copy.
 */
export async function recall(key, ageMaxMs = Infinity) {
  const copy = await transact("copies", "readonly", (copies) => copies.get(key)).catch(() => undefined);
  return access === "granted" && copy?.owner === person && now() - copy.at < ageMaxMs ? copy.value : undefined;
}

/** @param {string} prefix Of the keys of the copies to delete. */
export async function forget(prefix) {
  await transact("copies", "readwrite", (copies) => copies.delete(IDBKeyRange.bound(prefix, `${prefix}\uffff`))).catch(() => {});
}

export async function forgetOld() {
  const old = IDBKeyRange.upperBound(now() - VISITS_LAST_MS);
  for (const key of await transact("copies", "readonly", (copies) => copies.index("at").getAllKeys(old)).catch(() => [])) {
    if (key !== "own stores" && key !== "stores") await forget(String(key));
  }
}

/**
 * Loads a value. Until it has come, the value is the last one that came. A refusal deletes that copy.
 * @template T
 * @param {string | undefined} key
 * @param {unknown} version As for `useLoad`.
 * @param {() => Promise<T>} load
 * @returns {{value?: T, problem?: Problem}}
 */
export function useCopy(key, version, load) {
  const copy = useLoad(async () => key && recall(key), [key]);
  const loadAndKeep = async () => {
    if (!key) return undefined;
    try {
      const value = await load();
      remember(key, value);
      return value;
    } catch (problem) {
      if (Problem.from(problem).isRefusal) await forget(key).then(copy.reload);
      throw problem;
    }
  };
  const { value, problem } = useLoad(loadAndKeep, [key], version);
  return { value: value ?? (problem && !problem.isTemporary ? undefined : copy.value), problem };
}

/**
 * @param {string} url
 * @param {Blob} image
 */
export async function rememberImage(url, image) {
  await remember(url, { bytes: await image.arrayBuffer(), type: image.type });
}

/** @param {string} url */
export async function recallImage(url) {
  const copy = await recall(url);
  return copy ? new Blob([copy.bytes], { type: copy.type }) : undefined;
}
