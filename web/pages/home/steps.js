// A new environment's first steps. They are shown until all are done.

import { api } from "../common/api.js";
import { translated } from "../common/language.js";
import { StockAll } from "../common/must-stock.js";
import { html } from "../common/preact.js";
import { Icon, useLoad } from "../common/ui.js";

/** @import { Person } from "./links.js" */

const UPLOAD = "/office#view=catalogue&upload=";

/** @param {{people?: Person[], onInvite: () => void}} props */
export function FirstSteps({ people, onInvite }) {
  const { value, reload } = useLoad(() => Promise.all([api("GET /v1/catalogues"), api("GET /v1/visits", { limit: 1 })]), []);
  if (!value || !people) return null;
  const [{ catalogues }, { visits }] = value;
  const newest = catalogues.at(-1);
  const steps = [
    {
      title: translated("Products", "Produkte"),
      about: translated(
        "Yours, and your competitors’ for share of shelf. Write yes under “own” for yours.",
        "Die eigenen, und für den Regalanteil die des Wettbewerbs. Bei eigenen unter „own“ bitte „yes“ eintragen.",
      ),
      isDone: newest?.products,
      file: "products.csv",
      columns: "sku,name,brand,category,size,own,gtin",
      href: UPLOAD,
      verb: translated("Upload products", "Produkte hochladen"),
    },
    {
      title: translated("Pictures", "Bilder"),
      about: translated("The front of each pack, named by its number, such as 4711.jpg.", "Die Vorderseite jeder Packung, benannt nach ihrer Nummer, etwa 4711.jpg."),
      isDone: newest?.pictures,
      href: UPLOAD,
      verb: translated("Upload pictures", "Bilder hochladen"),
    },
    {
      title: translated("Stores", "Märkte"),
      about: translated("Write each store’s rep as in your list of people.", "Wer einen Markt betreut, muss so heißen wie in der Personenliste."),
      isDone: newest?.stores,
      file: "stores.csv",
      columns: "store,name,chain,sales_region,address,city,rep",
      href: UPLOAD,
      verb: translated("Upload stores", "Märkte hochladen"),
    },
    {
      title: translated("What stores must stock", "Pflichtsortiment"),
      about: translated(
        "A report looks for these products. For wrong prices, also upload a list with the columns sku and price.",
        "Nach diesen Produkten sucht ein Bericht. Für falsche Preise zusätzlich eine Liste mit den Spalten sku und price hochladen.",
      ),
      isDone: newest?.must_stock,
      // Some companies want only their share of shelf.
      isOptional: visits.length > 0,
      offersAll: Boolean(newest?.products),
      file: "must_stock.csv",
      columns: "store,sku,min_facings",
      href: UPLOAD,
      verb: translated("Upload a list", "Liste hochladen"),
    },
    {
      title: translated("People", "Personen"),
      about: translated(
        "Your list of stores will do, or an export from Entra ID or Google. Or set up company sign-in under Settings.",
        "Die Marktliste genügt, ebenso ein Export aus Entra ID oder Google. Oder unter „Einstellungen“ die Firmenanmeldung einrichten.",
      ),
      isDone: people.some(({ role }) => role === "rep"),
      file: "people.csv",
      columns: "name,email,role",
      verb: translated("Invite people", "Personen einladen"),
    },
    {
      title: translated("A first visit", "Ein erster Besuch"),
      about: translated("Photograph a shelf, or choose photos that you have.", "Ein Regal fotografieren oder vorhandene Fotos wählen."),
      isDone: visits.length,
      href: "/rep#new",
      verb: translated("Begin a visit", "Besuch beginnen"),
    },
  ];
  const next = steps.find((step) => !step.isDone && !step.isOptional);
  if (!next) return null;
  return html`<section class="card stack">
    <h2>${translated("First steps", "Erste Schritte")}</h2>
    <ol class="stack steps">
      ${steps.map((step, at) => {
        const look = step === next && !step.offersAll ? "button primary" : "button";
        return html`<li class="stack">
          <h3 class="row spread">${at + 1}. ${step.title}${Boolean(step.isDone) && html`<span class="badge good"><${Icon} name="check" />${translated("Done", "Erledigt")}</span>`}</h3>
          ${!step.isDone &&
          html`<p class="quiet">${step.about}</p>
            <div class="row">
              ${step.offersAll && html`<${StockAll} after=${newest?.revision} isPrimary=${step === next} onSaved=${reload} />`}
              ${step.href ? html`<a class=${look} href=${step.href}>${step.verb}</a>` : html`<button class=${look} onClick=${onInvite}>${step.verb}</button>`}
              ${step.file && html`<a download=${step.file} href="data:text/csv;charset=utf-8,${encodeURIComponent(`sep=,\r\n${step.columns}\r\n`)}">${translated(`${step.file} to fill in`, `${step.file} zum Ausfüllen`)}</a>`}
            </div>`}
        </li>`;
      })}
    </ol>
  </section>`;
}
