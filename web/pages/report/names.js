// Every name in a report, by product and by photo. With `onCorrected`, the reader can correct them.

import { api } from "../common/api.js";
import { dayAndTime } from "../common/language.js";
import { html, useState } from "../common/preact.js";
import { Dialog, Icon } from "../common/ui.js";
import { Chooser } from "./chooser.js";
import { NamedPhoto } from "./named-photo.js";
import { Crop, correctionText, equalsOf, keyOf, packName, undoCorrection, useChange, usePacks } from "./packs.js";
import { MarkedPhoto, ProductPicture, photoOf } from "./photos.js";
import { texts } from "./texts.js";

/** @import { Correction, Pack } from "./packs.js" */
/** @import { Report } from "./types.js" */
/** @typedef {{title: string, sku?: string, photo?: number}} Shown */

/** @param {{report: Report, onCorrected?: () => void}} props */
export function Names({ report, onCorrected }) {
  // Photos, pictures and packs load when the reader asks for them.
  const [opened, setOpened] = useState(/** @type {Record<string, boolean>} */ ({}));
  const [shown, setShown] = useState(/** @type {Shown | undefined} */ (undefined));
  const [tapped, setTapped] = useState(/** @type {Pack | undefined} */ (undefined));
  const [last, setLast] = useState(/** @type {{correction: Correction, equals: Pack[]} | undefined} */ (undefined));
  const { list, isWhole, ...loaded } = usePacks(report, Boolean(onCorrected) && Object.keys(opened).length > 0);
  const change = useChange(() => {
    loaded.reload();
    onCorrected?.();
  });
  const chosen = tapped && (list.packs.find((one) => keyOf(one) === keyOf(tapped)) ?? tapped);
  const problem = change.problem ?? loaded.problem;
  const notice = problem && html`<p class="notice warn" role="alert">${problem.isTemporary ? texts.needsNetwork : problem.message}</p>`;

  /** @type {(label: string, sku: Correction["sku"], packs: Pack[], equals?: Pack[]) => void} */
  const correct = (label, sku, packs, equals = []) =>
    change.run(async () => {
      /** @satisfies {Api.Schemas["NewCorrection"]} */
      const json = { label, sku, places: packs.map((one) => one.place), add: packs[0]?.isNew };
      const correction = await api("POST /v1/visits/{id}/corrections", { id: report.visit }, { json });
      setLast({ correction, equals: equals.filter((one) => !sku || one.sku !== sku || one.doubtful) });
      setTapped(undefined);
    });
  /** @param {Correction} correction */
  const undoButton = (correction) =>
    html`<button onClick=${() => change.run(() => undoCorrection(correction).then(() => setLast(undefined)))}>${texts.undo}</button>`;
  const close = () => {
    setShown(undefined);
    setLast(undefined);
  };
  /** @type {(name: string, heading: string, body: () => unknown) => unknown} */
  const section = (name, heading, body) =>
    html`<details class="card" onToggle=${() => setOpened((all) => ({ ...all, [name]: true }))}>
      <summary><h2>${heading}</h2></summary>
      ${opened[name] && body()}
    </details>`;

  const found = (report.assortment ?? []).filter((one) => one.status === "present").sort((a, b) => Number(b.must_stock) - Number(a.must_stock));
  const packsOf = (/** @type {string} */ sku) => list.packs.filter((one) => one.sku === sku && one.counted);
  const products = () =>
    html`<ul class="product-list">
      ${found.map(({ sku, name, facings }) => {
        const doubtful = packsOf(sku).filter((one) => one.doubtful).length;
        return html`<li key=${sku}><button onClick=${() => setShown({ title: name, sku })}>
          <${ProductPicture} report=${report} sku=${sku} />
          <span><bdi>${name}</bdi><small>${texts.packs(facings)} ${doubtful > 0 && html`<span class="badge warn">${doubtful} ${texts.inDoubt}</span>`}</small></span>
          <${Icon} name="next" />
        </button></li>`;
      })}
    </ul>`;
  const photos = () =>
    html`<div class="gallery">
      ${report.shelves.map(({ scene = "" }, photo) => {
        const title = [texts.scene[scene], texts.photo(photo + 1)].filter(Boolean).join(" · ");
        return html`<button class="place-button" onClick=${() => setShown({ title, photo })}><${MarkedPhoto} ...${photoOf(report, photo)} isSmall /><small>${title}</small></button>`;
      })}
    </div>`;
  const corrections = () =>
    html`<ul class="corrected">
        ${list.corrections.map(
          (one) => html`<li key=${one.id}><p><bdi>${correctionText(list.products, one)}</bdi><small>${one.by} · ${dayAndTime(one.at)}</small></p>${undoButton(one)}</li>`,
        )}
      </ul>
      ${isWhole && !list.corrections.length && html`<p class="empty">${texts.noCorrections}</p>`} ${!shown && notice}`;
  const product = (/** @type {string} */ sku) =>
    html`<div class="sentence"><${ProductPicture} report=${report} sku=${sku} />${onCorrected && packsOf(sku).length > 0 && html`<small>${texts.tapWrong}</small>`}</div>
      <div class="packs">
        ${packsOf(sku).map(
          (pack, at) => html`<button key=${keyOf(pack)} class="place-button" onClick=${() => setTapped(pack)}>
            <${Crop} report=${report} pack=${pack} /><small>${texts.pack(at + 1)} ${pack.doubtful && html`<span class="badge warn">${texts.inDoubt}</span>`}</small>
          </button>`,
        )}
      </div>
      ${isWhole && found.some((one) => one.sku === sku) && html`<button onClick=${() => correct("not-here", sku, [])}>${texts.deny}</button>`}`;

  return html`${found.length > 0 && section("products", `${texts.found} (${found.length})`, products)}
    ${section("photos", `${texts.photos} (${report.shelves.length})`, photos)}
    ${onCorrected && section("corrections", texts.corrections, corrections)}
    ${shown &&
    html`<${Dialog} title=${shown.title} closeLabel=${texts.close} isWide=${!shown.sku} onClose=${close}>
      ${shown.sku
        ? product(shown.sku)
        : report.shelves[Number(shown.photo)] && html`<${NamedPhoto} report=${report} photo=${shown.photo} list=${list} canAdd=${isWhole} onTap=${setTapped} />`}
      <div class="saved stack" role="status">
        ${!chosen && notice}
        ${last &&
        html`<p class="notice good"><bdi>${correctionText(list.products, last.correction)}</bdi></p>
          ${last.equals.length > 0 && html`<div class="equals">${last.equals.map((pack) => html`<${Crop} report=${report} pack=${pack} />`)}</div>`}
          <div class="choices">
            ${undoButton(last.correction)}
            ${last.equals.length > 0 &&
            html`<button class="primary" onClick=${() => correct(last.correction.label, last.correction.sku, last.equals)}>${texts.alsoEqual(last.equals.length)}</button>`}
          </div>`}
      </div>
    <//>`}
    ${chosen &&
    html`<${Dialog} title=${texts.whatIsIt} closeLabel=${texts.close} onClose=${() => setTapped(undefined)}>
      <div class="tapped"><${Crop} report=${report} pack=${chosen} /><p><small>${texts.countsAs}</small><bdi>${packName(list, chosen)}</bdi></p></div>
      ${notice}
      ${isWhole &&
      html`<${Chooser} pack=${chosen} list=${list} isBusy=${change.isBusy}
        onChoose=${(/** @type {string} */ label, /** @type {string=} */ sku) => correct(label, sku, [chosen], equalsOf(chosen, list.packs))} />`}
    <//>`}`;
}
