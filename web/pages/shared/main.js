// The report behind a link that was passed on. The link's token follows `#`, and opens only this visit.

import { api, presentToken } from "../common/api.js";
import { language, longDate, translated } from "../common/language.js";
import { html, render } from "../common/preact.js";
import { Loading, useLoad } from "../common/ui.js";
import { ReportView } from "../report/report.js";

const texts = translated(
  { title: "Shelf report", gone: "This link has expired, or its report is deleted.", waiting: "No connection. Trying again." },
  { title: "Regalbericht", gone: "Dieser Link ist abgelaufen, oder sein Bericht ist gelöscht.", waiting: "Keine Verbindung. Neuer Versuch läuft." },
);

async function load() {
  const { visit } = await api("GET /v1/session");
  return api("GET /v1/visits/{id}/report", { id: String(visit), language });
}

function Shared() {
  const { value: report, problem } = useLoad(load, []);
  return html`<main class="narrow stack">
    <p class="quiet">${texts.title}${report && `, ${longDate(report.day)}`}</p>
    <h1><bdi>${report ? report.store.name || report.store.store || report.visit : "Rebound"}</bdi></h1>
    ${problem && html`<p class="notice warn" role="alert">${problem.isTemporary ? texts.waiting : texts.gone}</p>`}
    ${report ? html`<${ReportView} report=${report} />` : !problem && html`<${Loading} height="20rem" />`}
  </main>`;
}

document.documentElement.lang = language;
presentToken(location.hash.slice(1) || "none");
addEventListener("hashchange", () => location.reload());
render(html`<${Shared} />`, document.body);
