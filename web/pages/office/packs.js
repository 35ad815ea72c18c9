// Teaching. An operator names groups of packs that look alike, and then goes product by product.

import { Problem, call, path, query } from "../common/api.js";
import { count, counted } from "../common/format.js";
import { html, useEffect, useState } from "../common/preact.js";
import { Confirm, Loading, ProblemNotice, useLoad } from "../common/ui.js";
import { MarkedPhoto } from "../report/photos.js";
import { link } from "./address.js";
import { dayName } from "./periods.js";
import { ProductFace, useProducts } from "./products.js";

/** @import { Box } from "../report/types.js" */
/** @import { Product } from "./products.js" */

/**
 * @typedef {object} Pack
 * @property {{visit: string, box: Box}} place
 * @property {string} store
 * @property {string} date
 * @property {string} photo_url
 * @property {number} width
 * @property {number} height
 * @property {string | null} brand
 */

/** @typedef {{samples: Pack[], packs: number, visits: number, candidates: Product[]}} Group */
/** @typedef {{ids: string[], name: string, group: Group}} Answer The learnt pictures, and what the group was called. */
/** @typedef {{packs: number, settled_packs: number, products: number, taught_products: number, is_learning: boolean}} Progress */
/** @typedef {{sku?: string, not_in_catalogue?: boolean, mark?: string}} Claim */

/** How many more groups are shown at a time. Each loads up to five photos. */
const STEP = 8;
/** Most groups that the servers list. */
const GROUPS_MAX = 200;
/** How many products a search offers. */
const OFFERS = 8;
const ANSWERS = "/v1/pack-groups/answers";
/** How often the page asks whether the answers are in use. */
const LEARNING_POLL_MS = 15_000;
const STRANGER = "Not in our catalogue";

/** @param {{canChange: boolean}} props */
export function Packs({ canChange }) {
  const [limit, setLimit] = useState(STEP);
  const [answers, setAnswers] = useState(/** @type {Answer[]} */ ([]));
  /** @type {() => Promise<{groups: Group[], first_groups: number, products: Group[], progress: Progress, total_groups: number, total_packs: number, without_photo: number}>} */
  const load = () => call(`/v1/pack-groups${query({ limit })}`);
  const { value, problem, isLoading } = useLoad(load, [limit, answers]);
  const [chosen, choose] = useState(/** @type {boolean | undefined} */ (undefined));
  const byProduct = chosen ?? (value?.first_groups === 0 && value.products.length > 0);
  const all = (byProduct ? value?.products : value?.groups) ?? [];
  const open = all.filter((group) => answers.every((answer) => answer.group !== group));
  /** @param {Answer} answer */
  const add = (answer) => setAnswers((all) => [answer, ...all]);
  /** @param {Answer} answer */
  const remove = (answer) => setAnswers((all) => all.filter((other) => other !== answer));
  return html`<header class="head">
      <div>
        <h1>Unknown packs</h1>
        <p class="quiet">Recognition is not sure of these packs. Name a group, and it learns the ticked ones for later photos.</p>
      </div>
      ${!canChange && html`<small>Only operators can name packs.</small>`}
    </header>
    <${ProblemNotice} problem=${problem} />
    ${answers.length > 0 && html`<${Answers} answers=${answers} onUndone=${remove} />`}
    ${!value && !problem && html`<${Loading} height="24rem" />`}
    ${value &&
    html`<section class="stack" aria-busy=${isLoading || open.length < all.length}>
      <${Reached} progress=${value.progress} />
      <div class="row" role="group" aria-label="Way of teaching">
        ${["By group", "By product"].map((title, at) => html`<button class=${byProduct === at > 0 && "primary"} aria-pressed=${byProduct === at > 0} onClick=${() => choose(at > 0)}>${title}</button>`)}
      </div>
      <p class=${value.total_groups ? "quiet" : "card empty"} role="status">
        ${value.total_groups ? `${counted(value.total_packs, "pack")} in ${counted(value.total_groups, "group")}` : "There is no pack to name."}
      </p>
      <ul class="stack" aria-label="Groups of packs">
        ${open.map((group) => html`<${GroupCard} key=${JSON.stringify([group.samples, byProduct && group.candidates[0].sku])} group=${group}
          product=${byProduct ? group.candidates[0] : undefined} canChange=${canChange} onAnswer=${add} />`)}
      </ul>
      ${value.without_photo > 0 && html`<small>Not shown: ${counted(value.without_photo, "pack")} on photos that were not uploaded to Rebound, or are deleted.</small>`}
      ${all.length === limit && limit < Math.min(byProduct ? Infinity : value.total_groups, GROUPS_MAX) && html`<div><button onClick=${() => setLimit(limit + STEP)}>Show more</button></div>`}
      ${value.groups.length >= GROUPS_MAX && value.total_groups > GROUPS_MAX && html`<small>Further groups appear as these get their names.</small>`}
    </section>`}`;
}

