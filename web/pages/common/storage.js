// What the page keeps on the phone, in IndexedDB: the outbox, and copies of what the server said.

/** Copies are deleted after this time. The outbox never is. */
const COPIES_LAST_MS = 3 * 24 * 3600 * 1000;

/** @type {Promise<IDBDatabase> | undefined} */
let database;

/** @returns {Promise<IDBDatabase>} */
function open() {
  return new Promise((resolve, reject) => {
    const opening = indexedDB.open("rebound", 1);
    opening.onupgradeneeded = () => {
      opening.result.createObjectStore("outbox", { keyPath: "number", autoIncrement: true });
      opening.result.createObjectStore("copies").createIndex("at", "at");
    };
    opening.onsuccess = () => {
      // A phone may close the database while its camera is open.
      opening.result.onclose = () => (database = undefined);
      resolve(opening.result);
    };
    opening.onerror = () => {
      database = undefined;
      reject(opening.error);
    };
  });
}

/**
 * Makes one request in a transaction of its own, and returns its result once the transaction is on disk.
 * @template T
 * @param {"outbox" | "copies"} name
 * @param {IDBTransactionMode} mode
 * @param {(store: IDBObjectStore) => IDBRequest<T>} ask
 * @returns {Promise<T>}
 */
export async function transact(name, mode, ask) {
  const durability = name === "outbox" ? "strict" : "relaxed";
  const transaction = (await (database ??= open())).transaction(name, mode, { durability });
  const request = ask(transaction.objectStore(name));
  return new Promise((resolve, reject) => {
    transaction.oncomplete = () => resolve(request.result);
    transaction.onabort = () => reject(transaction.error);
  });
}

/**
 * Keeps a copy for dead spots. The server has the original, so a full phone may refuse it.
 * @param {string} key
 * @param {unknown} value
 */
export async function remember(key, value) {
  await transact("copies", "readwrite", (copies) => copies.put({ value, at: Date.now() }, key)).catch(() => {});
}

/**
 * @param {string} key
 * @returns {Promise<any>} `undefined` if there is no copy.
 */
export async function recall(key) {
  return (await transact("copies", "readonly", (copies) => copies.get(key)).catch(() => undefined))?.value;
}

/** Deletes all copies. */
export function forgetAll() {
  return transact("copies", "readwrite", (copies) => copies.clear());
}

/** Deletes old copies. */
export async function forgetOld() {
  const old = IDBKeyRange.upperBound(Date.now() - COPIES_LAST_MS);
  for (const key of await transact("copies", "readonly", (copies) => copies.index("at").getAllKeys(old))) {
    await transact("copies", "readwrite", (copies) => copies.delete(key));
  }
}
