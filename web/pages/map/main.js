// The map: are we in time, what does it cost, and why did it do that? docs/operate/MAP.md describes it.

import { duration, epoch, moment } from "../common/format.js";
import { start } from "../common/frame.js";
import { html } from "../common/preact.js";
import { Loading, ProblemNotice } from "../common/ui.js";
import { ActionButton, freezeOrThaw } from "./actions.js";
import { Answer, Answers } from "./answers.js";
import { Charts, MachinesChart } from "./charts.js";
import { Environments, Servers } from "./cluster.js";
import { Decisions, sentence } from "./decisions.js";
import { useLive, usePast } from "./frames.js";
import { Health } from "./health.js";
import { Inventory } from "./inventory.js";
import { Machines } from "./machines.js";
import { useSeries } from "./series.js";
import { StoryPanel } from "./story.js";
import { Tables } from "./tables.js";
import { rangeOf, Timeline } from "./timeline.js";
import { go, useView } from "./view.js";
import { World } from "./world.js";

/** @import { Problem } from "../common/api.js" */
/** @import { Session } from "../common/session.js" */
/** @import { Frame } from "./types.js" */
/** @import { View } from "./view.js" */

/** A frame whose server may be further behind than this many seconds is not called live. */
const STALE_FROM = 5;

/** @param {{session: Session}} props */
function Page({ session }) {
  const view = useView();
  // The key drops all that was loaded for another environment.
  return html`<${Connection} key=${view.environment} view=${view} role=${session.role} />`;
}

/** @param {{view: View, role: string}} props */
function Connection({ view, role }) {
  const { frame, problem } = useLive(view.environment);
  if (frame) return html`<${Console} view=${view} role=${role} live=${frame} problem=${problem} />`;
  return html`<main class="desk map">
    <div class="toolbar"><h1>Machines</h1></div>
    <${ProblemNotice} problem=${problem} />
    ${problem && view.environment && html`<p><a href="/map">Show all that you may see</a></p>`}
    ${!problem && html`<${Loading} height="9.75rem" label="Loading the map" /><${Loading} height="24rem" />`}
  </main>`;
}

/** @param {{view: View, role: string, live: Frame, problem?: Problem}} props */
function Console({ view, role, live, problem }) {
  const past = usePast(view.at);
  const frame = past.frame ?? live;
  const { series, span, problem: seriesProblem } = useSeries(live, rangeOf(view, live), view.to);
  const time = { series, span, at: view.at };
  const isCluster = !live.environment;
  const seesCluster = role === "admin" || role === "monitor";
  const isBlank = view.at && (!past.frame || past.problem);

  return html`<main class="desk map ${view.at ? "past" : ""} ${isBlank ? "blank" : ""}">
    <div class="toolbar">
      <div class="row title">
        ${seesCluster && !isCluster && html`<button class="link" onClick=${() => go({ environment: "", story: "" })}>Cluster</button><span class="quiet">/</span>`}
        <h1>${live.environment ?? "Cluster"}</h1>
        <${Status} live=${live} problem=${problem} isPast=${Boolean(view.at)} />
      </div>
      <small class="clock">
        <time>${moment(view.at ?? epoch(live.at))}</time> UTC${live.clock_rate > 1 && html` · <span title="The speed of the cluster's clock">${live.clock_rate}×</span>`}
      </small>
      <${Timeline} view=${view} live=${live} series=${series} span=${span} />
      ${view.at
        ? html`<button class="primary action" onClick=${() => go({ at: undefined, to: undefined })}>Go live</button>`
        : role === "admin" && isCluster
          ? html`<${ActionButton} action=${freezeOrThaw(live)} />`
          : html`<span class="action"></span>`}
    </div>
    <div class="answers">
      ${isBlank ? html`<${NoFrame} problem=${past.problem} />` : html`<${Answers} key=${past.frame?.at} frame=${frame} />`}
    </div>
    ${isCluster && html`<${Health} frame=${frame} />`}
    <div class="places ${isCluster ? "" : "two"}">
      <${World} frame=${frame} />
      <${Machines} frame=${frame} isLive=${!view.at} />
      ${isCluster && html`<${Decisions} decisions=${frame.decisions} />`}
    </div>
    ${!problem && html`<${ProblemNotice} problem=${seriesProblem} />`}
    <div class="charts"><${Charts} ...${time} frame=${frame} /></div>
    ${isCluster && html`<div class="cluster"><${MachinesChart} ...${time} /><${Environments} frame=${frame} /><${Servers} frame=${frame} /></div>`}
    <${Tables} view=${view} />
    ${isCluster && html`<${Inventory} day=${view.inventory} />`}
    ${view.story && html`<${StoryPanel} view=${view} role=${role} seesCluster=${seesCluster} />`}
  </main>`;
}

/**
 * Whether what the page shows is the present.
 * @param {{live: Frame, problem?: Problem, isPast: boolean}} props
 */
function Status({ live, problem, isPast }) {
  function status() {
    if (isPast) return ["info", "Past"];
    if (problem) return ["bad", "Reconnecting"];
    if (!live.has_leader) return ["warn", "No leader"];
    if (live.stale_seconds === null) return ["warn", "May be behind"];
    return live.stale_seconds > STALE_FROM ? ["warn", `${duration(live.stale_seconds)} behind`] : ["good", "Live"];
  }
  const [tone, words] = status();
  return html`<span class="badge ${tone}" role="status" aria-label="Connection" title=${problem?.message}><i class="dot"></i>${words}</span>`;
}

/**
 * Stands in for the answers of a past moment that is on its way, or of which the server has no sample.
 * @param {{problem?: Problem}} props
 */
function NoFrame({ problem }) {
  if (!problem) return html`<${Loading} />`;
  return html`<${Answer} question="What happened then?"><strong>Not known</strong><p role="status">${sentence(problem.message)}</p><//>`;
}

start(Page);
