// For whom this tab acts, and what happens when her access ends.
//
// All tabs share the cookie and the storage. A tab keeps the person for whom it was loaded, and names her in each request.
// `localStorage` says who is signed in now, so every tab learns of a change at once, also without a network.

import { Problem, actFor, api } from "./api.js";
import { useEffect, useState } from "./preact.js";
import { keep, kept, transact } from "./storage.js";

/** @typedef {Api.Lacking<Api.Schemas["Session"], "handle" | "connected">} Session */
/** @typedef {"granted" | "ended" | "left"} Access `ended`: the server refuses her. `left`: somebody else may hold the phone. */

const SESSION = "/v1/session";
/** Holds a session from her signing out until the next signing in. Only a server can clear her cookie. */
const SIGNED_OUT = "signed out";
/** Holds the last session with a provider, until she signs out or somebody else signs in. */
const LAST = "last";
/** In `sessionStorage`. */
const TARGET = "target";
/** The keys that outlive a session. They hold nothing that a server told about a tenant. */
const LASTING = /^(language|inviter|company|attempts|last|clock|signed out|\/v1\/settings|unsent .*)$/;

/** This tab's person, as the outbox and the copies name their owner. */
export let person = "";
/** @type {Access} */
export let access = "granted";
const changes = new EventTarget();
let asking = new AbortController();

/** Ends the calls of `askSession`. An answer renews its session, so a late one would bring an earlier person's cookie back. */
function stopAsking() {
  asking.abort();
  asking = new AbortController();
}

addEventListener("storage", ({ key, newValue }) => key === SESSION && newValue === null && stopAsking());

/** @param {Session | null} session */
function personOf(session) {
  return session ? JSON.stringify([session.environment, session.handle ?? session.name]) : "";
}

/** @param {Access} now */
function setAccess(now) {
  access = now;
  changes.dispatchEvent(new Event("change"));
}

/** True if the last person in this browser came from a provider. */
export const hasCompany = () => kept(LAST) !== null;

export function useAccess() {
  const [, setSeen] = useState(access);
  useEffect(() => {
    const seen = () => setSeen(access);
    changes.addEventListener("change", seen);
    seen();
    return () => changes.removeEventListener("change", seen);
  }, []);
  return access;
}

/** Deletes all that sessions have left in this browser. Unsent changes wait for their owners. */
async function erase() {
  stopAsking();
  for (const key of Object.keys(localStorage)) if (!LASTING.test(key)) localStorage.removeItem(key);
  // Copies that stay are never shown to anybody else.
  await transact("copies", "readwrite", (copies) => copies.clear()).catch(() => {});
}

/**
 * Records that a server has just accepted this session.
 * @param {Session} session
 */
export function signedIn(session) {
  localStorage.removeItem(SIGNED_OUT);
  const erased = personOf(kept(SESSION)) !== personOf(session) && erase();
  keep(SESSION, session);
  localStorage.removeItem(LAST);
  if (session.connected) {
    keep(LAST, session);
    keep("company", session.environment);
  }
  return erased;
}

/**
 * Asks the server who is signed in. First it finishes a signing out, if that found no network.
 * @param {number} [silenceMs]
 * @returns {Promise<Session>}
 */
export async function askSession(silenceMs = 20_000) {
  const { signal } = asking;
  try {
    if (kept(SIGNED_OUT)) await api("DELETE /v1/session", {}, { person: kept(SIGNED_OUT), signal, silenceMs });
    const session = await api("GET /v1/session", {}, { signal, silenceMs });
    if (!session?.role) throw Problem.intercepted();
    if (personOf(kept(SIGNED_OUT)) === personOf(session)) throw new Problem(401, "You have signed out.");
    signedIn(session);
    return session;
  } catch (error) {
    // A tab that has a person erases in `refused`, and only what is hers.
    if (!person && Problem.from(error).status === 401) await erase();
    throw error;
  }
}

/**
 * Finds this tab's person. Call it once.
 * @param {number} [patienceMs] After this time, or in a dead spot, take the person who was signed in last.
 * @param {boolean} [isInVisit] If her provider's session has ended, she stays without access. A camera may have reloaded the page.
 */
export async function openSession(patienceMs, isInVisit) {
  const silenceMs = kept(SESSION) ? patienceMs : undefined;
  /** @type {Session} */
  const session = await askSession(silenceMs).catch((problem) => {
    if (silenceMs && problem.isTemporary && kept(SESSION)) return kept(SESSION);
    if (!isInVisit || !kept(LAST)) throw problem;
    setAccess("ended");
    return kept(LAST);
  });
  person = personOf(session);
  actFor(session, refused);
  addEventListener("storage", ({ key }) => (key === SESSION || key === SIGNED_OUT) && follow());
  addEventListener("pageshow", ({ persisted }) => persisted && follow());
  return session;
}

/** Goes to the page for signing in, and remembers where this tab was. After signing out, the next person begins afresh. */
export function toSignIn() {
  const target = access === "left" || kept(SIGNED_OUT) ? "/" : location.pathname + location.search + location.hash;
  sessionStorage.setItem(TARGET, target);
  const company = new URLSearchParams(location.search).get("company");
  location.replace(company ? `/signin/${encodeURIComponent(company)}` : "/signin");
}

/** Where this tab was before {@link toSignIn}. */
export function targetOfSignIn() {
  return sessionStorage.getItem(TARGET) ?? "/";
}

/** Follows what another tab has done. */
function follow() {
  const current = personOf(kept(SESSION));
  setAccess(current === person ? "granted" : current || kept(SIGNED_OUT) || access === "left" ? "left" : "ended");
}

/** @param {Problem} problem A 401. */
function refused(problem) {
  if (personOf(kept(SESSION)) === person) erase();
  setAccess(problem.field === "person" || access === "left" ? "left" : "ended");
}

/** Asks whether this tab's person has access again. A server that has just started may have refused her by mistake. */
export function regainAccess() {
  askSession().then(() => setAccess("granted"), () => {});
}

/**
 * Signs out, also without a network. Each tab then leaves her pages.
 * @param {Session} session
 */
export async function signOut(session) {
  access = "left";
  // This comes first, and so makes room in a full storage.
  const erased = erase();
  localStorage.removeItem(LAST);
  keep(SIGNED_OUT, { environment: session.environment, name: session.handle ?? session.name });
  await erased;
  // The next call of `askSession` tries again.
  await api("DELETE /v1/session", {}, { signal: AbortSignal.timeout(2500) }).catch(() => {});
  location.reload();
}
