// A report on a page. With `onAnswer`, the reader can answer its questions and actions.

import { html, useRef, useState } from "../common/preact.js";
import { Icon } from "../common/ui.js";
import { Figures, NotChecked, Progress, Promotions, Shares, Summary } from "./checks.js";
import { Gaps } from "./gaps.js";
import { Names } from "./names.js";
import { MarkedPhoto, Picture, Place, ProductPicture, photoOf } from "./photos.js";
import { Shelves } from "./shelf.js";
import { texts } from "./texts.js";

/** @import { Action, Item, Question, Report, Request, Retake } from "./types.js" */
/** @import { Children } from "../common/ui.js" */
/** @typedef {(verdict: string, place?: number) => void} Reply */

/**
 * @param {object} props
 * @param {Report} props.report
 * @param {Map<string, string>} [props.verdicts] Answers that the report may not have yet, by the id of their item.
 * @param {(id: string, verdict: string, place?: number) => void} [props.onAnswer]
 * @param {() => void} [props.onCorrected] Lets the reader correct names, and hears when the report has changed.
 * @param {(photo: string | undefined) => Children} [props.retakeButton]
 * @param {(scene: string) => Children} [props.addButton] Takes a further photo of this scene.
 * @param {boolean} [props.showsLast] Shows the last visit's shelf too.
 * @param {boolean} [props.isProgress] Shows only what helps the rep to finish her photos.
 */
export function ReportView({ report, verdicts, onAnswer, onCorrected, retakeButton, addButton, showsLast, isProgress }) {
  const inOrder = useFirstOrder();
  const [showsAll, setShowsAll] = useState(false);
  const verdictOf = (/** @type {Item} */ item) => verdicts?.get(item.id) ?? item.answer?.verdict;

  /** @type {<T extends Item>(body: (item: T, reply?: Reply) => Children) => (item: T) => Children} */
  const card = (body) => (item) => html`<${Task} key=${item.id} report=${report} item=${item} verdict=${verdictOf(item)} body=${body} onAnswer=${onAnswer} />`;

  /** @type {<T extends Item>(kind: string, heading: string, items: T[], cardOf: (item: T) => Children) => Children} */
  const list = (kind, heading, items, cardOf) =>
    items.length > 0 && html`<section class="stack ${kind}">
      <div class="row spread"><h2>${heading}</h2><${Progress} open=${items.filter((item) => !verdictOf(item)).length} /></div>
      <ol class="stack">${inOrder(items).map(cardOf)}</ol>
    </section>`;

  /** @type {(retake: Retake, reply?: Reply) => Children} */
  const retake = ({ photo }, reply) =>
    html`<${Place} report=${report} photo=${photo} />
      ${reply && html`<div class="choices">${retakeButton?.(report.shelves[photo].id)}${choice("not-possible", reply)}</div>`}`;

  /** @type {(question: Question, reply?: Reply) => Children} */
  const question = ({ places }, reply) =>
    html`${places.length > 0 &&
      html`${reply && html`<small>${texts.tapPlace}</small>`}
        <div class="packs">
          ${places.map(({ photo, box }, index) => {
            const pack = html`<${MarkedPhoto} ...${photoOf(report, photo)} box=${box} zoom="pack" />`;
            if (!reply) return pack;
            return html`<button class="place-button" aria-label=${texts.yesAt(index + 1)} onClick=${() => reply("yes", index + 1)}>${pack}</button>`;
          })}
        </div>`}
      ${reply && html`<div class="choices">${choice("yes", reply)}${choice("no", reply)}${addButton?.("close-up")}</div>`}`;

  // A question that she has seen stays, also if a new photo makes others more valuable.
  const first = useRef(new Set()).current;
  for (const { id, later } of isProgress ? [] : report.questions) if (!later) first.add(id);
  const questions = inOrder(report.questions).filter(({ id }) => showsAll || first.has(id));
  const hidden = report.questions.length - questions.length;
  /** @param {Question} asked */
  function questionCard(asked) {
    if (!asked.asked_as) return card(question)(asked);
    const sizes = questions.filter((other) => other.asked_as === asked.asked_as);
    return asked === sizes[0] && html`<li key=${asked.asked_as} class="card stack family">
      <div class="sentence"><p><bdi>${texts.whichSizes(asked.asked_as)}</bdi></p></div>
      ${onAnswer && !sizes.some(verdictOf) && html`<button onClick=${() => sizes.forEach(({ id }) => onAnswer(id, "no"))}>${texts.noSize}</button>`}
      <ol class="stack">${sizes.map((size) => card(question)({ ...size, text: size.name }))}</ol>
    </li>`;
  }

  /** @type {(action: Action, reply?: Reply) => Children} */
  const action = ({ photo, box, to }, reply) =>
    html`${to && html`<${Place} report=${report} ...${to} caption=${texts.goesHere} />`}
      ${photo !== undefined && html`<${Place} report=${report} photo=${photo} box=${box} caption=${to && texts.standsHere} />`}
      ${reply && html`<div class="choices">${["wrong", "not-possible", "done"].map((verdict) => choice(verdict, reply))}</div>`}`;

  /** @type {(request: Request, reply?: Reply) => Children} */
  const request = ({ subject, scene = "display" }, reply) =>
    reply && html`${addButton?.(scene)}
      <div class="choices">${Object.entries(texts.reply[subject]).map(([verdict, label]) => html`<button onClick=${() => reply(verdict)}>${label}</button>`)}</div>`;

  /** @param {string[]} scenes */
  const shelves = (...scenes) => html`<${Shelves} report=${report} scenes=${scenes} showsLast=${showsLast} onCorrected=${onCorrected} />`;
  const [requests, gaps] = [list("requests", texts.requests, report.requests ?? [], card(request)), report.gaps ?? []];
  /** @type {(title: string, isChance: boolean) => Children} */
  const gapList = (title, isChance) =>
    html`<${Gaps} report=${report} title=${title} gaps=${inOrder(gaps).filter(({ competitor = false }) => competitor === isChance)} verdicts=${verdicts} onAnswer=${onAnswer} />`;
  if (isProgress) return html`<div class="coverage">${shelves("main", "cooler")}${requests}</div>`;
  return html`<div class="report" data-revision=${report.revision}>
    <${Summary} report=${report} />
    ${report.warnings.map((warning) => html`<p class="notice warn">${warning.text}</p>`)}
    ${report.checked_as !== undefined && html`<p class="notice warn">${texts.checkedAs(report.checked_as)}</p>`}
    ${report.sections?.photographed.some(({ scene, part }) => scene === "other" && !part) && html`<p class="notice info">${texts.notMainShelf}</p>`}
    ${report.revision === 0 && html`<p class="notice info">${texts.preliminary}</p>`}
    ${!onAnswer && shelves("main", "cooler")}
    ${requests}
    ${list("retakes", texts.retakes, report.retakes, card(retake))}
    ${list("actions", texts.actions, report.actions, card(action))}
    ${gapList(texts.gaps, false)}
    ${list("questions", texts.questions, questions, questionCard)}
    ${hidden > 0 && html`<button onClick=${() => setShowsAll(true)}>${texts.moreQuestions(hidden)}</button>`}
    ${gapList(texts.chances, true)}
    ${report.revision > 0 && !report.actions.length && gaps.every((gap) => gap.answer || gap.competitor) &&
    html`<p class="notice ${report.all_checked ? "good" : "warn"}">${report.all_checked ? texts.nothing : texts.nothingFound}</p>`}
    ${onAnswer && shelves("main", "cooler")}
    <${Figures} report=${report} />
    ${shelves("display")}
    <div class="stack">
      <${Promotions} report=${report} />
      <${Shares} report=${report} />
      <${NotChecked} report=${report} />
      <${Names} report=${report} onCorrected=${onCorrected} />
    </div>
  </div>`;
}

