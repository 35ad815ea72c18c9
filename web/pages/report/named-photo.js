// A photo with a named button on each pack. It can be enlarged, and a missed pack can be framed on it.

import { html, useEffect, useRef, useState } from "../common/preact.js";
import { keyOf, packName, photoIndex } from "./packs.js";
import { MarkedPhoto, photoOf, useImage } from "./photos.js";
import { texts } from "./texts.js";

/** @import { Pack, PackList } from "./packs.js" */
/** @import { Box, Report } from "./types.js" */

/** The least width of a usual pack at each step of the zoom, in CSS pixels. The first step fits the screen. */
const ZOOMS = [0, 64, 120, 220];
/** Shortest side of a frame, in pixels of the photo. Half of it may lie outside. */
const SIDE_LEAST = 16;

/** @param {{report: Report, photo: number, list: PackList, canAdd: boolean, onTap: (pack: Pack) => void}} props */
export function NamedPhoto({ report, photo, list, canAdd, onTap }) {
  const [zoom, setZoom] = useState(0);
  // The centre, width and height of a missed pack.
  const [frame, setFrame] = useState(/** @type {number[] | undefined} */ (undefined));
  const view = useRef(/** @type {HTMLElement | null} */ (null));
  const { url, size } = photoOf(report, photo);
  const { value: image } = useImage(url);
  useEffect(() => void view.current?.querySelector("span")?.scrollIntoView({ block: "nearest", inline: "nearest" }), [frame]);
  if (!size?.width || !image) return html`<${MarkedPhoto} url=${url} />`;

  const sides = [size.width, size.height];
  const packs = list.packs.filter((pack) => photoIndex(report, pack) === photo);
  const usual = sides.map((side, axis) => packs.map(({ place: { box } }) => box[axis + 2] - box[axis]).sort((a, b) => a - b)[packs.length >> 1] || side / 6);
  const whole = `min(100%, ${(60 * size.width) / size.height}dvh)`;
  const width = `max(${whole} * ${Math.max(zoom, 1)}, ${(ZOOMS[zoom] * size.width) / usual[0]}px)`;
  /** @param {number[]} box */
  const position = (box) => {
    const [left, top, right, bottom] = box.map((side, at) => (100 * side) / sides[at % 2]);
    return { left: `${left}%`, top: `${top}%`, width: `${right - left}%`, height: `${bottom - top}%` };
  };
  const box = frame && [-1, 1].flatMap((sign) => sides.map((side, axis) => Math.round(Math.max(0, Math.min(frame[axis] + (sign * frame[axis + 2]) / 2, side)))));
  /** @param {{clientX: number, clientY: number}} point */
  const frameAt = ({ clientX, clientY }) => {
    const all = view.current?.firstElementChild?.getBoundingClientRect();
    if (all) setFrame([...[clientX - all.left, clientY - all.top].map((length) => (length * size.width) / all.width), ...(frame?.slice(2) ?? usual)]);
  };
  const begin = () => {
    const seen = view.current?.getBoundingClientRect();
    if (seen) frameAt({ clientX: seen.left + seen.width / 2, clientY: seen.top + seen.height / 2 });
  };
  const name = () => {
    const { job, task } = report.shelves[photo];
    onTap({ place: { job: String(job), task, box: /** @type {Box} */ (box) }, isNew: true });
    setFrame(undefined);
  };
  /** @type {(value: number, at: number, all: number[]) => unknown} */
  const slider = (value, at, all) => {
    /** @param {{currentTarget: HTMLInputElement}} event */
    const slide = (event) => setFrame(all.map((old, other) => (other === at ? Number(event.currentTarget.value) : old)));
    return html`<label class="field"><span>${texts.frame[at]}</span>
      <input type="range" min=${SIDE_LEAST} max=${at < 2 ? sides[at] : 4 * usual[at - 2]} step="4" value=${value} onInput=${slide} />
    </label>`;
  };

  return html`<div class="row">
      <button aria-label=${texts.zoomOut} disabled=${zoom === 0} onClick=${() => setZoom(zoom - 1)}>−</button>
      <button aria-label=${texts.zoomIn} disabled=${zoom === ZOOMS.length - 1} onClick=${() => setZoom(zoom + 1)}>+</button>
      ${canAdd && html`<button aria-pressed=${Boolean(frame)} onClick=${frame ? () => setFrame(undefined) : begin}>${texts.addPack}</button>`}
    </div>
    <small>${frame ? texts.tapMissed : texts.legend}</small>
    <div class="named-photo ${frame ? "framing" : ""}" ref=${view} tabindex="0" role="group" aria-label=${texts.photo(photo + 1)}>
      <div style=${{ width, aspectRatio: sides.join("/") }} onClick=${frame && frameAt}>
        <img src=${image} alt="" />
        ${packs.map((pack) => {
          const kind = pack.correction ? "by-person" : pack.doubtful ? "doubtful" : pack.sku || pack.brand ? "" : "unnamed";
          const text = packName(list, pack);
          return html`<button key=${keyOf(pack)} class=${kind} style=${position(pack.place.box)} title=${text} disabled=${Boolean(frame)} onClick=${() => onTap(pack)}>
            ${kind !== "unnamed" && html`<bdi>${pack.correction && "✓ "}${text}</bdi>`}
          </button>`;
        })}
        ${box && html`<span style=${position(box)} />`}
      </div>
    </div>
    ${frame && html`<div class="sliders">${frame.map(slider)}</div><button class="primary" onClick=${name}>${texts.nameIt}</button>`}`;
}
