// The gaps of a report. Each shows its tag and what may belong there, and takes one tap.

import { language } from "../common/language.js";
import { html, useRef, useState } from "../common/preact.js";
import { Dialog, Icon } from "../common/ui.js";
import { Progress } from "./checks.js";
import { ProductSearch } from "./chooser.js";
import { MarkedPhoto, Picture, Place, ProductPicture, photoOf } from "./photos.js";
import { texts } from "./texts.js";

/** @import { Product } from "./chooser.js" */
/** @import { Answer, Gap, Report, Tag } from "./types.js" */
/** @typedef {(id: string, verdict: string) => void} OnAnswer */

/** @param {{report: Report, gaps: Gap[], title: string, verdicts?: Map<string, string>, onAnswer?: OnAnswer}} props */
export function Gaps({ report, gaps, title, verdicts, onAnswer }) {
  if (!gaps.length) return null;
  const latestFirst = [...(verdicts ?? [])].reverse().map(([action, verdict]) => ({ action, verdict }));
  const answerTo = (/** @type {Gap} */ gap) => latestFirst.find(({ action }) => `${action}:`.startsWith(`${gap.id}:`)) ?? gap.answer;
  return html`<section class="stack gaps">
    <div class="row spread"><h2>${title}</h2>${!gaps[0].competitor && html`<${Progress} open=${gaps.filter((gap) => !answerTo(gap)).length} />`}</div>
    <ol class="stack">${gaps.map((gap) => html`<${GapCard} key=${gap.id} report=${report} gap=${gap} answer=${answerTo(gap)} onAnswer=${onAnswer} />`)}</ol>
  </section>`;
}

/** @param {Tag} tag */
function priceOn({ price, whole }) {
  return whole === undefined ? price?.toLocaleString(language, { minimumFractionDigits: 2 }) : texts.priceAbout(whole);
}

/** @param {{report: Report, gap: Gap, answer?: Answer, onAnswer?: OnAnswer}} props */
function GapCard({ report, gap, answer, onAnswer }) {
  const skuIn = (/** @type {Answer} */ { action }) => action.slice(gap.id.length + 1);
  // Nothing is proposed for a competitor's place: she has no product to refill there.
  const proposals = gap.competitor ? [] : gap.proposals;
  const [isChanging, setChanging] = useState(false);
  const [isSearching, setSearching] = useState(false);
  const [searched, setSearched] = useState(/** @type {Product | undefined} */ (undefined));
  const [picked, setPicked] = useState(answer && skuIn(answer));
  const element = useRef(/** @type {HTMLElement | null} */ (null));
  // Her tap makes a fact of the chosen product. So a brand beside the gap is too weak a reason to choose one for her.
  const chosen = picked ?? (proposals[0]?.reasons[0] === "brand" ? "" : (proposals[0]?.sku ?? ""));
  const reason = proposals.find(({ sku }) => sku === chosen)?.reasons[0];
  const listed = proposals.map(({ sku }) => {
    const { name = "", picture } = report.products.find((product) => product.sku === sku) ?? {};
    return { sku, name, size: "", pictures: picture ? [picture] : [] };
  });
  const nameOf = (/** @type {string} */ sku) => [...report.products, searched].find((product) => product?.sku === sku)?.name || sku;
  const repliesFor = (/** @type {string} */ sku) => texts.reply[gap.competitor && !sku ? "chance" : "gap"];
  const reply = (/** @type {string} */ verdict) => {
    setChanging(false);
    onAnswer?.(verdict === "wrong" || !chosen ? gap.id : `${gap.id}:${chosen}`, verdict);
    element.current?.focus({ preventScroll: true });
  };
  const choose = (/** @type {Product | undefined} */ product) => {
    setSearched(product);
    setPicked(product?.sku ?? "");
    setSearching(false);
  };
  const product = html`${chosen === searched?.sku ? html`<${Picture} digest=${searched.pictures[0]} />` : html`<${ProductPicture} report=${report} sku=${chosen} />`}
    <span><bdi>${nameOf(chosen)}</bdi><small>${reason && texts.reason[reason]}</small></span>`;
  const isOpen = !answer || isChanging;
  return html`<li class="card stack task" ref=${element} tabindex="-1" data-id=${gap.id}>
    <div class="sentence"><p class=${answer && "quiet"}><bdi>${answer ? nameOf(skuIn(answer)) || texts.mark.gap : chosen && !gap.competitor ? texts.refillGap : gap.text}</bdi></p></div>
    ${answer &&
    html`<div class="row spread">
      <span class="badge ${answer.verdict === "done" ? "good" : ""}"><${Icon} name="check" />${repliesFor(skuIn(answer))[answer.verdict]}</span>
      ${onAnswer && !isChanging && html`<button class="plain" onClick=${() => setChanging(true)}>${texts.change}</button>`}
    </div>`}
    ${(isOpen || !onAnswer) &&
    html`<div class="gap-views">
      <${Place} report=${report} photo=${gap.photo} box=${gap.box} />
      ${gap.tag && html`<div><${MarkedPhoto} ...${photoOf(report, gap.photo)} box=${gap.tag.box} zoom="pack" /><small>${priceOn(gap.tag)}</small></div>`}
    </div>`}
    ${isOpen && chosen && html`<div class="proposal">${product}</div>`}
    ${isOpen && onAnswer &&
    html`<button class="link other-product" onClick=${() => setSearching(true)}>${chosen ? texts.otherProduct : gap.competitor ? texts.oursInstead : texts.whichProduct}</button>`}
    ${isOpen && onAnswer &&
    html`<div class="choices">
      ${Object.entries(repliesFor(chosen)).map(([verdict, label]) => html`<button class=${verdict === "done" && "primary"} onClick=${() => reply(verdict)}>${label}</button>`)}
    </div>`}
    ${isSearching &&
    html`<${Dialog} title=${texts.whichProduct} closeLabel=${texts.close} onClose=${() => setSearching(false)}>
      <${ProductSearch} first=${listed} onChoose=${choose} /><button onClick=${() => choose(undefined)}>${texts.notKnown}</button>
    <//>`}
  </li>`;
}
