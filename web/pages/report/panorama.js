// One panorama: its photos in their places, with marks on what was counted.

import { html } from "../common/preact.js";
import { SURE } from "./packs.js";
import { photoOf, useSharpening } from "./photos.js";
import { texts } from "./texts.js";

/** @import { Box, Facing, Panorama, PlacedPhoto, Report } from "./types.js" */
/** @typedef {[number, number]} Point */

/** The side of a photo before it is mapped, in CSS pixels. The style sheet has it too. */
const SIDE = 1000;
/** A photo comes in its full size if it is drawn higher than this, in CSS pixels. */
const SMALL_MAX = 640;

/**
 * Where a point of a photo is in its panorama.
 * @param {PlacedPhoto} placed
 * @param {Point} point In fractions of the photo.
 * @returns {Point}
 */
function mapped({ map: [a, b, c, d, e, f, g, h] }, [x, y] = [0.5, 0.5]) {
  const depth = g * x + h * y + 1;
  return [(a * x + b * y + c) / depth, (d * x + e * y + f) / depth];
}

/** @type {(box: Box) => Point[]} */
const cornersOf = ([left, top, right, bottom]) => [[left, top], [right, top], [right, bottom], [left, bottom]];
/** @type {(from: Point, to: Point) => number} */
const squaredDistance = (from, to) => (from[0] - to[0]) ** 2 + (from[1] - to[1]) ** 2;

/**
 * Where a box of a photo is in its panorama.
 * @param {Report} report
 * @param {PlacedPhoto} placed
 * @param {Box} box
 */
function shapeOf(report, placed, box) {
  const { width = 1, height = 1 } = report.shelves[placed.photo].shelf ?? {};
  const corners = cornersOf(box).map(([x, y]) => mapped(placed, [x / width, y / height]));
  return { points: corners.join(" "), centre: mapped(placed, [(box[0] + box[2]) / 2 / width, (box[1] + box[3]) / 2 / height]) };
}

/**
 * Each counted pack once, as the photo that lies on top shows it.
 * @param {Report} report
 * @param {Panorama} panorama
 */
export function packsIn(report, { photos }) {
  /** @type {Map<string, {facing: Facing, photo: number, points: string, centre: Point, distance: number}>} */
  const packs = new Map();
  for (const placed of photos) {
    report.shelves[placed.photo].shelf?.facings.forEach((facing, index) => {
      const counted = facing.duplicate_of ?? { photo: placed.photo, index };
      const [key, shape] = [`${counted.photo}/${counted.index}`, shapeOf(report, placed, facing.box)];
      const distance = placed.shown ? squaredDistance(shape.centre, mapped(placed)) : Infinity;
      if (distance <= (packs.get(key)?.distance ?? Infinity)) packs.set(key, { facing, photo: placed.photo, ...shape, distance });
    });
  }
  return [...packs.values()];
}

/**
 * The part of a photo that is nearer to its middle than to that of any other. It is least distorted there.
 * @param {PlacedPhoto} own
 * @param {PlacedPhoto[]} all
 */
function territory(own, all) {
  let corners = cornersOf([0, 0, 1, 1]).map((corner) => mapped(own, corner));
  for (const other of all) {
    const lead = (/** @type {Point} */ point) => squaredDistance(point, mapped(other)) - squaredDistance(point, mapped(own));
    corners = corners.flatMap((from, at, polygon) => {
      const to = polygon[(at + 1) % polygon.length];
      const part = lead(from) / (lead(from) - lead(to));
      /** @type {Point[]} */
      const crossing = part > 0 && part < 1 ? [[from[0] + part * (to[0] - from[0]), from[1] + part * (to[1] - from[1])]] : [];
      return lead(from) >= 0 ? [from, ...crossing] : crossing;
    });
  }
  return corners;
}

/**
 * A photo is drawn twice: its territory lies on top, and the rest fills what no other territory covers.
 * @param {{report: Report, placed: PlacedPhoto, all: PlacedPhoto[], scale: number}} props
 */
