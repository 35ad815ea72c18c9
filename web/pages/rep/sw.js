// A service worker that serves the page from the phone. It takes over only when it has all files of its release, so a
// release arrives whole or not at all.

/** The server puts its release into this path. So this file changes with each release, and the browser installs it. */
const PAGE = "/assets/rep/index.html";
/** How the page and its modules name other files. */
const REFERENCE = /(?:from ?|import ?|src=|href=)"(\.{0,2}\/[^"]+\.(?:js|css|svg))"/g;

/** Saves the page and all that it names. */
async function install() {
  const cache = await caches.open(PAGE);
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
  await save(new URL(PAGE, location.href));
  await worker.skipWaiting();
}

/** The last release loses only its page, because a tab may be loading its modules right now. Older ones go whole. */
async function activate() {
  for (const name of await caches.keys()) {
    if (name !== PAGE && !(await (await caches.open(name)).delete(name, { ignoreVary: true }))) await caches.delete(name);
  }
  await worker.clients.claim();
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
worker.addEventListener("activate", (event) => event.waitUntil(activate()));
worker.addEventListener("fetch", (event) => {
  const { pathname } = new URL(event.request.url);
  if (/^\/(rep$|assets\/)/.test(pathname)) event.respondWith(savedOrNetwork(pathname === "/rep" ? PAGE : pathname, event.request));
});
