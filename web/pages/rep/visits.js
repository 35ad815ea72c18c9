// The first screen: the rep's visits of the last two weeks.

import { apiAll, path } from "../common/api.js";
import { CompanyHint } from "../common/company.js";
import { longDate, switchLanguage } from "../common/language.js";
import { html } from "../common/preact.js";
import { signOut } from "../common/session.js";
import { Icon, Loading } from "../common/ui.js";
import { StockBar, scoreText, stockText, toneOf } from "../report/checks.js";
import { useCopy } from "./copies.js";
import { useChanges } from "./outbox.js";
import { Screen } from "./screen.js";
import { localDay, storeName } from "./stores.js";
import { texts } from "./texts.js";

/** @import { Session } from "../common/session.js" */
/** @typedef {Api.AtLeast<Api.Schemas["VisitSummary"], "id" | "date" | "state">} Visit */

/** @param {{session: Session}} props */
export function Visits({ session }) {
  const changes = useChanges();
  const waiting = changes.filter((change) => !change.isConfirmed);
  const load = () => apiAll("GET /v1/visits", { rep: session.name, from: localDay(-14), newest_first: true, limit: 500 }, (page) => page.visits);
  const { value, problem } = useCopy("visits", waiting.length === 0, load);
  const opened = changes.filter((change) => change.kind === "open");
  /** @type {Visit[]} */
  const all = [...opened.map(({ visit, json }) => /** @type {Visit} */ ({ id: visit, state: "open", ...json })), ...(value ?? [])];
  const isGone = (/** @type {Visit} */ { id }) => changes.some(({ kind, visit }) => kind === "cancel" && visit === id);
  const visits = [...new Map(all.map((visit) => [visit.id, visit])).values()].filter((visit) => !isGone(visit));
  visits.sort((one, other) => other.date.localeCompare(one.date) || other.id.localeCompare(one.id));

  const row = (/** @type {Visit} */ { id, store, store_name, date, state, findings }) => {
    const shown = waiting.some((change) => change.visit === id) ? "unsent" : state;
    const { unanswered, undone } = (shown === "complete" && findings) || {};
    const score = shown === "complete" && scoreText(findings);
    return html`<li key=${id}>
      <a class="card stack visit" href=${path`#visit=${id}`}>
        <span class="row spread">
          <span class="name"><b><bdi>${store_name || storeName(store ?? "")}</bdi></b><small>${longDate(date)}</small></span>
          <span class="badge ${toneOf(shown, findings)}">${unanswered ? texts.unanswered(unanswered) : undone ? texts.undone(undone) : texts.visitState[shown]}</span>
        </span>
        ${findings && findings.of > 0 && html`<${StockBar} stock=${findings} /><small class="row spread"><span>${stockText(findings)}</span><b>${score}</b></small>`}
        ${score && !findings?.of && html`<small><b>${score}</b></small>`}
      </a>
    </li>`;
  };
  const leave = () => confirm(`${session.connected ? texts.reallyLeave : texts.reallySignOut} ${waiting.length > 0 ? texts.waitsForYou : ""}`) && signOut(session);
  const buttons = html`<a class="button primary" href="#new"><${Icon} name="camera" />${texts.newVisit}</a>`;
  return html`<${Screen} isFirst title=${texts.visits} subtitle=${session.name} problem=${problem} buttons=${buttons}>
    <${CompanyHint} session=${session} />
    ${visits.length > 0 && html`<ul class="stack">${visits.map(row)}</ul>`}
    ${value ? !visits.length && html`<p class="empty">${texts.noVisits}</p>` : !problem && html`<${Loading} label=${texts.loading} />`}
    <div class="row spread">
      <button class="plain" lang=${texts.otherLanguage.code} onClick=${switchLanguage}>${texts.otherLanguage.name}</button>
      <button class="plain" disabled=${waiting.some((change) => change.unsaved)} onClick=${leave}>${texts.signOut}</button>
    </div>
  <//>`;
}
