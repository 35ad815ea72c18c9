// Shows random draws one at a time, and takes one key for each. The next one appears while the answer is on its way.

import { call, path } from "../common/api.js";
import { count } from "../common/format.js";
import { html, useEffect, useLayoutEffect, useRef, useState } from "../common/preact.js";
import { Dialog, Loading, ProblemNotice, useLoad } from "../common/ui.js";
import { forgetAnswers } from "./insight.js";
import { ProductFace, useProducts } from "./products.js";

/** @typedef {{sku: string, name: string, brand: string, size: string, pictures: string[]}} Offer */
/** @typedef {{id: string, subject: "facing" | "finding", crops: string[], counted: Offer, candidates: Offer[]}} Draw */
/** @typedef {{verdict: string, sku?: string, brand?: string}} Reply */

/** More draws are fetched when so few are waiting. */
const RESERVE = 10;
/** How long the server may take to draw. */
const PATIENCE_MS = 90_000;
/** How many products a search offers. */
const OFFERS = 6;

/** @param {string} digest */
const pictureOf = (digest) => path`/v1/pictures/${digest}`;

/**
 * The draws of a period. Answers go out in their order. While one fails, the others wait.
 * @param {string} period
 * @param {string} day
 * @param {string} [category]
 */
function useDraws(period, day, category) {
  const [draws, setDraws] = useState(/** @type {Draw[]} */ ([]));
  const [at, setAt] = useState(0);
  const [unsent, setUnsent] = useState(/** @type {{id: string, json?: Reply}[]} */ ([]));
  const [hasMore, setHasMore] = useState(true);
  const sending = useLoad(async () => {
    const [first] = unsent;
    if (!first) return;
    await call(path`/v1/review/draws/${first.id}/answer`, { method: first.json ? "PUT" : "DELETE", json: first.json });
    forgetAnswers();
    setUnsent((all) => all.filter((one) => one !== first));
  }, [unsent[0]]);
  const isShort = hasMore && draws.length - at + unsent.length <= RESERVE;
  const [round, setRound] = useState(0);
  const fetching = useLoad(async () => {
    if (!isShort) return;
    /** @type {{draws: Draw[], left: number}} */
    const next = await call("/v1/review/draws", { method: "POST", json: { period, day, category, draw: !round }, signal: AbortSignal.timeout(PATIENCE_MS) });
    setDraws((all) => [...all, ...next.draws.filter(({ id }) => all.every((one) => one.id !== id))]);
    setHasMore(next.left > next.draws.length);
    setRound((round) => round + 1);
  }, [isShort, round]);
  return {
    at,
    ahead: draws.slice(at),
    hasMore,
    isSaving: unsent.length > 0,
    refusal: sending.problem,
    problem: fetching.problem,
    /** @param {Reply} [json] Without one, the last answer is taken back. */
    answer(json) {
      setUnsent((all) => [...all, { id: draws[json ? at : at - 1].id, json }]);
      setAt(at + (json ? 1 : -1));
    },
    /** Drops the answer that was refused. Its draw comes again in the next review. */
    skip: () => setUnsent((all) => all.slice(1)),
  };
}

/** @param {{period: string, day: string, category?: string, onDone: () => void}} props */
export function Draws({ period, day, category, onDone }) {
  const { at, ahead, hasMore, isSaving, refusal, problem, answer, skip } = useDraws(period, day, category);
  const [draw] = ahead;
  const keys = useRef(/** @type {HTMLElement | null} */ (null));
  useEffect(() => {
    /** @param {KeyboardEvent} event */
    function press(event) {
      if (event.repeat || event.ctrlKey || event.metaKey || event.altKey || document.querySelector("dialog")) return;
      const button = [...(keys.current?.querySelectorAll("button") ?? [])].find((one) => one.getAttribute("aria-keyshortcuts") === event.key.toUpperCase());
      if (button) event.preventDefault();
      button?.click();
    }
    addEventListener("keydown", press);
    return () => removeEventListener("keydown", press);
  }, []);
  const coming = ahead.slice(1, RESERVE).flatMap(({ crops, counted, candidates }) => [...crops, ...[counted, ...candidates].flatMap((one) => one.pictures.slice(0, 1))]);
  return html`<section class="stack" ref=${keys}>
    <header class="row spread">
      <div><h1>Review</h1><small role="status">${count(at)} answered${isSaving ? ", saving…" : ""}</small></div>
      <div class="row">
        <${Key} name="U" disabled=${!at} onClick=${() => answer()}>Undo<//>
        <button disabled=${isSaving} onClick=${onDone}>Results</button>
      </div>
    </header>
    <${ProblemNotice} problem=${refusal ?? problem} />
    ${refusal && !refusal.isTemporary && html`<div><button onClick=${skip}>Go on without this answer</button></div>`}
    ${draw && !refusal && html`<${Question} draw=${draw} onAnswer=${answer} />`}
    ${!draw && !problem && hasMore && html`<${Loading} height="22rem" />`}
    ${!draw && !hasMore && html`<p class="card empty">No pack is left in this ${period}. Packs come from uploaded photos, and stay for 45 days.</p>`}
    <div hidden>${[...new Set(coming)].map((digest) => html`<img key=${digest} alt="" src=${pictureOf(digest)} />`)}</div>
  </section>`;
}

