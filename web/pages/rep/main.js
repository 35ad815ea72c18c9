// The rep's page: her visits, a choice of the store, and one visit from its photos to its report.

import { Problem, call } from "../common/api.js";
import { language } from "../common/language.js";
import { html, render, useEffect } from "../common/preact.js";
import { Loading, useHash, useLoad } from "../common/ui.js";
import { images } from "../report/photos.js";
import { settings } from "./camera.js";
import { loadImage } from "./copies.js";
import { openOutbox } from "./outbox.js";
import { forgetAll, forgetOld } from "./storage.js";
import { StorePicker } from "./stores.js";
import { texts } from "./texts.js";
import { Visit } from "./visit.js";
import { Visits } from "./visits.js";

/** @import { Session } from "../common/frame.js" */

/**
 * Loads a small value, and keeps it for good. In a dead spot, returns the value that was kept.
 * @param {string} url
 */
async function loadOrKept(url) {
  const kept = localStorage.getItem(url);
  try {
    const value = await call(url, kept ? { signal: AbortSignal.timeout(2500) } : {});
    localStorage.setItem(url, JSON.stringify(value));
    return value;
  } catch (error) {
    if (kept && Problem.from(error).isTemporary) return JSON.parse(kept);
    throw error;
  }
}

/** Finds out who the rep is, and opens her outbox. */
async function begin() {
  /** @type {[Session, settings]} */
  const [session, photoSettings] = await Promise.all([loadOrKept("/v1/session"), loadOrKept("/v1/settings")]);
  Object.assign(settings, photoSettings);
  const person = JSON.stringify([session.environment, session.name]);
  try {
    await (localStorage.getItem("person") === person ? forgetOld() : forgetAll());
    localStorage.setItem("person", person);
    await openOutbox(person);
  } catch {
    throw new Problem(400, texts.noStorage);
  }
  return session;
}

function App() {
  const { value: session, problem } = useLoad(begin, []);
  const hash = useHash();
  const visit = hash.get("visit");
  useEffect(() => scrollTo(0, 0), [hash.toString()]);
  if (problem?.status === 401) location.replace("/signin");
  if (!session) {
    return html`<main class="stack">
      ${problem && html`<p class="notice warn" role="alert">${problem.isTemporary ? texts.offline : problem.message}</p>`}
      <${Loading} label=${texts.loading} />
    </main>`;
  }
  if (visit) return html`<${Visit} key=${visit} id=${visit} />`;
  return hash.has("new") ? html`<${StorePicker} rep=${session.name} />` : html`<${Visits} session=${session} />`;
}

/** Lets the page load without a network. Browsers allow this only with HTTPS, or on the same machine. */
async function keepPage() {
  await navigator.serviceWorker.register("/assets/rep/sw.js", { scope: "/rep" });
  const files = performance.getEntriesByType("resource").map((entry) => new URL(entry.name).pathname);
  const cache = await caches.open("rep");
  await cache.addAll([...new Set(["/rep", "/assets/common/logo.svg", ...files.filter((file) => file.startsWith("/assets/"))])]);
  await navigator.serviceWorker.ready;
  document.documentElement.dataset.kept = "";
  // Asks the browser not to empty the outbox when the phone runs short of room.
  await navigator.storage.persist();
}

document.documentElement.lang = language;
document.title = `${texts.visits} – Rebound`;
images.load = loadImage;
render(html`<${App} />`, document.body);
if (isSecureContext) keepPage().catch((error) => console.warn("The page was not saved for dead spots.", error));
