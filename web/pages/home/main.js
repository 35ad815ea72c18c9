// The first page after signing in. A rep goes straight on to her visits.

import { api } from "../common/api.js";
import { CompanyHint } from "../common/company.js";
import { pagesOf, start } from "../common/frame.js";
import { translated } from "../common/language.js";
import { html, useState } from "../common/preact.js";
import { signOut } from "../common/session.js";
import { Confirm, Dialog, Icon, Loading, ProblemNotice, QrLink, useLoad } from "../common/ui.js";
import { allPeople } from "./links.js";
import { InviteList } from "./list.js";
import { People } from "./people.js";
import { FirstSteps } from "./steps.js";

/** @import { Session } from "../common/session.js" */

/** @param {{session: Session}} props */
function Home({ session }) {
  const [dialog, setDialog] = useState("");
  const close = () => setDialog("");
  const isOperator = ["operator", "admin"].includes(session.role);
  const people = useLoad(async () => (isOperator ? allPeople() : undefined), []);
  const inviteList = () => setDialog("list");
  if (session.role === "rep") {
    location.replace("/rep");
    return null;
  }
  if (dialog === "list") {
    return html`<main class="narrow stack"><h1 class="for-readers">Rebound</h1><${InviteList} onClose=${() => (close(), people.reload())} /></main>`;
  }
  return html`<main class="wide-page stack">
    <h1 class="for-readers">Rebound</h1>
    <${CompanyHint} session=${session} />
    ${isOperator && html`<${FirstSteps} people=${people.value} onInvite=${inviteList} />`}
    <div class="columns pages">${pagesOf(session).map(
      (page) =>
        html`<a class="card row spread" href=${page.url}>
          <div><h2>${page.name}</h2><p class="quiet">${page.about}</p></div>
          <${Icon} name="next" />
        </a>`,
    )}</div>
    ${isOperator && html`<${People} session=${session} ...${people} onList=${inviteList} />`}
    <div class="row">
      ${!session.connected && html`<button onClick=${() => setDialog("device")}>${translated("Sign in on another device", "Auf einem anderen Gerät anmelden")}</button>`}
      <button onClick=${() => setDialog("out")}>${translated("Sign out", "Abmelden")}</button>
    </div>
    ${dialog === "device" && html`<${OtherDevice} onClose=${close} />`}
    ${dialog === "out" &&
    html`<${Confirm} title=${translated("Sign out?", "Abmelden?")} verb=${translated("Sign out", "Abmelden")} onConfirm=${() => signOut(session)} onClose=${close}>
      ${!session.connected && html`<p>${translated("You need a new link to sign in again.", "Zum Anmelden ist dann ein neuer Link nötig.")}</p>`}
    <//>`}
  </main>`;
}

/** @param {{onClose: () => void}} props */
function OtherDevice({ onClose }) {
  const { value: link, problem } = useLoad(() => api("POST /v1/session/links"), []);
  return html`<${Dialog} title=${translated("This link works once", "Dieser Link gilt einmal")} onClose=${onClose}>
    <${ProblemNotice} problem=${problem} />
    ${link ? html`<${QrLink} link=${link} label="Link" />` : !problem && html`<${Loading} height="17rem" />`}
  <//>`;
}

start(Home);
