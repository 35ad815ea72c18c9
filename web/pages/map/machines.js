// Each machine as a mark on a canvas, by pool: round for spot, square for on demand.

import { api } from "../common/api.js";
import { color, useDark, useSize } from "../common/chart.js";
import { count, counted, percent, price } from "../common/format.js";
import { html, useLayoutEffect, useRef } from "../common/preact.js";
import { StoryLink, go, shownEnvironment, tell } from "./view.js";

/** @import { Frame, Pool } from "./types.js" */

/**
 * The stages of a machine's life, in order. Colour is not all that tells them apart.
 * @type {{name: string, states: string[], color: string, look: "full" | "ring" | "barred" | "dotted" | "cross" | "small"}[]}
 */
const STAGES = [
  { name: "working", states: ["serving"], color: "series-2", look: "full" },
  { name: "booting", states: ["booting", "starting", "pending"], color: "series-1", look: "ring" },
  { name: "draining", states: ["draining", "stopping", "ending"], color: "edge", look: "barred" },
  { name: "stopped", states: ["stopped"], color: "edge", look: "small" },
  { name: "on notice", states: ["noticed"], color: "series-3", look: "dotted" },
  { name: "taken back", states: ["reclaimed"], color: "bad", look: "cross" },
];
/** The states of machines that have not ended, and have no worker. */
const WITHOUT_WORKER = ["pending", "booting", "stopped", "starting"];
/** The room for one mark in pixels, and up to how many machines in all it is used. */
const PITCHES = [[18, 150], [12, 600], [8, 2000], [5, 5000], [3, Infinity]];
/** Pools without machines that the panel names, first those that are not open. The table has all. */
const UNUSED_SHOWN = 12;

/**
 * The tone of a state of a job, a worker or a pool.
 * @type {Record<string, string>}
 */
const TONES = {
  running: "info", booting: "info", starting: "info", pending: "info", serving: "good", done: "good",
  noticed: "warn", avoided: "warn", overpriced: "warn", closed: "warn", banned: "bad", reclaimed: "bad", lost: "bad",
};

/** @param {{state: string}} props */
export function State({ state }) {
  return html`<span class="badge ${TONES[state] ?? ""}">${state}</span>`;
}

/**
 * @param {{states: Record<string, number>}[]} pools
 * @param {string[]} states
 */
function sum(pools, states = STAGES.flatMap((stage) => stage.states)) {
  return pools.reduce((all, pool) => states.reduce((all, state) => all + (pool.states[state] ?? 0), all), 0);
}

/** @param {{frame: Frame, isLive: boolean}} props */
export function Machines({ frame, isLive }) {
  const body = useRef(/** @type {HTMLElement | null} */ (null));
  const { width } = useSize(body);
  const used = frame.pools.filter((pool) => sum([pool]));
  const unused = frame.pools.filter((pool) => !sum([pool]) && (pool.market === "spot" || pool.state !== "open"));
  unused.sort((a, b) => Number(a.state === "open") - Number(b.state === "open"));
  // The worker of a machine that was taken back counts as live until its lease ends.
  const bought = frame.load.machines - sum(used, WITHOUT_WORKER) + sum(used, ["reclaimed"]);
  const others = { states: { serving: Math.max(0, frame.load.workers - bought) } };
  const total = sum([...used, others]);
  const [pitch] = PITCHES.find(([, most]) => total <= most) ?? PITCHES[0];

  /**
   * A frame only counts machines, so the table of workers says which one a mark is. It knows only the present.
   * @param {Pool} pool
   * @param {string} state
   * @param {number} offset
   */
  async function pick(pool, state, offset) {
    const found = isLive && (await api("GET /v1/map/workers", { environment: shownEnvironment(), search: pool.id, state, offset, limit: 1 }).catch(() => null));
    if (found && found.rows?.length) tell("worker", found.rows[0].id);
    else tell("pool", pool.id);
  }
  const showWorkers = () => showTable("workers");
  /** @param {string} table */
  function showTable(table) {
    go({ table });
    document.getElementById("tables")?.scrollIntoView();
  }
  /** @param {Pool} pool */
  const row = (pool) =>
    html`<li key=${pool.id}>
      <${PoolHead} pool=${pool} />
      <${Marks} states=${pool.states} isRound=${pool.market === "spot"} width=${width} pitch=${pitch}
        onPick=${(/** @type {string} */ state, /** @type {number} */ offset) => pick(pool, state, offset)} />
    </li>`;

  return html`<section class="card panel of-moment" aria-label="Machines">
    <header><h2>Machines</h2><small>● spot ■ on demand</small></header>
    <div class="body" ref=${body}>
      <ul class="pools">
        ${used.map(row)}
        ${others.states.serving > 0 &&
        html`<li>
          <div class="pool"><button class="link" onClick=${showWorkers}>${counted(others.states.serving, "worker")}</button>
            <small>${frame.environment ? "on machines not bought for this environment" : "on machines that the cluster did not buy"}</small></div>
          <${Marks} states=${others.states} isRound=${false} width=${width} pitch=${pitch} onPick=${showWorkers} />
        </li>`}
      </ul>
      ${!total && html`<p class=${unused.length ? "quiet" : "empty"}>No machines, so nothing to pay.</p>`}
      ${unused.length > 0 &&
      html`<h3>Pools without machines</h3>
        <ul class="unused">${unused.slice(0, UNUSED_SHOWN).map((pool) => html`<li key=${pool.id}><${PoolHead} pool=${pool} /></li>`)}</ul>`}
      ${unused.length > UNUSED_SHOWN && html`<button class="link" onClick=${() => showTable("pools")}>All pools</button>`}
    </div>
    <ul class="legend stages">
      ${STAGES.map(
        ({ name, states }) =>
          html`<li>
            <span aria-hidden="true"><${Marks} states=${{ [states[0]]: 1 }} isRound width=${12} pitch=${12} /></span>
            <span>${name}</span><b>${count(sum([...used, others], states))}</b>
          </li>`,
      )}
    </ul>
  </section>`;
}

