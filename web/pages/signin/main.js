// Redeems the secret of a link. It follows `#`, and so reaches no log. That takes a tap, because mail scanners load links
// and run their scripts.

import { Problem, call } from "../common/api.js";
import { inviterOf, whomToAsk } from "../common/inviter.js";
import { language, translated } from "../common/language.js";
import { html, render, useState } from "../common/preact.js";
import { askSession, signedIn } from "../common/session.js";
import { keep } from "../common/storage.js";
import { useLoad } from "../common/ui.js";

const texts = translated(
  {
    title: "Sign in",
    once: "This link works once. Use it on the device and in the browser with which you work.",
    how: "Open a link that signs you in, or scan its QR code.",
    spent: "This link was used already, or has expired.",
    offline: "No connection. Try again.",
    goOn: "Go on as",
  },
  {
    title: "Anmelden",
    once: "Dieser Link gilt einmal. Bitte auf dem Gerät und in dem Browser verwenden, mit dem gearbeitet wird.",
    how: "Bitte einen Anmeldelink öffnen oder seinen QR-Code scannen.",
    spent: "Dieser Link wurde schon benutzt oder ist abgelaufen.",
    offline: "Keine Verbindung. Bitte noch einmal versuchen.",
    goOn: "Weiter als",
  },
);

const secret = location.hash.slice(1);

async function signIn() {
  await signedIn(await call("/v1/session", { method: "POST", json: { secret } }));
  keep("inviter", inviterOf(secret));
  location.replace("/");
}

function SignIn() {
  const [{ isBusy, problem }, setState] = useState(/** @type {{isBusy?: boolean, problem?: Problem}} */ ({}));
  const canSignIn = secret !== "" && (problem?.isTemporary ?? true);
  // Reps keep the link, and open it again the next day. If this browser is still signed in, that should work.
  const { value: session } = useLoad(askSession, [canSignIn]);
  const tapped = () => {
    setState({ isBusy: true });
    signIn().catch((error) => setState({ problem: Problem.from(error) }));
  };
  return html`<main class="narrow">
    <div class="card stack">
      <p class="brand"><img src="/assets/common/logo.svg" alt="" width="24" height="24" />Rebound</p>
      <h1>${texts.title}</h1>
      ${problem && html`<p class="notice warn" role="alert">${problem.isTemporary ? texts.offline : texts.spent}</p>`}
      ${canSignIn
        ? html`<p>${texts.once}</p><button class="primary" disabled=${isBusy} onClick=${tapped}>${texts.title}</button>`
        : html`<p>${!secret && texts.how} ${whomToAsk(inviterOf(secret))}</p>`}
      ${session && html`<a class="button" href="/"><span>${texts.goOn} <bdi>${session.name}</bdi> · <bdi>${session.environment}</bdi></span></a>`}
    </div>
  </main>`;
}

document.documentElement.lang = language;
addEventListener("hashchange", () => location.reload());
render(html`<${SignIn} />`, document.body);
