// The gaps of a report. Each shows its tag and what may belong there, and takes one tap.

import { language } from "../common/language.js";
import { html, useRef, useState } from "../common/preact.js";
import { Icon } from "../common/ui.js";
import { MarkedPhoto, Place, ProductPicture, photoOf } from "./photos.js";
import { texts } from "./texts.js";

/** @import { Answer, Gap, Report, Tag } from "./types.js" */
/** @typedef {(id: string, verdict: string) => void} OnAnswer */

/** @param {{report: Report, gaps: Gap[], verdicts?: Map<string, string>, onAnswer?: OnAnswer}} props */
export function Gaps({ report, gaps, verdicts, onAnswer }) {
  if (!gaps.length) return null;
  const latestFirst = [...(verdicts ?? [])].reverse().map(([action, verdict]) => ({ action, verdict }));
  const answerTo = (/** @type {Gap} */ gap) => latestFirst.find(({ action }) => `${action}:`.startsWith(`${gap.id}:`)) ?? gap.answer;
  return html`<section class="stack gaps">
    <div class="row spread"><h2>${texts.gaps}</h2><small>${texts.of(gaps.filter(answerTo).length, gaps.length)} ✓</small></div>
    <ol class="stack">${gaps.map((gap) => html`<${GapCard} key=${gap.id} report=${report} gap=${gap} answer=${answerTo(gap)} onAnswer=${onAnswer} />`)}</ol>
  </section>`;
}

/** @param {Tag} tag */
function priceOn({ price, whole }) {
  return whole === undefined ? price?.toLocaleString(language, { minimumFractionDigits: 2 }) : `${whole}, ${texts.centsUnread}`;
}

/** @param {{report: Report, gap: Gap, answer?: Answer, onAnswer?: OnAnswer}} props */
function GapCard({ report, gap, answer, onAnswer }) {
  const [isChanging, setChanging] = useState(false);
  const [picked, setPicked] = useState(answer?.action);
  const element = useRef(/** @type {HTMLElement | null} */ (null));
  const chosen = [...gap.proposals, gap].find(({ id }) => id === picked)?.id ?? gap.proposals[0]?.id ?? gap.id;
  const nameOf = (/** @type {string} */ sku) => report.products.find((product) => product.sku === sku)?.name ?? sku;
  const reply = (/** @type {string} */ verdict) => {
    setChanging(false);
    onAnswer?.(verdict === "wrong" ? gap.id : chosen, verdict);
    element.current?.focus({ preventScroll: true });
  };
  const radio = (/** @type {string} */ id) => onAnswer && html`<input type="radio" name=${gap.id} checked=${id === chosen} onChange=${() => setPicked(id)} />`;
  const isOpen = !answer || isChanging;
  return html`<li class="card stack task" ref=${element} tabindex="-1" data-id=${gap.id}>
    <div class="sentence"><p class=${answer && "quiet"}><bdi>${answer ? nameOf(answer.action.slice(gap.id.length + 1)) || texts.mark.gap : gap.text}</bdi></p></div>
    ${answer &&
    html`<div class="row spread">
      <span class="badge ${answer.verdict === "done" ? "good" : ""}"><${Icon} name="check" />${texts.reply.gap[answer.verdict]}</span>
      ${onAnswer && !isChanging && html`<button class="plain" onClick=${() => setChanging(true)}>${texts.change}</button>`}
    </div>`}
    ${(isOpen || !onAnswer) &&
    html`<div class="gap-views">
      <${Place} report=${report} photo=${gap.photo} box=${gap.box} />
      ${gap.tag && html`<div><${MarkedPhoto} ...${photoOf(report, gap.photo)} box=${gap.tag.box} zoom="pack" /><small>${priceOn(gap.tag)}</small></div>`}
    </div>`}
    ${isOpen && gap.proposals.length > 0 &&
    html`<div class="proposals">
      ${gap.proposals.map(
        ({ id, sku, reasons }) => html`<label>
          ${radio(id)}<${ProductPicture} report=${report} sku=${sku} />
          <span><bdi>${nameOf(sku)}</bdi><small>${texts.reason[reasons[0]]}</small></span>
        </label>`,
      )}
      ${onAnswer && html`<label>${radio(gap.id)}${texts.otherProduct}</label>`}
    </div>`}
    ${isOpen && onAnswer &&
    html`<div class="choices">
      ${Object.entries(texts.reply.gap).map(([verdict, label]) => html`<button class=${verdict === "done" && "primary"} onClick=${() => reply(verdict)}>${label}</button>`)}
    </div>`}
  </li>`;
}
