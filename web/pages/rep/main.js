// The rep's page: her visits, a choice of the store, and one visit from its photos to its report.

import { api } from "../common/api.js";
import { language } from "../common/language.js";
import { html, render, useEffect } from "../common/preact.js";
import { openSession, regainAccess, toSignIn, useAccess } from "../common/session.js";
import { keep, kept } from "../common/storage.js";
import { Loading, useHash, useLoad } from "../common/ui.js";
import { downloadImage, forgetImages, images } from "../report/photos.js";
import { forgetOld, recallImage, rememberImage } from "./copies.js";
import { changed, changes, openOutbox } from "./outbox.js";
import { keepPage } from "./release.js";
import { startSending } from "./sender.js";
import { settings } from "./shrink.js";
import { StorePicker, useStores } from "./stores.js";
import { texts } from "./texts.js";
import { Visit } from "./visit.js";
import { Visits } from "./visits.js";

/** @import { Session } from "../common/session.js" */

/** Finds out who the rep is, and opens her outbox. */
async function begin() {
  const session = await openSession(2500, location.hash.startsWith("#visit="));
  Object.assign(settings, kept("/v1/settings"));
  api("GET /v1/settings").then((value) => keep("/v1/settings", Object.assign(settings, value)), () => {});
  await openOutbox();
  startSending();
  forgetOld();
  return session;
}

function App() {
  const { value: session, problem } = useLoad(begin, []);
  const access = useAccess();
  useEffect(() => {
    if (access === "granted") return changed();
    forgetImages();
    const timer = access === "ended" ? setInterval(regainAccess, 10_000) : undefined;
    return () => clearInterval(timer);
  }, [access]);
  if (problem?.status === 401) toSignIn();
  // This tab stays, because it may hold photos that the phone could not store.
  if (access === "left") {
    return html`<main class="stack advice">
      <p class="notice warn" role="alert">${texts.left}</p>
      <a class="button primary" href="/signin">${texts.goOn}</a>
    </main>`;
  }
  // Another key drops all that the screens have loaded. She can still take photos.
  if (session) return html`<${Screens} key=${access} session=${session} />`;
  return html`<main class="stack">
    ${problem && html`<p class="notice warn" role="alert">${problem.isTemporary ? texts.offline : problem.message}</p>`}
    <${Loading} label=${texts.loading} />
  </main>`;
}

/** @param {{session: Session}} props */
function Screens({ session }) {
  const hash = useHash();
  const visit = hash.get("visit");
  const stores = useStores(session.name, hash.has("new"));
  useEffect(() => scrollTo(0, 0), [hash.toString()]);
  if (visit) return html`<${Visit} key=${visit} id=${visit} />`;
  return hash.has("new") ? html`<${StorePicker} ...${stores} from=${hash.get("new")} />` : html`<${Visits} session=${session} />`;
}

/**
 * Looks for an image on the phone first. Photos and pictures never change.
 * @param {string} url
 */
async function loadImage(url) {
  const [full] = url.split("?");
  const here = changes.find((change) => change.photo && change.url.split("?")[0] === full)?.photo ?? (await recallImage(full)) ?? (await recallImage(url));
  if (here) return here;
  const image = await downloadImage(url);
  rememberImage(url, image);
  return image;
}

document.documentElement.lang = language;
document.title = `${texts.visits} – Rebound`;
images.load = loadImage;
render(html`<${App} />`, document.body);
if (navigator.serviceWorker) keepPage();
