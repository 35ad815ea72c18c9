// The first page after signing in. A rep goes straight on to her visits.

import { call } from "../common/api.js";
import { pagesOf, start } from "../common/frame.js";
import { html, useState } from "../common/preact.js";
import { signOut } from "../common/session.js";
import { Confirm, Dialog, Icon, Loading, ProblemNotice, QrLink, useLoad } from "../common/ui.js";
import { People } from "./people.js";

/** @import { Session } from "../common/session.js" */

/** @param {{session: Session}} props */
function Home({ session }) {
  const [dialog, setDialog] = useState("");
  const close = () => setDialog("");
  if (session.role === "rep") {
    location.replace("/rep");
    return null;
  }
  return html`<main class="narrow stack">
    <h1 class="for-readers">Rebound</h1>
    ${pagesOf(session).map(
      (page) =>
        html`<a class="card row spread" href=${page.url}>
          <div><h2>${page.name}</h2><p class="quiet">${page.about}</p></div>
          <${Icon} name="next" />
        </a>`,
    )}
    ${["operator", "admin"].includes(session.role) && html`<${People} session=${session} />`}
    <div class="row">
      <button onClick=${() => setDialog("device")}>Sign in on another device</button>
      <button onClick=${() => setDialog("out")}>Sign out</button>
    </div>
    ${dialog === "device" && html`<${OtherDevice} onClose=${close} />`}
    ${dialog === "out" &&
    html`<${Confirm} title="Sign out?" verb="Sign out" onConfirm=${() => signOut(session)} onClose=${close}>
      <p>You need a new link to sign in again.</p>
    <//>`}
  </main>`;
}

/** @param {{onClose: () => void}} props */
function OtherDevice({ onClose }) {
  const { value: link, problem } = useLoad(() => call("/v1/session/links", { method: "POST" }), []);
  return html`<${Dialog} title="This link works once" onClose=${onClose}>
    <${ProblemNotice} problem=${problem} />
    ${link ? html`<${QrLink} link=${link} label="Link" />` : !problem && html`<${Loading} height="17rem" />`}
  <//>`;
}

start(Home);
