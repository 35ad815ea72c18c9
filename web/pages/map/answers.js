// The three answers at the top: are we in time, what does it cost, and why did it do that?

import { clock, count, counted, dollars, duration, epoch } from "../common/format.js";
import { html, useRef } from "../common/preact.js";
import { Icon } from "../common/ui.js";
import { kindOf, Rejected, sentence } from "./decisions.js";
import { StoryLink } from "./view.js";

/** @import { Format } from "../common/format.js" */
/** @import { Children } from "../common/ui.js" */
/** @import { Decision, Delays, Frame, Load } from "./types.js" */

/** From this share of a deadline or a cap on, the page warns. */
const WARN_FROM = 0.8;

/** @type {Record<string, string>} */
const HOLDS = { freeze: "Buying is frozen", brake: "A brake is on", shortage: "No machines to buy" };

/**
 * Whether photos are in time.
 * @param {Load} load
 * @param {Delays} [delays]
 * @returns {{tone: string, icon: "alert" | "clock" | "check", words: string}}
 */
export function verdict({ late, waiting, running, oldest_seconds: age, deadline_seconds: allowed }, delays, isShort = false) {
  if (late) return { tone: "bad", icon: "alert", words: `${counted(late, "photo")} late` };
  if (isShort || (allowed && age >= allowed * WARN_FROM)) return { tone: "warn", icon: "clock", words: "At risk" };
  if (delays?.late_today) return { tone: "warn", icon: "clock", words: `${count(delays.late_today)} late today` };
  if (delays?.failed_today) return { tone: "warn", icon: "alert", words: `${count(delays.failed_today)} failed today` };
  return { tone: "good", icon: "check", words: waiting + running ? "In time" : "Nothing waits" };
}

/** @param {{frame: Frame}} props */
export function Answers({ frame }) {
  const { load, cost, delays } = frame;
  const { tone, icon, words } = verdict(load, delays, frame.holds.some((hold) => hold.kind === "shortage"));
  const spoken = words.endsWith("today") ? "Some photos got no result in time today." : `Photos are ${load.late ? "late" : "at risk"}.`;
  return html`<${Answer} question="Are we in time?">
      <span class="for-readers" role="status">${tone === "good" ? "" : spoken}</span>
      <strong class=${tone}><${Icon} name=${icon} />${words}</strong>
      <p><b>${count(load.waiting)}</b> waiting and <b>${count(load.running)}</b> running, in ${counted(frame.jobs, "job")}</p>
      ${delays && html`<p>${counted(delays.reps_waiting, "rep")} waiting · today ${count(delays.late_today)} late, ${count(delays.failed_today)} failed</p>`}
      <${Meter} name="Oldest photo" value=${load.oldest_seconds} limit=${load.deadline_seconds} format=${duration} />
    <//>
    <${Answer} question="What does it cost?">
      <strong>${dollars(load.usd_per_hour)}<span>an hour</span></strong>
      <p><b>${count(load.machines)}</b> bought ${load.machines === 1 ? "machine" : "machines"}${cost.machines_max ? ` of at most ${count(cost.machines_max)}` : ""}</p>
      <div class="meters">
        ${cost.hour_usd !== null && html`<${Meter} name="Hour" value=${cost.hour_usd} limit=${cost.hour_usd_max} format=${money} />`}
        <${Meter} name="Today" value=${cost.today_usd} limit=${cost.today_usd_max} format=${money} />
      </div>
    <//>
    ${frame.environment ? html`<${Work} frame=${frame} />` : html`<${Why} frame=${frame} />`}`;
}

/** @type {Format} */
export const money = (value) => dollars(value).replace(/\.00$/, "");

/** @param {{question: string, children?: Children}} props */
export function Answer({ question, children }) {
  return html`<section class="card figure answer" aria-label=${question}><h2>${question}</h2>${children}</section>`;
}

/** @param {{name: string, value: number, limit: number | null, format: Format}} props */
function Meter({ name, value, limit, format }) {
  const share = limit ? value / limit : 0;
  const tone = share >= 1 ? "bad" : share >= WARN_FROM ? "warn" : "";
  return html`<div class="meter ${tone}">
    <small>${name}</small><small><b>${format(value)}</b>${limit ? ` of ${format(limit)}` : ""}</small>
    <div><i style=${{ width: `${Math.min(1, share) * 100}%` }}></i></div>
  </div>`;
}

/**
 * What holds buying up, or else the last purchase.
 * @param {{frame: Frame}} props
 */
function Why({ frame }) {
  // In a storm, other decisions push the last purchase out of the frame within seconds.
  const kept = useRef(/** @type {Decision | undefined} */ (undefined));
  kept.current = frame.decisions.find((decision) => decision.reasons.length) ?? kept.current;
  const decision = kept.current ?? frame.decisions[0];
  const [hold] = frame.holds;
  const question = "Why did it do that?";
  if (hold) {
    return html`<${Answer} question=${question}>
      <strong class="warn">${HOLDS[hold.kind] ?? hold.kind}<span>since ${clock(epoch(hold.since))}</span></strong>
      <p class="clamp">${frame.holds.map((hold) => (hold.kind === "freeze" ? `${hold.words}.` : sentence(hold.words))).join(" ")}</p>
    <//>`;
  }
  if (!decision) {
    const why = frame.mode === "act" ? "No photo has needed another machine." : `The buying policy's mode is “${frame.mode}”, so the cluster buys no machines.`;
    return html`<${Answer} question=${question}><strong>Nothing bought</strong><p>${why}</p><//>`;
  }
  const age = Math.max(0, epoch(frame.at) - epoch(decision.at));
  return html`<${Answer} question=${question}>
    <strong>
      <${StoryLink} kind="decision" id=${decision.id}>${kindOf(decision).title}<//>
      <span>${duration(age < 60 ? age : age - (age % 60))} ago</span>
    </strong>
    <p class="clamp">${sentence(decision.words)}</p>
    <${Rejected} decision=${decision} />
  <//>`;
}

/**
 * An environment sees no decisions, because they tell of other environments' photos.
 * @param {{frame: Frame}} props
 */
function Work({ frame }) {
  return html`<${Answer} question="What works on it?">
    <strong>${counted(frame.load.workers, "worker")}</strong>
    <p>The workers that hold photos of <${StoryLink} kind="environment" id=${frame.environment} />. A job's story says what it waits for.</p>
  <//>`;
}
