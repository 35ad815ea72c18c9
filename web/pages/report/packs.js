// The packs of a visit, their names, and the calls that correct them.

import { Problem, api } from "../common/api.js";
import { html, useState } from "../common/preact.js";
import { useLoad } from "../common/ui.js";
import { MarkedPhoto, photoOf } from "./photos.js";
import { texts } from "./texts.js";

/** @import { Report } from "./types.js" */

/**
 * @typedef {Api.Schemas["PackBox"]} PackBox
 * @typedef {Api.AtLeast<Api.Schemas["Product"], "sku" | "name" | "pictures">} Product
 * @typedef {Api.AtLeast<Api.Schemas["VisitPack"], "place"> & {isNew?: boolean}} Pack
 * @typedef {Api.Schemas["CorrectionSample"]} Sample
 * @typedef {Api.Schemas["Correction"]} Correction
 * @typedef {{packs: Pack[], corrections: Correction[], products: Product[]}} PackList
 */

/** A name with less confidence is in doubt, in percent. */
export const SURE = 80;
/** The most packs that one correction takes. */
export const PACKS_MAX = 100;
/** For how long a change is repeated, and the pause in between. */
const PATIENCE_MS = 30_000;
const PAUSE_MS = 1000;

/**
 * What a report alone says of its packs. That needs no network, and outlasts the visit's results.
 * @param {Report} report
 * @returns {PackList}
 */
function listIn({ shelves, products }) {
  const packs = shelves.flatMap(({ job, task, shelf }) =>
    (shelf?.facings ?? []).map(({ box, sku, brand, confidence, duplicate_of }) => ({
      place: { job: String(job), task, box },
      sku,
      brand,
      counted: !duplicate_of,
      doubtful: Boolean(sku ?? brand) && confidence < SURE,
    })),
  );
  return { packs, corrections: [], products: products.map(({ sku, name, picture }) => ({ sku, name, pictures: picture ? [picture] : [] })) };
}

/**
 * How many must-stock products count as found although all their packs are in doubt.
 * @param {Report} report
 */
export function foundInDoubt(report) {
  const { packs } = listIn(report);
  return (report.assortment ?? []).filter(({ sku, status, must_stock }) => {
    const own = must_stock && status === "present" ? packs.filter((one) => one.sku === sku) : [];
    return own.length && own.every((one) => one.doubtful);
  }).length;
}

/**
 * @param {Report} report
 * @param {boolean} asksServer Only the server knows candidates and corrections. It computes them for each call.
 */
export function usePacks(report, asksServer) {
  /** @type {() => Promise<PackList | undefined>} */
  const load = async () => (asksServer ? api("GET /v1/visits/{id}/packs", { id: report.visit }) : undefined);
  const { value, problem, reload } = useLoad(load, [asksServer, report]);
  return { list: value ?? listIn(report), isWhole: Boolean(value), problem, reload };
}

/**
 * Repeats a change after a temporary failure, which may have left it half done.
 * @param {() => Promise<unknown>} change
 */
async function repeat(change) {
  for (const end = Date.now() + PATIENCE_MS; ; ) {
    try {
      return await change();
    } catch (error) {
      if (!Problem.from(error).isTemporary || Date.now() > end) throw error;
    }
    await new Promise((resolve) => setTimeout(resolve, PAUSE_MS));
  }
}

/**
 * Makes one change at a time, and keeps the problem of the last.
 * @param {() => void} onEnd Also called after a failure, which may have had its effect.
 */
export function useChange(onEnd) {
  const [state, setState] = useState(/** @type {{isBusy?: boolean, problem?: Problem}} */ ({}));
  /** @param {() => Promise<unknown>} change */
  const run = (change) => {
    if (state.isBusy) return;
    setState({ isBusy: true });
    repeat(change).then(() => setState({}), (error) => setState({ problem: Problem.from(error) })).finally(onEnd);
  };
  return { ...state, run };
}

/** @param {Correction} correction */
export function undoCorrection({ visit, id }) {
  return api("DELETE /v1/visits/{id}/corrections/{correction}", { id: visit, correction: id });
}

/**
 * The index of a pack's photo in a report, or -1.
 * @param {Report} report
 * @param {Pack} pack
 */
export function photoIndex(report, { place }) {
  return report.shelves.findIndex(({ job, task }) => String(job) === place.job && task === place.task);
}

/** @param {Pack} pack */
export function keyOf({ place }) {
  return `${place.job}/${place.task}/${place.box}`;
}

/**
 * The uncorrected packs of its photo that look like this one, or that got the same name in its row.
 * @param {Pack} pack
 * @param {Pack[]} all
 */
export function equalsOf(pack, all) {
  const { place, group, row, recognised } = pack;
  const others = all.filter((one) => one.place.job === place.job && one.place.task === place.task && keyOf(one) !== keyOf(pack) && !one.correction);
  return others.filter((one) => (typeof group === "number" && one.group === group) || (recognised && one.row === row && one.sku === recognised)).slice(0, PACKS_MAX);
}

/**
 * @param {Product[]} products
 * @param {string | null} [sku]
 */
export function productName(products, sku = "") {
  return products.find((one) => one.sku === sku)?.name || sku;
}

/**
 * @param {PackList} list
 * @param {Pack} pack
 */
export function packName({ products, corrections }, { sku, brand, doubtful, correction }) {
  const isForeign = corrections.find((one) => one.id === correction)?.label === "not-in-catalogue";
  return (doubtful ? "? " : "") + (productName(products, sku) || brand || (isForeign ? texts.label["not-in-catalogue"] : texts.unknownPacks));
}

/**
 * "3 packs: Not in our catalogue"
 * @param {Product[]} products
 * @param {Correction} correction
 */
export function correctionText(products, { label, sku, packs, added }) {
  const name = productName(products, sku);
  return label === "not-here" ? `${texts.label[label]}: ${name}` : `${added ? texts.added : texts.packs(packs)}: ${texts.label[label] ?? name}`;
}

/** @param {{report: Report, pack: Pack}} props */
export function Crop({ report, pack }) {
  const photo = photoIndex(report, pack);
  return photo >= 0 && html`<${MarkedPhoto} ...${photoOf(report, photo)} box=${pack.place.box} zoom="pack" />`;
}
