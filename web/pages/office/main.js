// Head office's page: the menu, and the part that the address names.

import { start } from "../common/frame.js";
import { translated } from "../common/language.js";
import { html, useEffect } from "../common/preact.js";
import { HowCounted, Loading, ProblemNotice, useHash, useLoad } from "../common/ui.js";
import { encode, only } from "./address.js";
import { Catalogue } from "./catalogue.js";
import { Corrections } from "./corrections.js";
import { Feed } from "./feed.js";
import { Filters, PeriodPicker } from "./filters.js";
import { ask } from "./insight.js";
import { Overview } from "./overview.js";
import { Packs } from "./packs.js";
import { firstDay, isDay } from "./periods.js";
import { Review } from "./review.js";
import { StoreCard } from "./stores.js";
import { Unvisited } from "./unvisited.js";
import { View } from "./view.js";
import { Visit, Visits } from "./visits.js";
import { COMMON, VIEWS, filtersOf } from "./words.js";

/** @import { Session } from "../common/session.js" */
/** @import { Values } from "./address.js" */
/** @import { Period } from "./periods.js" */

/** @type {Record<string, string>} */
const MENU = {
  overview: translated("Overview", "Überblick"),
  ...Object.fromEntries(Object.entries(VIEWS).map(([name, { title }]) => [name, title])),
  review: translated("Review", "Stichprobe"),
  feed: translated("Team visits", "Teambesuche"),
  unvisited: translated("Not visited", "Nicht besucht"),
  catalogue: translated("Catalogue", "Katalog"),
  corrections: translated("Corrections", "Korrekturen"),
  packs: translated("Unknown packs", "Unbekannte Packungen"),
};

/** @type {Record<string, unknown>} The parts that show no view. */
const PARTS = { review: Review, feed: Feed, unvisited: Unvisited, catalogue: Catalogue, corrections: Corrections, packs: Packs };

/** @param {{session: Session}} props */
function Office({ session }) {
  /** @type {Values} */
  const address = Object.fromEntries(useHash());
  const view = Object.keys(MENU).find((name) => name === address.view) ?? "overview";
  const canChange = ["operator", "admin"].includes(session.role);
  useEffect(() => {
    document.title = translated(`${MENU[view]} – Head office – Rebound`, `${MENU[view]} – Zentrale – Rebound`);
    scrollTo(0, 0);
    document.querySelector(".menu [aria-current]")?.scrollIntoView({ block: "nearest", inline: "center" });
  }, [view, address.cursor]);

  if (["rep", "monitor"].includes(session.role)) {
    return html`<main class="narrow"><p class="notice">${translated(
      `This page is for head office. Your role, ${session.role}, cannot see it.`,
      `Diese Seite ist für die Zentrale. Mit der Rolle ${session.role} ist sie nicht zu sehen.`,
    )}</p></main>`;
  }
  const kept = only(address, ["period", "at", ...COMMON]);
  return html`<div class="office">
    <nav class="menu" aria-label=${translated("Head office", "Zentrale")}>
      ${Object.entries(MENU).map(
        ([name, title]) =>
          html`<a class=${name} href="#${encode({ view: name, ...kept })}" aria-current=${name === view ? "page" : undefined}>${title}</a>`,
      )}
    </nav>
    <main class="desk">
      <${PARTS[view] ?? Figures} view=${view} address=${address} canChange=${canChange} />
      ${address.visits && html`<${Visits} encoded=${address.visits} />`}
      ${address.visit && html`<${Visit} key=${address.visit} id=${address.visit} canChange=${canChange} />`}
    </main>
  </div>`;
}

/**
 * The newest period with visits. Of all views, this one reads least.
 * @param {Period} period
 */
async function newestOf(period) {
  const { to } = await ask({ view: "execution", period }, { limit: "1", compare: "false" });
  return { period, newest: firstDay(period, to) };
}

/**
 * The overview or a view, below its period and filters.
 * @param {{view: string, address: Values, canChange: boolean}} props
 */
function Figures({ view, address, canChange }) {
  const isOverview = view === "overview";
  const asked = address.period === "week" || (isOverview && !address.period) ? "week" : "month";
  const { value, problem } = useLoad(() => newestOf(asked), [asked]);
  const title = MENU[view];
  if (!value) {
    return html`<header class="head"><h1>${title}</h1></header>
      ${problem ? html`<${ProblemNotice} problem=${problem} />` : html`<${Loading} height="24rem" />`}`;
  }
  const { period, newest } = value;
  const to = address.at && isDay(address.at) ? firstDay(period, address.at) : newest;
  const question = { view: isOverview ? "distribution" : view, period, from: to, to, filters: only(address, filtersOf(view)) };
  const isRunning = to === firstDay(period, new Date().toISOString());
  const heading = isOverview && isRunning ? (period === "week" ? translated("This week", "Diese Woche") : translated("This month", "Dieser Monat")) : title;
  return html`<header class="head">
      <div>
        <div class="row"><h1>${heading}</h1><${Method} views=${isOverview ? ["availability", "distribution", "share", "execution"] : [view]} period=${period} /></div>
        ${!isOverview && html`<p class="quiet">${VIEWS[view].question}</p>`}
      </div>
      <${PeriodPicker} question=${question} newest=${newest} />
    </header>
    <${Filters} question=${question} />
    <${ProblemNotice} problem=${problem} />
    ${address.store && html`<${StoreCard} number=${address.store} canChange=${canChange} />`}
    <${isOverview ? Overview : View} key=${view} question=${question} address=${address} canChange=${canChange} />`;
}

/** @param {{views: string[], period: Period}} props */
function Method({ views, period }) {
  return html`<${HowCounted}>
    ${views.map((view) => html`<p><b>${VIEWS[view].title}.</b> ${VIEWS[view].method}</p>`)}
    <p>${translated(
      `Changes are against the ${period} before, and count only what both have measured in the same store; “pts” are percentage points.`,
      `Veränderungen gelten gegenüber ${period === "week" ? "der Vorwoche" : "dem Vormonat"} und zählen nur, was beide Male im selben Markt gemessen wurde; „Pp.“ sind Prozentpunkte.`,
    )}</p>
    <p>${translated(
      html`Recognition makes mistakes. A figure allows for them only where it says “Corrected”, which needs 20 answers in the <a href="#view=review">review</a>.`,
      html`Die Erkennung macht Fehler. Eine Kennzahl berücksichtigt sie nur, wo „Korrigiert“ steht. Dafür braucht die <a href="#view=review">Stichprobe</a> 20 Antworten.`,
    )}</p>
  <//>`;
}

start(Office);