/** @param {{pool: Pool}} props */
function PoolHead({ pool }) {
  const share = pool.market === "spot" && pool.price && pool.on_demand_price ? pool.price / pool.on_demand_price : null;
  return html`<div class="pool">
    <${StoryLink} kind="pool" id=${pool.id}>${pool.instance_type}<//>
    <small>${pool.zone}</small>
    ${pool.state !== "open" && html`<${State} state=${pool.state} />`}
    <small class="price" title=${share && `${percent(share)} of the on-demand price`}>${pool.market} <b>${price(pool.price)}</b></small>
  </div>`;
}

/**
 * @param {{states: Record<string, number>, isRound: boolean, width: number, pitch: number,
 *   onPick?: (state: string, offset: number) => void}} props
 */
function Marks({ states, isRound, width, pitch, onPick }) {
  const canvas = useRef(/** @type {HTMLCanvasElement | null} */ (null));
  const runs = STAGES.flatMap((stage) => stage.states.map((state) => ({ stage, state, length: states[state] ?? 0 }))).filter((run) => run.length);
  const words = runs.map(({ state, length }) => `${count(length)} ${state}`).join(", ");
  const across = Math.max(1, Math.floor(width / pitch));
  const height = width && Math.ceil(sum([{ states }]) / across) * pitch;

  useLayoutEffect(() => {
    const context = canvas.current?.getContext("2d");
    if (!context || !width) return;
    context.canvas.width = Math.round(width * devicePixelRatio);
    context.canvas.height = Math.round(height * devicePixelRatio);
    context.scale(devicePixelRatio, devicePixelRatio);
    let place = 0;
    for (const { stage, length } of runs) {
      context.fillStyle = context.strokeStyle = color(stage.color);
      for (const end = place + length; place < end; place++) {
        mark(context, (place % across) * pitch, Math.floor(place / across) * pitch, pitch, stage.look, isRound);
      }
    }
  }, [words, width, pitch, useDark()]);

  /** @param {MouseEvent} event */
  function click({ offsetX, offsetY }) {
    let place = Math.floor(offsetY / pitch) * across + Math.min(across - 1, Math.floor(offsetX / pitch));
    for (const { state, length } of runs) {
      if (place < length) return onPick?.(state, place);
      place -= length;
    }
  }
  return html`<canvas ref=${canvas} role="img" aria-label=${words} title=${onPick && words} onClick=${click}
    style=${{ width: `${width}px`, height: `${height}px` }}></canvas>`;
}

/**
 * Draws one machine into the square at `left` and `top`.
 * @param {CanvasRenderingContext2D} context
 * @param {number} left
 * @param {number} top
 * @param {number} pitch
 * @param {(typeof STAGES)[0]["look"]} look
 * @param {boolean} isRound
 */
function mark(context, left, top, pitch, look, isRound) {
  // A smaller mark has no room for a shape. Plain squares also keep ten thousand of them quick.
  if (pitch < 8) return context.fillRect(left, top, pitch - 1, pitch - 1);
  const [x, y, radius] = [left + pitch / 2, top + pitch / 2, pitch * 0.39];
  const outline = (/** @type {number} */ size) => {
    context.beginPath();
    context.roundRect(x - size, y - size, 2 * size, 2 * size, isRound ? size : size / 4);
  };
  context.lineWidth = pitch / 9;
  if (look === "cross") {
    const arm = radius * 0.7;
    return context.stroke(new Path2D(`M${x - arm} ${y - arm}l${2 * arm} ${2 * arm}m0 ${-2 * arm}l${-2 * arm} ${2 * arm}`));
  }
  if (look !== "full" && look !== "small") {
    outline(radius - context.lineWidth / 2);
    context.stroke();
  }
  if (look === "barred") context.fillRect(x - radius * 0.75, y - radius * 0.2, radius * 1.5, radius * 0.4);
  else if (look !== "ring") {
    outline(look === "full" ? radius : radius * 0.45);
    context.fill();
  }
}
