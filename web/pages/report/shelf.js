// The photos of a visit as one picture for each scene, also beside those of the last visit.

import { api } from "../common/api.js";
import { longDate } from "../common/language.js";
import { html, useLayoutEffect, useRef, useState } from "../common/preact.js";
import { useLoad } from "../common/ui.js";
import { PACKS_MAX, useChange } from "./packs.js";
import { PanoramaView, markOf, packsIn } from "./panorama.js";
import { texts } from "./texts.js";

/** @import { Box, Panorama, Report } from "./types.js" */
/** @import { Point } from "./panorama.js" */

/** Our brands get the first ones. Further brands share the style sheet's colour. */
const COLOURS = ["#00e05a", "#19c8ff", "#ffd400", "#ff4fd8", "#ff8a1f", "#8f6bff", "#b6ff3c", "#2f6bff"];
/** The least and the greatest height of a picture before the reader enlarges it, in CSS pixels. */
const HEIGHTS = [70, 380];
const ZOOM_MAX = 8;
/** The space between two panoramas, in CSS pixels. The style sheet has it too. */
const SPACE = 8;

/** @param {Report} report */
function coloursOf({ shelves, assortment = [] }) {
  const weights = new Map();
  const ours = new Set(assortment.filter((product) => product.own).map((product) => product.brand));
  for (const { likely_brand, brand = likely_brand } of shelves.flatMap(({ shelf }) => shelf?.facings ?? [])) {
    if (brand) weights.set(brand, (weights.get(brand) ?? 0) + 1);
  }
  // A brand should keep its colour from visit to visit. So ours go by the alphabet, and the others by their letters.
  const free = new Set(COLOURS);
  const take = (/** @type {number} */ start) => [...COLOURS.slice(start), ...COLOURS].find((colour) => free.delete(colour)) ?? "";
  const own = [...ours].filter(Boolean).sort();
  const kept = own.length > COLOURS.length / 2 ? own.filter((brand) => weights.has(brand)) : own;
  const others = [...weights.keys()].filter((brand) => !ours.has(brand)).sort((a, b) => weights.get(b) - weights.get(a));
  const hash = (/** @type {string} */ brand) => [...brand].reduce((sum, letter) => (sum * 31 + letter.charCodeAt(0)) % 65_521, 0);
  const first = Math.min(kept.length, COLOURS.length - 1);
  return new Map([...kept, ...others].slice(0, COLOURS.length).map((brand) => [brand, take(ours.has(brand) ? 0 : first + (hash(brand) % (COLOURS.length - first)))]));
}

/**
 * @param {Report} report
 * @param {string} scene
 */
function panoramasOf({ panoramas = [], shelves }, scene) {
  return panoramas.filter((panorama) => panorama.scene === scene && panorama.photos.every(({ photo }) => shelves[photo].shelf?.width));
}

/**
 * @param {object} props
 * @param {Report} props.report
 * @param {string[]} props.scenes
 * @param {boolean} [props.showsLast] Otherwise the last visit is shown only if this one lacks a part of it.
 * @param {() => void} [props.onCorrected] Lets the reader mark a part as another category.
 */
export function Shelves({ report, scenes, showsLast, onCorrected }) {
  return scenes
    .filter((scene) => panoramasOf(report, scene).length)
    .map((scene) => html`<${Scene} key=${scene} report=${report} scene=${scene} showsLast=${showsLast} onCorrected=${onCorrected} />`);
}

/**
 * The last whole shelf, if the reader may see that visit, and its bays that this visit lacks.
 * @param {Report} report
 * @param {string} scene
 * @param {boolean} [showsLast]
 */
function useLast({ sections }, scene, showsLast) {
  const own = sections?.photographed.filter((section) => section.scene.replace("other", "main") === scene) ?? [];
  const id = (own.find((section) => section.part) ?? own.find((section) => showsLast && section.previous))?.previous;
  const load = async () => (id ? /** @type {Promise<Report>} */ (api("GET /v1/visits/{id}/report", { id })) : undefined);
  const lacking = own.flatMap(({ category, part }) => {
    const whole = sections?.left_out.find((section) => section.visit === id && section.scene === scene && section.category === category);
    return whole?.bays?.filter((_, at) => part?.missing.includes(at)) ?? [];
  });
  const { value: last } = useLoad(load, [id]);
  return { last: last && panoramasOf(last, scene).length ? last : undefined, lacking };
}

/** A reference for an element, and that element's width in CSS pixels. */
function useWidth() {
  const element = useRef(/** @type {HTMLElement | null} */ (null));
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([{ contentRect }]) => requestAnimationFrame(() => setWidth(contentRect.width)));
    if (element.current) observer.observe(element.current);
    return () => observer.disconnect();
  }, []);
  return { element, width };
}

/**
 * Lets the reader tap two corners, and call the packs between them another category.
 * @param {Report} report
 * @param {() => void} [onCorrected]
 */