/** @param {{progress: Progress}} props */
function Reached({ progress }) {
  const [learnt, setLearnt] = useState(/** @type {Progress | undefined} */ (undefined));
  const isLearning = progress.is_learning && learnt !== progress;
  useEffect(() => {
    if (!isLearning) return undefined;
    const look = () => call("/v1/pack-groups?limit=1").then((now) => now.progress.is_learning || setLearnt(progress), () => {});
    const timer = setInterval(look, LEARNING_POLL_MS);
    return () => clearInterval(timer);
  }, [progress, isLearning]);
  return html`<div class="card stack reached">
    <p><b>${count(progress.settled_packs)} of ${counted(progress.packs, "pack")}</b> in recent visits are sure or answered.</p>
    <div class="meter"><span style=${{ width: `${(100 * progress.settled_packs) / (progress.packs || 1)}%` }}></span></div>
    <small>
      ${count(progress.taught_products)} of ${counted(progress.products, "product")} have a learnt picture.
      ${isLearning && " The latest answers are learnt when you pause. Until then visits are read without them."}
    </small>
  </div>`;
}

/** @param {{answers: Answer[], onUndone: (answer: Answer) => void}} props */
function Answers({ answers, onUndone }) {
  const [asked, setAsked] = useState(/** @type {Answer | undefined} */ (undefined));
  /** @param {Answer} answer */
  async function undo(answer) {
    for (const id of answer.ids) await call(path`/v1/learnt-pictures/${id}`, { method: "DELETE" });
    await call(ANSWERS, { method: "POST", json: { places: answer.group.samples.map((pack) => pack.place), mark: "none" } });
    onUndone(answer);
  }
  return html`<ul class="card named" aria-label="Your answers">
      ${answers.map(
        (answer) => html`<li>
          <${PackPhoto} pack=${answer.group.samples[0]} zoom="pack" />
          <span><b><bdi>${answer.name}</bdi></b><br /><small>${counted(answer.group.packs, "pack")}</small></span>
          <button onClick=${() => setAsked(answer)}>Undo</button>
        </li>`,
      )}
    </ul>
    ${asked &&
    html`<${Confirm} title="Take the answer back?" verb="Take it back" onConfirm=${() => undo(asked)} onClose=${() => setAsked(undefined)}>
      <p>${asked.ids.length ? html`Recognition forgets ${counted(asked.ids.length, "picture")} that you called “<bdi>${asked.name}</bdi>”.` : "These packs are asked about again."}</p>
    <//>`}`;
}

/** @param {{pack: Pack, zoom: "pack" | "place"}} props */
function PackPhoto({ pack, zoom }) {
  return html`<${MarkedPhoto} url=${pack.photo_url} size=${pack} box=${pack.place.box} zoom=${zoom} />`;
}

/**
 * With a `product`, the packs are only guesses, so none is ticked at first.
 * @param {{group: Group, product?: Product, canChange: boolean, onAnswer: (answer: Answer) => void}} props
 */
