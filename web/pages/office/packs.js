// Teaching. An operator names groups of packs that look alike, or ticks the packs of a product.

import { Problem, api } from "../common/api.js";
import { count, counted } from "../common/format.js";
import { translated } from "../common/language.js";
import { html, useEffect, useState } from "../common/preact.js";
import { Confirm, Loading, ProblemNotice, useLoad } from "../common/ui.js";
import { MarkedPhoto, PackThumbnail } from "../report/photos.js";
import { link } from "./address.js";
import { dayName } from "./periods.js";
import { ProductFace, useProducts } from "./products.js";

/** @import { Product } from "./products.js" */

/** @typedef {Api.Schemas["UnknownPack"]} Pack */

/** @typedef {Api.Schemas["PackGroup"]} Group */
/** @typedef {{ids: string[], name: string, group: Group}} Answer The learnt pictures, and what the group was called. */
/** @typedef {Api.Schemas["TeachingProgress"]} Progress */
/** @typedef {Pick<Api.Schemas["GroupAnswer"], "sku" | "not_in_catalogue" | "mark">} Claim */

/** How many more groups are shown at a time. Each loads up to five photos. */
const STEP = 8;
/** Most groups that the servers list. */
const GROUPS_MAX = 200;
/** How many products a search offers. */
const OFFERS = 8;
/** How often the page asks whether the answers are in use. */
const LEARNING_POLL_MS = 15_000;
const STRANGER = translated("Not in our catalogue", "Nicht im Katalog");

/** @param {number} amount */
const packCount = (amount) => translated(counted(amount, "pack"), counted(amount, "Packung", "Packungen"));

