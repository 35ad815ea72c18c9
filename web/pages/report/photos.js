// Shows photos, parts of them, and pictures of products.

import { path, request, withPerson } from "../common/api.js";
import { html, useState } from "../common/preact.js";
import { Dialog, useLoad } from "../common/ui.js";
import { texts } from "./texts.js";

/** @import { Box, Report } from "./types.js" */

/** @param {string} url */
export async function downloadImage(url) {
  return (await request(url)).blob();
}

/** Where images come from. The rep's page looks on the phone first. */
export const images = { load: downloadImage };

/** @type {Map<string, Promise<string>>} */
const loaded = new Map();

/** Drops the images that this tab has loaded. */
export function forgetImages() {
  for (const image of loaded.values()) image.then(URL.revokeObjectURL, () => {});
  loaded.clear();
}

/**
 * An address under which the browser shows an image of the API. `<img>` alone could not send a shared link's token.
 * @param {string | undefined} url
 */
export function useImage(url) {
  return useLoad(async () => {
    if (!url) return undefined;
    const image = loaded.get(url) ?? images.load(url).then(URL.createObjectURL);
    loaded.set(url, image);
    image.catch(() => loaded.delete(url));
    return image;
  }, [url]);
}

/**
 * A photo that comes small first, and then in its full size if that is wanted.
 * @param {string | undefined} url
 * @param {boolean} wantsFull
 */
export function useSharpening(url, wantsFull) {
  const { value: small } = useImage(url && `${url}?size=small`);
  return useImage(small && wantsFull ? url : undefined).value ?? small;
}

/**
 * @param {string} visit
 * @param {string} photo
 */
export function photoUrl(visit, photo) {
  return path`/v1/visits/${visit}/photos/${photo}`;
}

/**
 * The part of a photo to show around a box: left, top, width and height.
 * @param {Box} box
 * @param {{width: number, height: number}} photo
 * @param {"place" | "pack"} zoom `place` shows the neighbours too, so that the rep finds it in the store.
 */
function around([left, top, right, bottom], photo, zoom) {
  const [wide, high] = [right - left, bottom - top];
  const wanted = zoom === "pack" ? Math.max(wide, high) * 1.3 : Math.max(wide * 1.5, high * 3, photo.width / 2.5);
  const width = Math.min(wanted, photo.width);
  const height = Math.min(zoom === "pack" ? width : width / 2, photo.height);
  /** @type {(centre: number, length: number, all: number) => number} */
  const start = (centre, length, all) => Math.max(0, Math.min(centre - length / 2, all - length));
  return [start(left + wide / 2, width, photo.width), start(top + high / 2, height, photo.height), width, height];
}

/**
 * A photo with a box marked on it; with `zoom`, only the part around the box.
 * @param {{url?: string, size?: {width: number, height: number} | null, box?: Box, zoom?: "place" | "pack", isSmall?: boolean}} props
 */
export function MarkedPhoto({ url, size, box, zoom, isSmall }) {
  const { value: image, isLoading } = useImage(url && isSmall ? `${url}?size=small` : url);
  if (!image) {
    return html`<span class="photo ${zoom} ${isLoading ? "skeleton" : "missing"}">${!isLoading && texts.noPhoto}</span>`;
  }
  if (!size?.width) return html`<img class="photo ${zoom}" src=${image} alt="" />`;
  const view = box && zoom ? around(box, size, zoom) : [0, 0, size.width, size.height];
  return html`<svg class="photo ${zoom}" viewBox=${view.join(" ")} aria-hidden="true">
    <image href=${image} width=${size.width} height=${size.height} preserveAspectRatio="none" />
    ${box && html`<${Mark} box=${box} />`}
  </svg>`;
}

/**
 * A pack in a long list. The server cuts it out, so no whole photo is loaded.
 * @param {{url?: string | null, size: {width: number, height: number}, box: Box}} props
 */
export function PackThumbnail({ url, size, box }) {
  const [hasFailed, setFailed] = useState(false);
  if (!url || !size.width || hasFailed) return html`<${MarkedPhoto} url=${url} size=${size} box=${box} zoom="pack" />`;
  const part = around(box, size, "pack").map(Math.round);
  return html`<span class="photo pack thumbnail">
    <img loading="lazy" alt="" src=${withPerson(`${url}?size=tiny&part=${part}`)} onError=${() => setFailed(true)} />
    <svg viewBox=${part.join(" ")} aria-hidden="true"><${Mark} box=${box} /></svg>
  </span>`;
}

/** @param {{box: Box}} props */
function Mark({ box }) {
  const frame = `M${box[0]} ${box[1]}H${box[2]}V${box[3]}H${box[0]}Z`;
  return html`<path class="halo" d=${frame} /><path class="mark" d=${frame} />`;
}

/**
 * What {@link MarkedPhoto} needs to show a photo of a report. Photos that came by URL have no id, and are not shown.
 * @param {Report} report
 * @param {number} index
 */
export function photoOf(report, index) {
  const { id, shelf } = report.shelves[index];
  return { url: id && photoUrl(report.visit, id), size: shelf };
}

/**
 * A place on a photo of a report. A tap shows the whole photo.
 * @param {{report: Report, photo: number, box?: Box, caption?: string, isSmall?: boolean}} props
 */
export function Place({ report, photo, box, caption, isSmall }) {
  const [isOpen, setOpen] = useState(false);
  const name = texts.photo(photo + 1);
  return html`<button class="place-button" onClick=${() => setOpen(true)}>
      <${MarkedPhoto} ...${photoOf(report, photo)} box=${box} zoom=${box && !isSmall ? "place" : undefined} isSmall=${isSmall} />
      <small>${caption && `${caption} · `}${name}</small>
    </button>
    ${isOpen &&
    html`<${Dialog} title=${name} closeLabel=${texts.close} isWide onClose=${() => setOpen(false)}>
      <${MarkedPhoto} ...${photoOf(report, photo)} box=${box} />
    <//>`}`;
}

/** @param {{report: Report, sku: string}} props */
export function ProductPicture({ report, sku }) {
  return html`<${Picture} digest=${report.products.find((product) => product.sku === sku)?.picture} />`;
}

/** @param {{digest?: string}} props */
export function Picture({ digest }) {
  const { value: image, problem } = useImage(digest && path`/v1/pictures/${digest}?size=tiny`);
  return digest && !problem && html`<span class="product">${image && html`<img src=${image} alt="" />`}</span>`;
}
