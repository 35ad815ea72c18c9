// Signing in with a company's provider. A page goes there only after a tap, and never by itself.

import { api, path } from "./api.js";
import { now } from "./clock.js";
import { translated } from "./language.js";
import { html } from "./preact.js";
import { keep, kept } from "./storage.js";
import { useLoad } from "./ui.js";

/** @import { Session } from "./session.js" */

/** A session that ends within this time should not see another visit. */
const SOON_MS = 4 * 3600 * 1000;

export const companyTexts = translated(
  { signIn: "Sign in with your company", connect: "Connect your company account", endsSoon: "Your sign-in ends soon. Renew it before your next visit." },
  { signIn: "Mit dem Firmenkonto anmelden", connect: "Firmenkonto verbinden", endsSoon: "Die Anmeldung endet bald. Bitte vor dem nächsten Besuch erneuern." },
);

/** @param {string} environment */
export function companyPage(environment) {
  return path`/signin/${environment}`;
}

/**
 * @typedef {object} Attempt A sign-in that is under way.
 * @property {string} attempt
 * @property {string} environment
 * @property {Partial<Api.Schemas["NewAttempt"]>} asked
 * @property {string} target Where it leads.
 */

/** A server of an earlier release refuses the fields that it does not know, so they are sent only where needed. */
export const PLAIN = /** @type {Api.Schemas["NewAttempt"]} */ ({ fresh: false, connect: false });
/** So many sign-ins can be under way in the tabs of one browser. */
const ATTEMPTS_MAX = 5;

/**
 * Begins a sign-in, and returns the provider's address.
 * @param {Omit<Attempt, "attempt">} begun
 * @param {Session} [person] The person who gets the account.
 */
export async function beginAttempt(begun, person) {
  const { environment, asked } = begun;
  const { url, attempt } = await api("POST /v1/sign-in/{environment}", { environment }, { json: { ...PLAIN, ...asked }, person });
  const others = Object.entries(kept("attempts") ?? {}).slice(1 - ATTEMPTS_MAX);
  // A test has the client's secret, which must not stay in the browser.
  const stored = { ...begun, attempt, asked: asked.test ? { test: true } : asked };
  keep("attempts", Object.fromEntries([...others, [new URL(url).searchParams.get("state"), stored]]));
  return url;
}

/**
 * Finds the sign-in to which the provider has answered, and forgets it.
 * @param {string} state
 * @returns {Attempt | undefined}
 */
export function takeAttempt(state) {
  const { [state]: found, ...others } = kept("attempts") ?? {};
  keep("attempts", others);
  return found;
}

/**
 * True if her environment has a provider, and she still signs in by link.
 * @param {Session} session
 */
export async function canConnect(session) {
  return !session.connected && !["admin", "monitor"].includes(session.role) && Boolean((await api("GET /v1/environment/provider", {}, { person: session })).provider);
}

/**
 * Asks her to connect her account, or to renew her session.
 * @param {{session: Session}} props
 */
export function CompanyHint({ session }) {
  const { value: connects } = useLoad(() => canConnect(session).catch(() => false), []);
  const endsSoon = session.connected && Date.parse(session.ends_at ?? "") < now() + SOON_MS;
  return html`${endsSoon && html`<p class="notice warn">${companyTexts.endsSoon}</p>`}
    ${(connects || endsSoon) && html`<a class="button" href=${companyPage(session.environment)}>${connects ? companyTexts.connect : companyTexts.signIn}</a>`}`;
}