/** Keeps items in the order in which they first came. A report moves answered ones to the end, away from her thumb. */
function useFirstOrder() {
  const seen = useRef(/** @type {Map<string, number>} */ (new Map())).current;
  /**
   * @template {Item} T
   * @param {T[]} items
   */
  return (items) => {
    for (const { id } of items) seen.set(id, seen.get(id) ?? seen.size);
    return [...items].sort((one, other) => Number(seen.get(one.id)) - Number(seen.get(other.id)));
  };
}

/**
 * @param {string} verdict
 * @param {Reply} reply
 */
function choice(verdict, reply) {
  return html`<button class=${verdict === "done" && "primary"} onClick=${() => reply(verdict)}>${texts.verdict[verdict]}</button>`;
}

/**
 * An action, question, request or retake. Once it is answered, it folds to its sentence.
 * @param {object} props
 * @param {Report} props.report
 * @param {Item & Partial<Request> & {sku?: string}} props.item
 * @param {string} [props.verdict]
 * @param {(item: Item, reply?: Reply) => Children} props.body
 * @param {(id: string, verdict: string, place?: number) => void} [props.onAnswer]
 */
function Task({ report, item, verdict, body, onAnswer }) {
  const [isChanging, setChanging] = useState(false);
  const element = useRef(/** @type {HTMLElement | null} */ (null));
  /** @type {Reply} */
  const reply = (verdict, place) => {
    setChanging(false);
    onAnswer?.(item.id, verdict, place);
    // The button is about to go, and would take the keyboard's focus with it.
    element.current?.focus({ preventScroll: true });
  };
  return html`<li class="card stack task" ref=${element} tabindex="-1" data-id=${item.id}>
    <div class="sentence">
      ${item.sku && html`<${ProductPicture} report=${report} sku=${item.sku} />`}
      ${item.material && html`<${Picture} digest=${report.promotions?.find(({ material }) => material === item.material)?.picture} />`}
      <p class=${verdict && "quiet"}><bdi>${item.text}</bdi></p>
    </div>
    ${verdict &&
    html`<div class="row spread">
      <span class="badge ${verdict === "done" || verdict === "yes" ? "good" : ""}"><${Icon} name="check" />${(item.subject && texts.reply[item.subject][verdict]) ?? texts.verdict[verdict]}</span>
      ${onAnswer && !isChanging && html`<button class="plain" onClick=${() => setChanging(true)}>${texts.change}</button>`}
    </div>`}
    ${(!verdict || isChanging || !onAnswer) && body(item, onAnswer && reply)}
  </li>`;
}
