// Signing in with a company's provider. A page goes there only after a tap, and never by itself.

import { api, path } from "./api.js";
import { now } from "./clock.js";
import { translated } from "./language.js";
import { html } from "./preact.js";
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
