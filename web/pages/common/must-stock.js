// The quickest must-stock list: all our products, in all stores.

import { Problem, api, apiAll } from "./api.js";
import { translated } from "./language.js";
import { html, useState } from "./preact.js";
import { ProblemNotice } from "./ui.js";

/** @param {number} after The catalogue's newest revision. */
async function stockAll(after) {
  const products = await apiAll("GET /v1/products", { limit: 500 }, (page) => page.products);
  const rows = products.filter(({ own }) => own).map(({ sku }) => `all,"${sku.replaceAll('"', '""')}"`);
  if (!rows.length) {
    throw new Problem(409, translated("No product is marked as yours. Write yes under “own” in the list of products.", "Kein Produkt ist als eigenes markiert. Bitte in der Produktliste unter „own“ „yes“ eintragen."));
  }
  const body = new FormData();
  body.append("files", new Blob([["store,sku", ...rows, ""].join("\n")]), "must_stock.csv");
  await api("POST /v1/imports", { after }, { body, silenceMs: 60_000 });
}

/** @param {{after: number, isPrimary?: boolean, onSaved: () => void}} props */
export function StockAll({ after, isPrimary, onSaved }) {
  const [{ isBusy, problem }, setState] = useState(/** @type {{isBusy?: boolean, problem?: Problem}} */ ({}));
  const save = () => {
    setState({ isBusy: true });
    stockAll(after).then(onSaved, (error) => setState({ problem: Problem.from(error) }));
  };
  return html`<button class=${isPrimary && "primary"} disabled=${isBusy} onClick=${save}>${translated("All our products, in all stores", "Alle eigenen Produkte, in allen Märkten")}</button>
    <${ProblemNotice} problem=${problem} />`;
}
