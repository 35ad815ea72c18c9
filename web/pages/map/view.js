// What the reader has chosen to see. It lives in the address, so that reloads, links and "back" work.

import { html } from "../common/preact.js";
import { useHash } from "../common/ui.js";

/** @import { Children } from "../common/ui.js" */

/**
 * @typedef {object} View
 * @property {string} environment Empty: all that the reader may see.
 * @property {number | undefined} at The moment in seconds since 1970; none: live.
 * @property {number | undefined} to Where the timeline ends while a past moment is shown.
 * @property {string} range The name of the timeline's length.
 * @property {string} table
 * @property {string} inventory `now`, a day, or empty: closed.
 * @property {string} story `KIND:ID`, or empty.
 */

/** @returns {View} */
export function useView() {
  const hash = useHash();
  const text = (/** @type {string} */ name) => hash.get(name) ?? "";
  const time = (/** @type {string} */ name) => Date.parse(text(name)) / 1000 || undefined;
  const at = time("at");
  const to = at && Math.max(at, time("to") ?? at);
  return { environment: text("environment"), at, to, range: text("range"), table: text("table"), inventory: text("inventory"), story: text("story") };
}

/** @param {number} seconds Since 1970. */
export function rfc3339(seconds) {
  return new Date(Math.round(seconds) * 1000).toISOString().replace(".000", "");
}

/**
 * Changes the view.
 * @param {Partial<View>} changes
 * @param {{replace?: boolean}} [options] With `replace`, "back" skips the present view.
 */
export function go(changes, { replace } = {}) {
  const hash = new URLSearchParams(location.hash.slice(1));
  for (const [name, value] of Object.entries(changes)) {
    if (value) hash.set(name, typeof value === "number" ? rfc3339(value) : value);
    else hash.delete(name);
  }
  const [oldURL, newURL] = [location.href, `#${String(hash).replaceAll("%3A", ":")}`.replace(/^#$/, location.pathname)];
  // Assigning an empty hash would scroll to the top.
  history[replace ? "replaceState" : "pushState"](null, "", newURL);
  dispatchEvent(new HashChangeEvent("hashchange", { oldURL, newURL }));
}

/** The environment that is shown, for the routes below `/v1/map/`. */
export function shownEnvironment() {
  return new URLSearchParams(location.hash.slice(1)).get("environment");
}

/**
 * Opens the story of something.
 * @param {string} kind
 * @param {string} id
 */
export function tell(kind, id) {
  go({ story: `${kind}:${id}` });
}

/** @param {{kind: string, id: string, children?: Children}} props */
export function StoryLink({ kind, id, children }) {
  return html`<button class="link" onClick=${() => tell(kind, id)}>${children ?? id}</button>`;
}