/** @param {{canChange: boolean}} props */
export function Packs({ canChange }) {
  const [limit, setLimit] = useState(STEP);
  const [answers, setAnswers] = useState(/** @type {Answer[]} */ ([]));
  const load = () => api("GET /v1/pack-groups", { limit });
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
        <h1>${translated("Unknown packs", "Unbekannte Packungen")}</h1>
        <p class="quiet">${translated(
          "Recognition is not sure of these packs. Name a group, and it learns the ticked ones for later photos.",
          "Bei diesen Packungen ist die Erkennung unsicher. Wird eine Gruppe benannt, lernt sie die angehakten für spätere Fotos.",
        )}</p>
      </div>
      ${!canChange && html`<small>${translated("Only operators can name packs.", "Zum Benennen von Packungen ist die Rolle operator nötig.")}</small>`}
    </header>
    <${ProblemNotice} problem=${problem} />
    ${answers.length > 0 && html`<${Answers} answers=${answers} onUndone=${remove} />`}
    ${!value && !problem && html`<${Loading} height="24rem" />`}
    ${value &&
    html`<section class="stack" aria-busy=${isLoading || open.length < all.length}>
      <${Reached} progress=${value.progress} />
      <div class="row" role="group" aria-label=${translated("Way of teaching", "Art des Anlernens")}>
        ${translated(["By group", "By product"], ["Nach Gruppe", "Nach Produkt"]).map((title, at) => html`<button class=${byProduct === at > 0 && "primary"} aria-pressed=${byProduct === at > 0} onClick=${() => choose(at > 0)}>${title}</button>`)}
      </div>
      <p class=${value.total_groups ? "quiet" : "card empty"} role="status">
        ${value.total_groups ? translated(
          `${packCount(value.total_packs)} in ${counted(value.total_groups, "group")}`,
          `${packCount(value.total_packs)} in ${counted(value.total_groups, "Gruppe", "Gruppen")}`,
        ) : translated("There is no pack to name.", "Es ist keine Packung zu benennen.")}
      </p>
      <ul class="stack" aria-label=${translated("Groups of packs", "Gruppen von Packungen")}>
        ${open.map((group) => html`<${GroupCard} key=${JSON.stringify([group.samples, byProduct && group.candidates[0].sku])} group=${group}
          product=${byProduct ? group.candidates[0] : undefined} canChange=${canChange} onAnswer=${add} />`)}
      </ul>
      ${value.without_photo > 0 && html`<small>${translated(
        `Not shown: ${packCount(value.without_photo)} on photos that were not uploaded to Rebound, or are deleted.`,
        `Nicht angezeigt: ${packCount(value.without_photo)} auf Fotos, die nicht zu Rebound hochgeladen wurden oder gelöscht sind.`,
      )}</small>`}
      ${all.length === limit && limit < Math.min(byProduct ? Infinity : value.total_groups, GROUPS_MAX) && html`<div><button onClick=${() => setLimit(limit + STEP)}>${translated("Show more", "Mehr anzeigen")}</button></div>`}
      ${value.groups.length >= GROUPS_MAX && value.total_groups > GROUPS_MAX && html`<small>${translated("Further groups appear as these get their names.", "Weitere Gruppen erscheinen, sobald diese benannt sind.")}</small>`}
    </section>`}`;
}

/** @param {{progress: Progress}} props */
function Reached({ progress }) {
  const [learnt, setLearnt] = useState(/** @type {Progress | undefined} */ (undefined));
  const isLearning = progress.is_learning && learnt !== progress;
  useEffect(() => {
    if (!isLearning) return undefined;
    const look = () => api("GET /v1/pack-groups", { limit: 1 }).then((now) => now.progress.is_learning || setLearnt(progress), () => {});
    const timer = setInterval(look, LEARNING_POLL_MS);
    return () => clearInterval(timer);
  }, [progress, isLearning]);
  return html`<div class="card stack reached">
    <p>${translated(
      html`<b>${count(progress.settled_packs)} of ${packCount(progress.packs)}</b> in recent visits are sure or answered.`,
      html`Sicher erkannt oder beantwortet: <b>${count(progress.settled_packs)} von ${packCount(progress.packs)}</b> der letzten Besuche.`,
    )}</p>
    <div class="meter"><span style=${{ width: `${(100 * progress.settled_packs) / (progress.packs || 1)}%` }}></span></div>
    <small>
      ${translated(
        `${count(progress.taught_products)} of ${counted(progress.products, "product")} have a learnt picture.`,
        `Für ${count(progress.taught_products)} von ${counted(progress.products, "Produkt", "Produkten")} gibt es ein gelerntes Bild.`,
      )}
      ${isLearning && translated(
        " The latest answers are learnt when you pause. Until then visits are read without them.",
        " Die neuesten Antworten werden in der nächsten Pause gelernt. Bis dahin werden Besuche ohne sie gelesen.",
      )}
    </small>
  </div>`;
}

/** @param {{answers: Answer[], onUndone: (answer: Answer) => void}} props */
function Answers({ answers, onUndone }) {
  const [asked, setAsked] = useState(/** @type {Answer | undefined} */ (undefined));
  /** @param {Answer} answer */
  async function undo(answer) {
    for (const id of answer.ids) await api("DELETE /v1/learnt-pictures/{id}", { id });
    await api("POST /v1/pack-groups/answers", {}, { json: { places: answer.group.samples.map((pack) => pack.place), mark: "none" } });
    onUndone(answer);
  }
  return html`<ul class="card named" aria-label=${translated("Your answers", "Eigene Antworten")}>
      ${answers.map(
        (answer) => html`<li>
          <${PackPhoto} pack=${answer.group.samples[0]} />
          <span><b><bdi>${answer.name}</bdi></b><br /><small>${packCount(answer.group.packs)}</small></span>
          <button onClick=${() => setAsked(answer)}>${translated("Undo", "Rückgängig")}</button>
        </li>`,
      )}
    </ul>
    ${asked &&
    html`<${Confirm} title=${translated("Take the answer back?", "Antwort zurücknehmen?")} verb=${translated("Take it back", "Zurücknehmen")} onConfirm=${() => undo(asked)} onClose=${() => setAsked(undefined)}>
      <p>${asked.ids.length ? translated(
        html`Recognition forgets ${counted(asked.ids.length, "picture")} that you called “<bdi>${asked.name}</bdi>”.`,
        html`Die Erkennung vergisst ${counted(asked.ids.length, "Bild", "Bilder")} mit dem Namen „<bdi>${asked.name}</bdi>“.`,
      ) : translated("These packs are asked about again.", "Nach diesen Packungen wird erneut gefragt.")}</p>
    <//>`}`;
}

/** @param {{pack: Pack, zoom?: "pack" | "place"}} props Without `zoom`, it is a thumbnail. */
function PackPhoto({ pack, zoom }) {
  return html`<${zoom ? MarkedPhoto : PackThumbnail} url=${pack.photo_url} size=${pack} box=${pack.place.box} zoom=${zoom} />`;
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
    const { ids } = await api("POST /v1/pack-groups/answers", {}, { json: { places, others, ...claim } });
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
  const skip = html`<button disabled=${state.isBusy} onClick=${answer(translated("Skipped", "Übersprungen"), { mark: "skip" })}>${translated("Skip", "Überspringen")}</button>`;
  return html`<li class="card pack-group">
    <div class="stack">
      <h2>${translated(`${packCount(group.packs)} in ${counted(group.visits, "visit")}`, `${packCount(group.packs)} aus ${counted(group.visits, "Besuch", "Besuchen")}`)}</h2>
      <ul class="samples">
        ${group.samples.map(
          (pack, at) => html`<li>
            <label>
              <${PackPhoto} pack=${pack} />
              ${canChange && html`<input type="checkbox" aria-label=${translated(`Learn pack ${at + 1}`, `Packung ${at + 1} lernen`)} checked=${ticks[at]} onChange=${() => toggle(at)} />`}
            </label>
            <a class="basis" href=${link({ visit: pack.place.visit })}><bdi>${[pack.store && translated(`Store ${pack.store}`, `Markt ${pack.store}`), dayName(pack.date)].filter(Boolean).join(" · ")}</bdi></a>
          </li>`,
        )}
      </ul>
    </div>
    ${canChange &&
    html`<div class="stack">
      <p class="quiet">${product
        ? translated("Tick the packs that are this product, and then press it.", "Die Packungen dieses Produkts anhaken und dann auf das Produkt klicken.")
        : ticked.length
          ? translated("Which product is this? Untick packs that differ.", "Welches Produkt ist das? Bei abweichenden Packungen den Haken entfernen.")
          : translated("Tick at least one pack.", "Bitte mindestens eine Packung anhaken.")}</p>
      <div class="likeliest">
        ${group.candidates.map(
          (offer) => html`<button value=${offer.sku} disabled=${isOff} onClick=${answer(offer.name || offer.sku, { sku: offer.sku })}><${ProductFace} product=${offer} /></button>`,
        )}
      </div>
      <div class="row">
        ${product
          ? html`<button onClick=${() => setTicks(ticks.map(() => true))}>${translated("Tick all", "Alle anhaken")}</button>
              <button disabled=${state.isBusy || ticked.length > 0} onClick=${answer(translated(`Not ${product.name || product.sku}`, `Nicht ${product.name || product.sku}`), { sku: product.sku })}>${translated("None of these", "Keine davon")}</button>`
          : html`<button disabled=${isOff} onClick=${() => setState({ isSearching: true })}>${translated("Search the catalogue", "Im Katalog suchen")}</button>
              <button disabled=${isOff} onClick=${answer(STRANGER, { not_in_catalogue: true })}>${STRANGER}</button>
              <button disabled=${isOff} onClick=${answer(translated("Not a pack", "Keine Packung"), { mark: "not-a-pack" })}>${translated("Not a pack", "Keine Packung")}</button>`}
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
    if (!product) throw new Problem(400, translated("Choose a product first.", "Bitte zuerst ein Produkt wählen."));
    await onChosen(product);
  }
  return html`<${Confirm} title=${translated("Which product is this?", "Welches Produkt ist das?")} verb=${translated("Name the group", "Gruppe benennen")} onConfirm=${name} onClose=${onClose}>
    <div class="naming">
      <div class="stack"><${PackPhoto} pack=${pack} zoom="pack" /><${PackPhoto} pack=${pack} zoom="place" /></div>
      <div class="stack">
        ${box}
        <${ProblemNotice} problem=${problem} />
        ${!page && !problem && html`<${Loading} height="16rem" />`}
        ${page?.products.length === 0 && html`<p class="empty">${empty} ${translated("A new product must be in the catalogue first.", "Ein neues Produkt muss zuerst im Katalog stehen.")}</p>`}
        <div class="shelf offers" role="radiogroup" aria-label=${translated("Products", "Produkte")}>
          ${page?.products.map(
            (product) => html`<label key=${product.sku}><input type="radio" name="sku" value=${product.sku} /><${ProductFace} product=${product} /></label>`,
          )}
        </div>
        ${page?.next && html`<small>${translated("There are more. Search by name, brand or number.", "Es gibt weitere. Bitte nach Name, Marke oder Nummer suchen.")}</small>`}
      </div>
    </div>
  <//>`;
}
