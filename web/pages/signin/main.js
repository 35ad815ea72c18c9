// Redeems the secret of a link. It follows `#`, and so reaches no log. That takes a tap, because mail scanners load links
// and run their scripts.

import { Problem, api } from "../common/api.js";
import { canConnect, companyPage, companyTexts } from "../common/company.js";
import { inviterOf, whomToAsk } from "../common/inviter.js";
import { language, translated } from "../common/language.js";
import { html, render, useState } from "../common/preact.js";
import { askSession, signedIn, targetOfSignIn } from "../common/session.js";
import { keep } from "../common/storage.js";
import { Loading, useLoad } from "../common/ui.js";
import { comeBack, findCompany, goToProvider, isBack } from "./company.js";
import { TestResult } from "./test.js";

const texts = translated(
  {
    title: "Sign in",
    once: "This link works once. Use it on the device and in the browser with which you work.",
    how: "Open a link that signs you in, or scan its QR code.",
    spent: "This link was used already, or has expired.",
    offline: "No connection. Try again.",
    goOn: "Go on as",
    refused: "You are not signed in.",
    paste: "Or paste your link, or your company’s address",
    open: "Open",
    again: "Begin again",
  },
  {
    title: "Anmelden",
    once: "Dieser Link gilt einmal. Bitte auf dem Gerät und in dem Browser verwenden, mit dem gearbeitet wird.",
    how: "Bitte einen Anmeldelink öffnen oder seinen QR-Code scannen.",
    spent: "Dieser Link wurde schon benutzt oder ist abgelaufen.",
    offline: "Keine Verbindung. Bitte noch einmal versuchen.",
    goOn: "Weiter als",
    refused: "Die Anmeldung ist fehlgeschlagen.",
    paste: "Oder den Link oder die Adresse der Firma einfügen",
    open: "Öffnen",
    again: "Neu beginnen",
  },
);

const secret = location.hash.slice(1);

async function signIn() {
  const session = await api("POST /v1/session", {}, { json: { secret } });
  await signedIn(session);
  keep("inviter", inviterOf(secret));
  location.replace((await canConnect(session).catch(() => false)) ? companyPage(session.environment) : targetOfSignIn());
}

/** @param {{company: string, session?: import("../common/session.js").Session}} props */
function Company({ company, session }) {
  const [failure, setFailure] = useState(/** @type {Problem | undefined} */ (undefined));
  const back = useLoad(async () => (isBack ? comeBack() : undefined), []);
  const connects = session?.environment === company && !session?.connected && !["admin", "monitor"].includes(session?.role ?? "");
  const problem = failure ?? back.problem;
  const go = () => goToProvider(company, connects ? session : undefined).catch((error) => setFailure(Problem.from(error)));
  if (back.value) return html`<${TestResult} test=${back.value} />`;
  if (isBack && !problem) return html`<${Loading} />`;
  return html`${problem && html`<p class="notice warn" role="alert">${problem.isTemporary ? texts.offline : html`${texts.refused}<small lang="en">${problem.message}</small>`}</p>`}
    <button class="primary" onClick=${isBack ? () => location.reload() : go}>
      ${isBack ? texts.again : connects ? html`<span>${companyTexts.connect}: <bdi>${session?.name}</bdi></span>` : companyTexts.signIn}
    </button>`;
}

/** For a browser that knows no company. Besides, an installed page may have storage of its own, and links open outside it. */
function Paste() {
  /** @param {SubmitEvent & {currentTarget: HTMLFormElement}} event */
  const open = (event) => {
    event.preventDefault();
    const link = String(new FormData(event.currentTarget).get("link")).trim();
    location.assign(link.slice(link.lastIndexOf("/signin")));
  };
  return html`<form class="stack" onSubmit=${open}>
    <label class="field"><span>${texts.paste}</span><input name="link" type="url" required pattern=".*/signin.+" /></label><button>${texts.open}</button>
  </form>`;
}

function SignIn() {
  const [{ isBusy, problem }, setState] = useState(/** @type {{isBusy?: boolean, problem?: Problem}} */ ({}));
  const canSignIn = secret !== "" && (problem?.isTemporary ?? true);
  // Reps keep the link, and open it again the next day. If this browser is still signed in, that should work.
  // On the way back from a provider, its answer could bring an earlier cookie back.
  const { value: session, isLoading } = useLoad(async () => (isBack ? undefined : askSession()), [canSignIn]);
  const { value: company } = useLoad(async () => (canSignIn ? undefined : findCompany()), [canSignIn]);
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
        : company
          ? !isLoading && html`<${Company} company=${company} session=${session} />`
          : html`<p>${!secret && texts.how} ${whomToAsk(inviterOf(secret))}</p>`}
      ${!canSignIn && (company === "" || matchMedia("(display-mode: standalone)").matches) && html`<${Paste} />`}
      ${session && html`<a class="button" href=${targetOfSignIn()}><span>${texts.goOn} <bdi>${session.name}</bdi> · <bdi>${session.environment}</bdi></span></a>`}
    </div>
  </main>`;
}

document.documentElement.lang = language;
addEventListener("hashchange", () => location.reload());
render(html`<${SignIn} />`, document.body);
