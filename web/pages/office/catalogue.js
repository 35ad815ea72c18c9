// The catalogue: its lists, and its products with their pictures.

import { api, path, withPerson } from "../common/api.js";
import { count } from "../common/format.js";
import { translated } from "../common/language.js";
import { StockAll } from "../common/must-stock.js";
import { html, useState } from "../common/preact.js";
import { Icon, Loading, ProblemNotice, useLoad } from "../common/ui.js";
import { Import } from "./import.js";
import { dayName } from "./periods.js";
import { ProductFace, useProducts } from "./products.js";
import { Stores } from "./stores.js";
import { LISTS } from "./words.js";

/** @typedef {Api.Schemas["CatalogueContents"]} Revision */

/** Products on a page. It fills rows of 2, 3, 4, 6 and 8. */
const PAGE = 48;

/** @returns {Promise<Revision | null>} `null` if nothing was imported yet. */
function loadNewest() {
  return api("GET /v1/catalogues/{revision}", { revision: "newest" }).catch((problem) => (problem.status === 404 ? null : Promise.reject(problem)));
}

/** @param {{address: import("./address.js").Values, canChange: boolean}} props */
export function Catalogue({ address, canChange }) {
  const { value: newest, problem, reload } = useLoad(loadNewest, []);
  const [isImporting, setImporting] = useState(canChange && "upload" in address);
  const [isSaved, setSaved] = useState(false);
  function open() {
    setSaved(false);
    setImporting(true);
  }
  function imported() {
    setImporting(false);
    setSaved(true);
    reload();
  }
  return html`<header class="head">
      <div>
        <h1>${translated("Catalogue", "Katalog")}</h1>
        <p class="quiet">
          ${translated("What you want on the shelves.", "Was in den Regalen stehen soll.")}
          ${newest && translated(
            html` Revision ${newest.revision} of ${dayName(newest.at)}${newest.by && html`, by <bdi>${newest.by}</bdi>`}.`,
            html` Version ${newest.revision} vom ${dayName(newest.at)}${newest.by && html`, von <bdi>${newest.by}</bdi>`}.`,
          )}
        </p>
      </div>
      ${canChange ? html`<button class="primary" onClick=${open}>${translated("Upload files", "Dateien hochladen")}</button>` : html`<small>${translated("Only operators can change it.", "Zum Ändern ist die Rolle operator nötig.")}</small>`}
    </header>
    <${ProblemNotice} problem=${problem} />
    ${isSaved && html`<p class="notice good" role="status">${translated("The catalogue is saved. New reports use it from now on.", "Der Katalog ist gespeichert. Er gilt ab jetzt für neue Berichte.")} ${"upload" in address && html`<a href="/">${translated("Back to the first steps", "Zurück zu den ersten Schritten")}</a>`}</p>`}
    ${newest === undefined && !problem && html`<${Loading} height="24rem" />`}
    ${newest === null &&
    html`<div class="card empty stack">
      <h2>${translated("There is no catalogue yet", "Es gibt noch keinen Katalog")}</h2>
      <p>${translated(
        "Begin with your lists of products and stores, as you have them in Excel or CSV. You see what will change before anything is saved.",
        "Für den Anfang genügen die Produkt- und Marktlisten, wie sie in Excel oder CSV vorliegen. Vor dem Speichern ist zu sehen, was sich ändert.",
      )}</p>
    </div>`}
    ${newest && html`<${Lists} newest=${newest} /><${Products} key=${newest.revision} />${newest.stores > 0 && html`<${Stores} revision=${newest.revision} canChange=${canChange} onChanged=${reload} />`}`}
    ${isImporting && html`<${Import} onClose=${() => setImporting(false)} onImported=${imported} />`}`;
}

/**
 * Says so if nothing can be missing, because the catalogue has no must-stock list.
 * @param {{canChange: boolean}} props
 */
export function NoMustStock({ canChange }) {
  const { value: newest } = useLoad(loadNewest, []);
  const [isSaved, setSaved] = useState(false);
  if (isSaved) return html`<p class="notice good" role="status">${translated("The next visits look for all our products.", "Die nächsten Besuche suchen nach allen eigenen Produkten.")}</p>`;
  return newest?.must_stock === 0 && html`<p>${translated("The catalogue does not say what stores must stock, so no product can be missing.", "Der Katalog nennt kein Pflichtsortiment. Deshalb kann kein Produkt fehlen.")}</p>
    ${canChange && html`<div><${StockAll} after=${newest.revision} isPrimary onSaved=${() => setSaved(true)} /></div>`}`;
}

/** @param {{newest: Revision}} props */
function Lists({ newest }) {
  return html`<ul class="tiles lists">
    ${Object.entries(LISTS).map(([list, title]) => {
      const field = /** @type {Exclude<keyof Api.Schemas["CatalogueRevision"], "at" | "by">} */ (list.replace("-", "_"));
      const file = `${field}.csv`;
      const url = path`/v1/catalogues/${newest.revision}/files/${file}`;
      return html`<li class="card tile">
        <h2>${title}</h2>
        <p class="headline"><b class="value">${count(newest[field])}</b></p>
        ${newest[field] > 0 && newest.files.includes(file) && html`<a class="basis" href=${withPerson(url)} download=${file} aria-label=${translated(`Download ${title}`, `${title} herunterladen`)}>${translated("Download", "Herunterladen")}</a>`}
      </li>`;
    })}
  </ul>`;
}

function Products() {
  const { box, page, problem, empty, isFirst, turn } = useProducts(PAGE);
  return html`<section class="card stack">
    <div class="row spread">
      <h2>${translated("Products", "Produkte")}</h2>
      <div class="row pager">
        ${box}
        <button aria-label=${translated("Previous page", "Vorige Seite")} disabled=${isFirst} onClick=${() => turn(-1)}><${Icon} name="back" /></button>
        <button aria-label=${translated("Next page", "Nächste Seite")} disabled=${!page?.next} onClick=${() => turn(1)}><${Icon} name="next" /></button>
      </div>
    </div>
    <${ProblemNotice} problem=${problem} />
    ${!page && !problem && html`<${Loading} height="16rem" />`}
    ${page?.products.length === 0 && html`<p class="empty">${empty}</p>`}
    <ul class="shelf" aria-label=${translated("Products", "Produkte")}>
      ${page?.products.map(
        (product) =>
          html`<li key=${product.sku}><${ProductFace} product=${product} />${!product.own && html`<span class="badge">${translated("Competitor", "Wettbewerber")}</span>`}</li>`,
      )}
    </ul>
  </section>`;
}
