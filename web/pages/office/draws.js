// Shows random draws one at a time, and takes one key for each. The next one appears while the answer is on its way.

import { api, path } from "../common/api.js";
import { count } from "../common/format.js";
import { translated } from "../common/language.js";
import { html, useEffect, useLayoutEffect, useRef, useState } from "../common/preact.js";
import { Dialog, Loading, ProblemNotice, useLoad } from "../common/ui.js";
import { forgetAnswers } from "./insight.js";
import { ProductFace, useProducts } from "./products.js";

/** @typedef {Api.Schemas["ReviewProduct"]} Offer */
/** @typedef {Api.Schemas["ReviewDraw"]} Draw */
/** @typedef {Api.Schemas["ReviewAnswer"]} Reply */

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
    const { id, json } = first;
    await (json ? api("PUT /v1/review/draws/{id}/answer", { id }, { json }) : api("DELETE /v1/review/draws/{id}/answer", { id }));
    forgetAnswers();
    setUnsent((all) => all.filter((one) => one !== first));
  }, [unsent[0]]);
  const isShort = hasMore && draws.length - at + unsent.length <= RESERVE;
  const [round, setRound] = useState(0);
  const fetching = useLoad(async () => {
    if (!isShort) return;
    const next = await api("POST /v1/review/draws", {}, { json: { period, day, category, draw: !round }, signal: AbortSignal.timeout(PATIENCE_MS) });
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
      // On a Cyrillic or Greek layout, or for digits on a French one, the place of the key counts.
      const key = /^[a-z0-9]$/i.test(event.key) ? event.key.toUpperCase() : event.code.replace(/^(Key|Digit)/, "");
      const button = [...(keys.current?.querySelectorAll("button") ?? [])].find((one) => one.getAttribute("aria-keyshortcuts") === key);
      if (button) event.preventDefault();
      button?.click();
    }
    addEventListener("keydown", press);
    return () => removeEventListener("keydown", press);
  }, []);
  const coming = ahead.slice(1, RESERVE).flatMap(({ crops, counted, candidates }) => [...crops, ...[counted, ...candidates].flatMap((one) => one.pictures.slice(0, 1))]);
  return html`<section class="stack" ref=${keys}>
    <header class="row spread">
      <div><h1>${translated("Review", "Stichprobe")}</h1><small role="status">${translated(`${count(at)} answered${isSaving ? ", saving…" : ""}`, `${count(at)} beantwortet${isSaving ? ", wird gespeichert…" : ""}`)}</small></div>
      <div class="row">
        <${Key} name="U" disabled=${!at} onClick=${() => answer()}>${translated("Undo", "Rückgängig")}<//>
        <button disabled=${isSaving} onClick=${onDone}>${translated("Results", "Ergebnisse")}</button>
      </div>
    </header>
    <${ProblemNotice} problem=${refusal ?? problem} />
    ${refusal && !refusal.isTemporary && html`<div><button onClick=${skip}>${translated("Go on without this answer", "Ohne diese Antwort weiter")}</button></div>`}
    ${draw && !refusal && html`<${Question} draw=${draw} onAnswer=${answer} />`}
    ${!draw && !problem && hasMore && html`<${Loading} height="22rem" />`}
    ${!draw && !hasMore && html`<p class="card empty">${translated(
      `No pack is left in this ${period}. Packs come from uploaded photos, and stay for 45 days.`,
      "In diesem Zeitraum ist keine Packung mehr übrig. Packungen stammen aus hochgeladenen Fotos und bleiben 45 Tage.",
    )}</p>`}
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
  const title = crops.length > 1 ? translated("Is one of these the product?", "Ist das Produkt dabei?") : sku ? translated("Is this the product?", "Ist es dieses Produkt?") : translated("What is this?", "Was ist das?");
  return html`<div class="card stack" data-draw=${id}>
    <h2>${title}</h2>
    <div class="draw">
      <div class="crops" key=${id}>${crops.map((digest) => html`<img alt=${translated("The pack on the shelf", "Die Packung im Regal")} src=${pictureOf(digest)} />`)}</div>
      <div class="counted" key="name ${id}">
        ${sku ? html`<${ProductFace} isLarge product=${counted} />` : html`<small class="shot none">${translated("No product", "Kein Produkt")}</small><b><bdi>${brand || translated("Not recognised", "Nicht erkannt")}</bdi></b>`}
      </div>
      <div class="verdicts">
        <${Key} name="Y" class="primary" disabled=${!sku} onClick=${say({ verdict: "product", sku })}>${translated("Yes", "Ja")}<//>
        ${subject === "finding"
          ? html`<${Key} name="N" onClick=${say({ verdict: "absent" })}>${translated("No", "Nein")}<//>`
          : html`<${Key} name="N" onClick=${() => setSearching(true)}>${translated("Another one…", "Ein anderes…")}<//>`}
        <${Key} name="T" onClick=${say({ verdict: "cannot-tell" })}>${translated("Cannot tell", "Nicht erkennbar")}<//>
        ${subject === "facing" &&
        html`<${Key} name="C" onClick=${say({ verdict: "not-in-catalogue" })}>${translated("Brand not in our catalogue", "Marke nicht im Katalog")}<//>
          <${Key} name="X" onClick=${say({ verdict: "not-a-pack" })}>${translated("Not a pack", "Keine Packung")}<//>
          ${brand && html`<${Key} name="B" onClick=${say({ verdict: "brand", brand })}><bdi>${translated(`Unlisted product of ${brand}`, `Produkt von ${brand}, nicht im Katalog`)}</bdi><//>`}`}
        <div class="likeliest">
          ${candidates.map((one, at) => html`<${Key} key=${one.sku} name=${String(at + 1)} onClick=${say({ verdict: "product", sku: one.sku })}><${ProductFace} isLarge product=${one} /><//>`)}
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
  return html`<${Dialog} title=${translated("Which product is this?", "Welches Produkt ist das?")} onClose=${onClose}>
    <div class="stack" ref=${field}>${box}</div>
    <${ProblemNotice} problem=${problem} />
    ${page?.products.length === 0 && html`<p class="empty">${empty}</p>`}
    <div class="likeliest">
      ${page?.products.map((one) => html`<button key=${one.sku} onClick=${say({ verdict: "product", sku: one.sku })}><${ProductFace} product=${one} /></button>`)}
    </div>
    <div class="row">${[...brands].map((brand) => html`<button onClick=${say({ verdict: "brand", brand })}><bdi>${translated(`Unlisted product of ${brand}`, `Produkt von ${brand}, nicht im Katalog`)}</bdi></button>`)}</div>
  <//>`;
}
