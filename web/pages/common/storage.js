// The browser's database, IndexedDB. It holds the rep's outbox, and copies of what the server said.

/** A database that is silent for this long counts as broken. Safari's may never answer. */
const PATIENCE_MS = 8000;
/** Until it has answered again, it gets only this long. Each photo and tap waits for it. */
const SHORT_PATIENCE_MS = 500;

let patienceMs = PATIENCE_MS;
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
      opening.result.onversionchange = () => opening.result.close();
      resolve(opening.result);
    };
    opening.onerror = () => reject(opening.error);
  });
}

/**
 * Makes one request in a transaction of its own, and returns its result once the transaction is on disk.
 *
 * A phone may drop the connection without an event, for example while its camera is open. So a failed request is made
 * once more on a new connection, and must be safe to repeat.
 * @template T
 * @param {"outbox" | "copies"} name
 * @param {IDBTransactionMode} mode
 * @param {(store: IDBObjectStore) => IDBRequest<T>} ask
 * @returns {Promise<T>}
 */
export function transact(name, mode, ask) {
  /** @returns {Promise<T>} */
  const attempt = () =>
    new Promise((resolve, reject) => {
      const connection = (database ??= open());
      const timer = setTimeout(() => {
        patienceMs = SHORT_PATIENCE_MS;
        fail(new DOMException("The database does not answer.", "TimeoutError"));
      }, patienceMs);
      const fail = (/** @type {unknown} */ error) => {
        clearTimeout(timer);
        if (database === connection) database = undefined;
        connection.then((broken) => broken.close(), () => {});
        reject(error);
      };
      const run = (/** @type {IDBDatabase} */ opened) => {
        const transaction = opened.transaction(name, mode, { durability: name === "outbox" ? "strict" : "relaxed" });
        const request = ask(transaction.objectStore(name));
        transaction.onabort = () => fail(transaction.error);
        transaction.oncomplete = () => {
          clearTimeout(timer);
          patienceMs = PATIENCE_MS;
          resolve(request.result);
        };
      };
      connection.then(run).catch(fail);
    });
  return attempt().catch(attempt);
}

/**
 * Stores a small value at once, in `localStorage`. A full phone may refuse it.
 * @param {string} key
 * @param {unknown} value
 */
export function keep(key, value) {
  try {
    localStorage.setItem(key, JSON.stringify(value));
  } catch (error) {
    console.warn(`${key} was not stored.`, error);
  }
}

/**
 * @param {string} key
 * @returns {any} What {@link keep} has stored, or else `null`.
 */
export function kept(key) {
  return JSON.parse(localStorage.getItem(key) ?? "null");
}
