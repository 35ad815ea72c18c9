// The way to an environment's provider and back. Both begin at `/signin/ENVIRONMENT`.

import { Problem, api } from "../common/api.js";
import { PLAIN, beginAttempt, takeAttempt } from "../common/company.js";
import { signedIn, targetOfSignIn } from "../common/session.js";
import { kept } from "../common/storage.js";

/** @import { Session } from "../common/session.js" */

const answer = new URLSearchParams(location.search);
export const isBack = answer.has("code") || answer.has("error");

/** The environment in the address, or that of the last sign-in with a provider, or the default one if it has a provider. */
export async function findCompany() {
  const known = decodeURIComponent(location.pathname.split("/")[2] ?? "") || kept("company");
  return known ?? api("POST /v1/sign-in/{environment}", { environment: "default" }, { json: PLAIN }).then(() => "default", () => "");
}

/**
 * @param {string} environment
 * @param {Session} [person] The person who gets the account.
 */
export async function goToProvider(environment, person) {
  // The provider's own session would sign in whoever has had this browser before.
  const asked = { fresh: Boolean(kept("company") ?? kept("attempts")), connect: Boolean(person) };
  location.assign(await beginAttempt({ environment, asked, target: targetOfSignIn() }, person));
}

/** Finishes a sign-in and leaves this page, or returns what a test has found. */
export async function comeBack() {
  history.replaceState(null, "", location.pathname);
  const [code, state] = [answer.get("code") ?? "", answer.get("state") ?? ""];
  const begun = takeAttempt(state);
  // Anybody can put words into an address, so only the error's code is shown.
  const error = /invalid_scope/.test(answer.get("error_description") ?? "") ? "invalid_scope" : answer.get("error")?.replace(/\W/g, "").slice(0, 40);
  if (error === "invalid_scope" && begun && !begun.asked.listed_scopes_only && !begun.asked.test) {
    location.replace(await beginAttempt({ ...begun, asked: { ...begun.asked, listed_scopes_only: true } }));
    return undefined;
  }
  if (error) throw new Problem(403, `The provider says: ${error}${error === "invalid_scope" ? ". Name the scopes that it knows under Settings." : ""}`);
  if (!begun) throw new Problem(401, "This sign-in has expired, or was begun elsewhere.");
  const [{ environment }, json] = [begun, { attempt: begun.attempt, code, state }];
  if (begun.asked.test) return api("PUT /v1/sign-in/{environment}/test", { environment }, { json });
  await signedIn(await api("PUT /v1/sign-in/{environment}", { environment }, { json }));
  location.replace(begun.target);
  return undefined;
}
