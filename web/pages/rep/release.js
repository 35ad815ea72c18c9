// Has `sw.js` keep the page on the phone, and changes over to a new release.

import { isAdding } from "./camera.js";
import { changes } from "./outbox.js";

/** Lets the page load without a network, and fetches new releases. Browsers allow this only with HTTPS, or on the same machine. */
export async function keepPage() {
  const { serviceWorker } = navigator;
  const update = () =>
    serviceWorker
      .register("/assets/rep/sw.js", { scope: "/rep" })
      .then((registration) => registration.update())
      .catch((error) => console.warn("The newest page was not saved for dead spots.", error));
  update();
  addEventListener("online", update);
  document.addEventListener("visibilitychange", () => document.hidden || update());
  // One lost file ends an installation, and the browser does not try again.
  const timer = setInterval(() => serviceWorker.getRegistration().then((found) => void (found?.installing || update()), () => {}), 5000);
  await serviceWorker.ready;
  clearInterval(timer);
  document.documentElement.dataset.kept = "";
  new BroadcastChannel("release").onmessage = renew;
  addEventListener("hashchange", renew);
  renew();
  // Asks the browser not to empty the outbox when the phone runs short of room.
  await navigator.storage?.persist?.();
}

/** A tab stays open for weeks. It takes a new release on the list of visits, where a reload loses nothing. */
async function renew() {
  const newest = await caches.match("/rep/newest", { ignoreVary: true }).then((page) => page?.text(), () => undefined);
  const isOld = navigator.serviceWorker.controller && newest && !newest.includes(new URL("main.js", import.meta.url).pathname);
  if (isOld && !location.hash && !isAdding() && !changes.some((one) => one.unsaved)) location.reload();
}