/** @param {{name: string, children?: import("preact").ComponentChildren}} props A button, and the name of its key. */
function Key({ name, children, ...rest }) {
  return html`<button aria-keyshortcuts=${name} ...${rest}>${children}<kbd aria-hidden="true">${name}</kbd></button>`;
}

/** @param {{draw: Draw, onAnswer: (reply: Reply) => void}} props */
function Question({ draw: { id, subject, crops, counted, candidates }, onAnswer }) {
  const [isSearching, setSearching] = useState(false);
  const { sku, brand } = counted;
  /** @param {Reply} reply */
  const say = (reply) => () => {
    setSearching(false);
    onAnswer(reply);
  };
  const title = crops.length > 1 ? "Is one of these the product?" : sku ? "Is this the product?" : "What is this?";
  return html`<div class="card stack" data-draw=${id}>
    <h2>${title}</h2>
    <div class="draw">
      <div class="crops" key=${id}>${crops.map((digest) => html`<img alt="The pack on the shelf" src=${pictureOf(digest)} />`)}</div>
      <div class="counted" key="name ${id}">
        ${sku ? html`<${ProductFace} product=${counted} />` : html`<small class="shot none">No product</small><b><bdi>${brand || "Not recognised"}</bdi></b>`}
      </div>
      <div class="verdicts">
        <${Key} name="Y" class="primary" disabled=${!sku} onClick=${say({ verdict: "product", sku })}>Yes<//>
        ${subject === "finding"
          ? html`<${Key} name="N" onClick=${say({ verdict: "absent" })}>No<//>`
          : html`<${Key} name="N" onClick=${() => setSearching(true)}>Another one…<//>`}
        <${Key} name="T" onClick=${say({ verdict: "cannot-tell" })}>Cannot tell<//>
        ${subject === "facing" &&
        html`<${Key} name="C" onClick=${say({ verdict: "not-in-catalogue" })}>Brand not in our catalogue<//>
          <${Key} name="X" onClick=${say({ verdict: "not-a-pack" })}>Not a pack<//>
          ${brand && html`<${Key} name="B" onClick=${say({ verdict: "brand", brand })}><bdi>Unlisted product of ${brand}</bdi><//>`}`}
        <div class="likeliest">
          ${candidates.map((one, at) => html`<${Key} key=${one.sku} name=${String(at + 1)} onClick=${say({ verdict: "product", sku: one.sku })}><${ProductFace} product=${one} /><//>`)}
        </div>
      </div>
    </div>
    ${isSearching && html`<${Search} say=${say} onClose=${() => setSearching(false)} />`}
  </div>`;
}

/** @param {{say: (reply: Reply) => () => void, onClose: () => void}} props */
function Search({ say, onClose }) {
  const { box, page, problem, empty } = useProducts(OFFERS);
  const field = useRef(/** @type {HTMLElement | null} */ (null));
  useLayoutEffect(() => field.current?.querySelector("input")?.focus(), []);
  const brands = new Set(page?.products.flatMap(({ brand }) => brand || []));
  return html`<${Dialog} title="Which product is this?" onClose=${onClose}>
    <div class="stack" ref=${field}>${box}</div>
    <${ProblemNotice} problem=${problem} />
    ${page?.products.length === 0 && html`<p class="empty">${empty}</p>`}
    <div class="likeliest">
      ${page?.products.map((one) => html`<button key=${one.sku} onClick=${say({ verdict: "product", sku: one.sku })}><${ProductFace} product=${one} /></button>`)}
    </div>
    <div class="row">${[...brands].map((brand) => html`<button onClick=${say({ verdict: "brand", brand })}><bdi>Unlisted product of ${brand}</bdi></button>`)}</div>
  <//>`;
}
