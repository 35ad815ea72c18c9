// The way to an environment's provider and back. Both begin at `/signin/ENVIRONMENT`.

import { Problem, api } from "../common/api.js";
import { signedIn } from "../common/session.js";
import { keep, kept } from "../common/storage.js";

/** @import { Session } from "../common/session.js" */

/** The environment in the address, or else that of the last sign-in with a provider. */
export const company = decodeURIComponent(location.pathname.split("/")[2] ?? "") || (kept("company") ?? "");
const answer = new URLSearchParams(location.search);
export const isBack = answer.has("code") || answer.has("error");

/** @param {Session} [person] The person who gets the account. */
export async function goToProvider(person) {
  // The provider's own session would sign in whoever has had this browser before.
  /** @satisfies {Api.Schemas["NewAttempt"]} */
  const json = { fresh: Boolean(kept("company") ?? kept("attempt")), connect: Boolean(person) };
  const { url, attempt } = await api("POST /v1/sign-in/{environment}", { environment: company }, { json, person });
  keep("attempt", attempt);
  location.assign(url);
}

export async function comeBack() {
  history.replaceState(null, "", location.pathname);
  // Anybody can put words into an address, so only the error's code is shown.
  if (answer.has("error")) throw new Problem(403, `The provider says: ${answer.get("error")?.replace(/\W/g, "").slice(0, 40)}`);
  const json = { attempt: kept("attempt") ?? "", code: answer.get("code") ?? "", state: answer.get("state") ?? "" };
  await signedIn(await api("PUT /v1/sign-in/{environment}", { environment: company }, { json }));
  localStorage.removeItem("attempt");
  location.replace("/");
}
