// Tells a person without access whom to ask.

import { translated } from "./language.js";
import { kept } from "./storage.js";

/**
 * Who has made a link for somebody else. Such a secret ends with a dot and that name in base64url.
 * @param {string} secret
 */
export function inviterOf(secret) {
  try {
    const bytes = atob(secret.split(".")[1].replaceAll("-", "+").replaceAll("_", "/"));
    return new TextDecoder("utf-8", { fatal: true }).decode(Uint8Array.from(bytes.slice(0, 64), (byte) => byte.charCodeAt(0)));
  } catch {
    return "";
  }
}

/** @param {string} [inviter] By default the one whose link was used last in this browser. */
export function whomToAsk(inviter) {
  const name = inviter || kept("inviter");
  return translated(
    `Ask ${name || "your manager, or whoever invited you,"} for a new link.`,
    `Einen neuen Link gibt es bei ${name || "der Teamleitung oder der Person, die eingeladen hat"}.`,
  );
}