function Tile({ report, placed, all, scale }) {
  const height = scale * (mapped(placed, [0.5, 1])[1] - mapped(placed, [0.5, 0])[1]);
  const image = useSharpening(photoOf(report, placed.photo).url, height > SMALL_MAX);
  const [a, b, c, d, e, f, g, h] = placed.map.map((number, at) => (number * (at < 6 ? scale : 1)) / (at % 3 < 2 ? SIDE : 1));
  const photo = () => html`<img src=${image} alt="" decoding="async" style=${{ transform: `matrix3d(${[a, d, 0, g, b, e, 0, h, 0, 0, 1, 0, c, f, 0, 1]})` }} />`;
  const clipPath = `polygon(${territory(placed, all).map(([x, y]) => `${x * scale}px ${y * scale}px`)})`;
  return image && html`${photo()}${all.length > 1 && html`<div style=${{ clipPath }}>${photo()}</div>`}`;
}

/** How a pack is drawn: filled if its brand is sure, and as an outline otherwise. @param {Facing} facing */
export function markOf({ sku, brand, likely_brand, confidence }) {
  if (brand && (sku || confidence >= SURE)) return "branded";
  return brand || likely_brand ? "unsure" : "unnamed";
}

/**
 * @param {object} props
 * @param {Report} props.report
 * @param {Panorama} props.panorama
 * @param {number} props.scale CSS pixels for each of its units.
 * @param {Map<string, string>} [props.colours] By brand. Without them, nothing that was found is marked.
 * @param {Box[]} props.missing Pieces to hatch.
 * @param {Box} [props.chosen]
 * @param {(point: Point) => void} [props.onTap]
 */
export function PanoramaView({ report, panorama, scale, colours, missing, chosen, onTap }) {
  const { width, height, photos } = panorama;
  const shown = photos.filter((placed) => placed.shown);
  const names = new Map(report.products.map(({ sku, name }) => [sku, name]));
  const packs = () =>
    packsIn(report, panorama).map(({ facing, points }) => {
      const [{ sku = "", likely_brand = "", brand = likely_brand }, mark] = [facing, markOf(facing)];
      const name = (mark === "unsure" ? "? " : "") + (names.get(sku) ?? (brand || texts.unknownPacks));
      return html`<polygon class=${mark} style=${{ color: colours?.get(brand) }} points=${points}><title>${name}</title></polygon>`;
    });
  const others = (/** @type {PlacedPhoto} */ placed) => {
    const { gaps = [], left_out = [], displays = [] } = report.shelves[placed.photo].shelf ?? {};
    /** @type {(kind: string, boxes: Box[]) => unknown} */
    const marks = (kind, boxes) => boxes.map((box) => html`<polygon class=${kind} points=${shapeOf(report, placed, box).points} />`);
    const once = (/** @type {typeof gaps | typeof displays} */ all) => all.filter((item) => !item.duplicate_of).map((item) => item.box);
    return [marks("left-out", left_out), marks("gap", once(gaps)), marks("display", once(displays))];
  };
  const tasks = () =>
    report.actions.map(({ id, text, photo, box, answer }) => {
      const placed = photos.find((candidate) => candidate.photo === photo);
      const show = () => onTap || document.querySelector(`[data-id="${CSS.escape(id)}"]`)?.scrollIntoView({ block: "center" });
      return placed && box && html`<g class="pin ${answer ? "answered" : ""}" transform="translate(${shapeOf(report, placed, box).centre.join()}) scale(${1 / scale})" onClick=${show}>
        <title>${text}</title><circle r="9" /><path d="M0-5V1M0 5v.1" />
      </g>`;
    });
  /** @type {(kind: string, box: Box) => unknown} */
  const piece = (kind, [left, top, right, bottom]) =>
    html`<span class=${kind} style=${{ inset: [top, width - right, height - bottom, left].map((side) => `${side * scale}px`).join(" ") }} />`;
  /** @param {MouseEvent & {currentTarget: HTMLElement}} event */
  const tap = ({ clientX, clientY, currentTarget }) => {
    const { left, top } = currentTarget.getBoundingClientRect();
    onTap?.([(clientX - left) / scale, (clientY - top) / scale]);
  };
  return html`<div class="panorama" style=${{ width: `${width * scale}px`, height: `${height * scale}px` }} onClick=${tap}>
    ${shown.map((placed) => html`<${Tile} key=${report.shelves[placed.photo].id} report=${report} placed=${placed} all=${shown} scale=${scale} />`)}
    ${colours && html`<svg viewBox="0 0 ${width} ${height}" aria-hidden="true">${packs()}${photos.map(others)}${tasks()}</svg>`}
    ${missing.map((box) => piece("missing", box))}${chosen && piece("chosen", chosen)}
  </div>`;
}
