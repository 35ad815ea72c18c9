// A service worker that serves the page from the phone. A release becomes the newest only when the phone has all its
// files, so it arrives whole or not at all.
//
// Every worker serves the newest page, so a new worker waits until the last tab is closed. If it took over while a tab
// reloads, Chromium could send that reload past both workers to the network, and a dead spot has none.

/** The server puts its release into this path. So this file changes with each release, and the browser installs it. */
const RELEASE = "/assets/";
/** The name of a cache, and of the page in it. */
const NEWEST = "/rep/newest";
/** How the page and its modules name other files. */
const REFERENCE = /(?:from ?|import ?|src=|href=)"(\.{0,2}\/[^"]+\.(?:js|css|svg))"/g;

/** Saves the page and all that it names, and returns the page. */
async function saveRelease() {
  const cache = await caches.open(RELEASE);
  const seen = new Set();
  /** @param {URL} url */
  async function save(url) {
    if (seen.has(url.href)) return;
    seen.add(url.href);
    const response = await fetch(url);
    // A shop's wireless network may answer with a page of its own.
    if (!response.ok || !response.headers.has("service-worker-allowed")) throw new Error(`${url} did not arrive`);
    const text = await response.text();
    await cache.put(url, new Response(text, { headers: response.headers }));
    await Promise.all([...text.matchAll(REFERENCE)].map(([, name]) => save(new URL(name, url))));
  }
  const page = new URL(`${RELEASE}rep/index.html`, location.href);
  await save(page);
  return (await cache.match(page, { ignoreVary: true })) ?? Promise.reject(new Error("the browser has emptied its cache"));
}

async function install() {
  const page = await saveRelease();
  const newest = await caches.open(NEWEST);
  const lastPage = await (await newest.match(NEWEST, { ignoreVary: true }))?.text();
  await newest.put(NEWEST, page);
  new BroadcastChannel("release").postMessage(RELEASE);
  // The last release stays, because a tab may be loading its modules right now.
  for (const name of await caches.keys()) {
    if (lastPage && name !== NEWEST && name !== RELEASE && !lastPage.includes(`"${name}`)) await caches.delete(name);
  }
  // A worker that has saved no newest page would go on serving its own release.
  if (!lastPage) await worker.skipWaiting();
}

/**
 * @param {string} file
 * @param {Request} request
 */
async function savedOrNetwork(file, request) {
  const saved = await caches.match(file, { ignoreVary: true }).catch(() => undefined);
  return saved ?? fetch(request);
}

const worker = /** @type {ServiceWorkerGlobalScope} */ (/** @type {unknown} */ (self));
worker.addEventListener("install", (event) => event.waitUntil(install()));
worker.addEventListener("activate", (event) => event.waitUntil(worker.clients.claim()));
worker.addEventListener("fetch", (event) => {
  const { pathname } = new URL(event.request.url);
  if (/^\/(rep$|assets\/)/.test(pathname)) event.respondWith(savedOrNetwork(pathname === "/rep" ? NEWEST : pathname, event.request));
});