function GroupCard({ group, product, canChange, onAnswer }) {
  const [ticks, setTicks] = useState(group.samples.map(() => !product));
  const [state, setState] = useState(/** @type {{isBusy?: boolean, isSearching?: boolean, problem?: Problem}} */ ({}));
  const ticked = group.samples.filter((_, at) => ticks[at]);
  /** @type {(name: string, claim: Claim) => Promise<void>} */
  async function teach(name, claim) {
    const meant = claim.mark === "skip" ? group.samples : ticked;
    const [places, others] = [meant, group.samples.filter((pack) => !meant.includes(pack))].map((packs) => packs.map((pack) => pack.place));
    const { ids } = await call(ANSWERS, { method: "POST", json: { places, others, ...claim } });
    onAnswer({ ids, name, group });
    setState({});
  }
  /** @type {(name: string, claim: Claim) => (event: MouseEvent) => void} */
  const answer = (name, claim) => (event) => {
    // The second click of a double click may hit the next group, which has moved up.
    if (event.detail > 1) return;
    setState({ isBusy: true });
    teach(name, claim).catch((error) => setState({ problem: Problem.from(error) }));
  };
  /** @param {number} at */
  const toggle = (at) => setTicks(ticks.map((tick, other) => (other === at ? !tick : tick)));
  const isOff = state.isBusy || !ticked.length;
  const skip = html`<button disabled=${state.isBusy} onClick=${answer("Skipped", { mark: "skip" })}>Skip</button>`;
  return html`<li class="card pack-group">
    <div class="stack">
      <h2>${counted(group.packs, "pack")} in ${counted(group.visits, "visit")}</h2>
      <ul class="samples">
        ${group.samples.map(
          (pack, at) => html`<li>
            <label>
              <${PackPhoto} pack=${pack} zoom="pack" />
              ${canChange && html`<input type="checkbox" aria-label="Learn pack ${at + 1}" checked=${ticks[at]} onChange=${() => toggle(at)} />`}
            </label>
            <a class="basis" href=${link({ visit: pack.place.visit })}><bdi>${[pack.store && `Store ${pack.store}`, dayName(pack.date)].filter(Boolean).join(" · ")}</bdi></a>
          </li>`,
        )}
      </ul>
    </div>
    ${canChange &&
    html`<div class="stack">
      <p class="quiet">${product ? "Tick the packs that are this product, and then press it." : ticked.length ? "Which product is this? Untick packs that differ." : "Tick at least one pack."}</p>
      <div class="likeliest">
        ${group.candidates.map(
          (offer) => html`<button value=${offer.sku} disabled=${isOff} onClick=${answer(offer.name || offer.sku, { sku: offer.sku })}><${ProductFace} product=${offer} /></button>`,
        )}
      </div>
      <div class="row">
        ${product
          ? html`<button onClick=${() => setTicks(ticks.map(() => true))}>Tick all</button>
              <button disabled=${state.isBusy || ticked.length > 0} onClick=${answer(`Not ${product.name || product.sku}`, { sku: product.sku })}>None of these</button>`
          : html`<button disabled=${isOff} onClick=${() => setState({ isSearching: true })}>Search the catalogue</button>
              <button disabled=${isOff} onClick=${answer(STRANGER, { not_in_catalogue: true })}>${STRANGER}</button>
              <button disabled=${isOff} onClick=${answer("Not a pack", { mark: "not-a-pack" })}>Not a pack</button>`}
        ${skip}
      </div>
      <${ProblemNotice} problem=${state.problem} />
    </div>`}
    ${state.isSearching && html`<${Naming} pack=${ticked[0]} onChosen=${(/** @type {Product} */ { name, sku }) => teach(name || sku, { sku })} onClose=${() => setState({})} />`}
  </li>`;
}

/** @param {{pack: Pack, onChosen: (product: Product) => Promise<void>, onClose: () => void}} props */
function Naming({ pack, onChosen, onClose }) {
  const { box, page, problem, empty } = useProducts(OFFERS, pack.brand ?? "");
  /** @param {FormData} fields */
  async function name(fields) {
    const product = page?.products.find(({ sku }) => sku === fields.get("sku"));
    if (!product) throw new Problem(400, "Choose a product first.");
    await onChosen(product);
  }
  return html`<${Confirm} title="Which product is this?" verb="Name the group" onConfirm=${name} onClose=${onClose}>
    <div class="naming">
      <div class="stack"><${PackPhoto} pack=${pack} zoom="pack" /><${PackPhoto} pack=${pack} zoom="place" /></div>
      <div class="stack">
        ${box}
        <${ProblemNotice} problem=${problem} />
        ${!page && !problem && html`<${Loading} height="16rem" />`}
        ${page?.products.length === 0 && html`<p class="empty">${empty} A new product must be in the catalogue first.</p>`}
        <div class="shelf offers" role="radiogroup" aria-label="Products">
          ${page?.products.map(
            (product) => html`<label key=${product.sku}><input type="radio" name="sku" value=${product.sku} /><${ProductFace} product=${product} /></label>`,
          )}
        </div>
        ${page?.next && html`<small>There are more. Search by name, brand or number.</small>`}
      </div>
    </div>
  <//>`;
}