function useMarking(report, onCorrected) {
  const [marked, setMarked] = useState(/** @type {{at?: number, corners: Point[]} | undefined} */ (undefined));
  const change = useChange(() => onCorrected?.());
  const panorama = report.panoramas?.[marked?.at ?? -1];
  const [xs, ys] = [0, 1].map((axis) => marked?.corners.map((corner) => corner[axis]) ?? []);
  /** @type {Box} */
  const box = [Math.min(...xs), Math.min(...ys), Math.max(...xs), Math.max(...ys)];
  const packs = (panorama ? packsIn(report, panorama) : []).filter(({ centre: [x, y] }) => x > box[0] && x < box[2] && y > box[1] && y < box[3]);
  const places = packs.map(({ photo, facing }) => ({ job: String(report.shelves[photo].job), task: report.shelves[photo].task, box: facing.box }));
  const save = async () => {
    for (let from = 0; from < places.length; from += PACKS_MAX) {
      await api("POST /v1/visits/{id}/corrections", { id: report.visit }, { json: { label: "other-category", places: places.slice(from, from + PACKS_MAX) } });
    }
    setMarked(undefined);
  };
  const propsFor = (/** @type {Panorama} */ own) => {
    const first = own === panorama && marked?.corners.length === 1 ? marked.corners : [];
    const onTap = (/** @type {Point} */ corner) => setMarked({ at: report.panoramas?.indexOf(own), corners: [...first, corner] });
    return marked && { onTap, chosen: own === panorama && box };
  };
  const controls = onCorrected &&
    html`<div class="row">
        <button class="plain" aria-pressed=${Boolean(marked)} onClick=${() => setMarked(marked ? undefined : { corners: [] })}>${texts.markOther}</button>
        ${marked && !packs.length && html`<small>${texts.tapCorners}</small>`}
        ${packs.length > 0 && html`<button class="primary" disabled=${change.isBusy} onClick=${() => change.run(save)}>${texts.leaveOut(packs.length)}</button>`}
      </div>
      ${change.problem && html`<p class="notice warn" role="alert">${change.problem.isTemporary ? texts.needsNetwork : change.problem.message}</p>`}`;
  return { propsFor, controls };
}

/** @param {{report: Report, scene: string, showsLast?: boolean, onCorrected?: () => void}} props */
function Scene({ report, scene, showsLast, onCorrected }) {
  const [zoom, setZoom] = useState(1);
  const { element, width } = useWidth();
  const { last, lacking } = useLast(report, scene, showsLast);
  const marking = useMarking(report, onCorrected);
  const [panoramas, colours] = [panoramasOf(report, scene), coloursOf(report)];
  // Both visits get one scale, so that a part looks like a part.
  const fitting = [panoramas, last ? panoramasOf(last, scene) : panoramas].map((all) => (width - SPACE * all.length) / all.reduce((sum, { width }) => sum + width, 0));
  const [least, most] = HEIGHTS.map((pixels) => pixels / Math.max(...panoramas.map(({ height }) => height)));
  const scale = zoom * Math.max(least, Math.min(most, ...fitting));

  /** @type {(shown: Report, label: string, propsFor: (panorama: Panorama) => object) => unknown} */
  const picture = (shown, label, propsFor) =>
    html`<div class="panoramas" tabindex="0" role="img" aria-label=${label}>
      ${panoramasOf(shown, scene).map((panorama) => html`<${PanoramaView} report=${shown} panorama=${panorama} scale=${scale} ...${propsFor(panorama)} />`)}
    </div>`;
  // Hundreds of marks would hold up the report's first frame. They come with the next one, which knows the width.
  const ofThis = (/** @type {Panorama} */ own) => ({ colours: width > 0 && colours, missing: own.missing, ...marking.propsFor(own) });
  const ofLast = (/** @type {Panorama} */ own) => ({
    colours: showsLast && colours,
    missing: lacking.filter(({ panorama }) => last?.panoramas?.[panorama] === own).map(({ box }) => box),
  });
  const shelves = panoramas.flatMap(({ photos }) => photos.flatMap(({ photo }) => report.shelves[photo].shelf ?? []));
  const packs = shelves.flatMap(({ facings }) => facings.filter((facing) => !facing.duplicate_of));
  const brands = new Set(packs.map((facing) => facing.brand ?? facing.likely_brand ?? ""));
  const hasHole = panoramas.some(({ missing }) => missing.length);
  const marks = {
    branded: [...brands].some((brand) => brand && !colours.has(brand)),
    unsure: packs.some((facing) => markOf(facing) === "unsure"),
    unnamed: brands.has(""),
    gap: shelves.some(({ gaps }) => gaps.length),
    pin: report.actions.some(({ photo }) => panoramas.some(({ photos }) => photos.some((placed) => placed.photo === photo))),
    "left-out": shelves.some(({ left_out }) => left_out),
    missing: hasHole || (last && lacking.length),
  };
  const counted = texts.counted(packs.length, shelves.length);
  return html`<section class="stack scene-view" data-scene=${scene} ref=${element}>
    <div class="row">
      <div><h2>${texts.scene[scene]}</h2><small>${counted}</small></div>
      <button aria-label=${texts.zoomOut} disabled=${zoom === 1} onClick=${() => setZoom(zoom / 2)}>−</button>
      <button aria-label=${texts.zoomIn} disabled=${zoom === ZOOM_MAX} onClick=${() => setZoom(zoom * 2)}>+</button>
    </div>
    ${picture(report, counted, ofThis)}
    ${last && html`<small>${texts.lastWhole}, ${longDate(last.day)}</small>${picture(last, texts.lastWhole, ofLast)}`}
    <ul class="marks">
      ${[...colours].map(([brand, color]) => brands.has(brand) && html`<li><i class="branded" style=${{ color }} /><bdi>${brand}</bdi></li>`)}
      ${Object.entries(marks).map(([kind, isThere]) => Boolean(isThere) && html`<li><i class=${kind} />${texts.mark[kind]}</li>`)}
    </ul>
    ${hasHole && html`<p class="notice warn">${texts.hasHole}</p>`}
    ${panoramas.length > 1 && scene === "main" && html`<small>${texts.inPieces(panoramas.length)}</small>`}
    ${marking.controls}
  </section>`;
}
