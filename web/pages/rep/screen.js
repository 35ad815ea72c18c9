// The frame of each screen: a title on top, what the outbox has to say, and buttons under the thumb.

import { html } from "../common/preact.js";
import { Icon } from "../common/ui.js";
import { discard, isRefused, retry, useChanges } from "./outbox.js";
import { texts } from "./texts.js";

/** @import { Children } from "../common/ui.js" */
/** @import { Problem } from "../common/api.js" */

/**
 * @param {object} props
 * @param {string} props.title
 * @param {string} [props.subtitle]
 * @param {boolean} [props.isFirst] True: there is no screen to go back to.
 * @param {Problem} [props.problem] Why this screen cannot read from the server.
 * @param {Children} [props.options] They stand above the buttons.
 * @param {Children} [props.buttons]
 * @param {Children} [props.children]
 */
export function Screen({ title, subtitle, isFirst, problem, options, buttons, children }) {
  const waiting = useChanges().filter((change) => !change.isConfirmed);
  const refused = waiting.find(isRefused);
  const trouble = waiting.find((change) => change.problem && !isRefused(change))?.problem ?? problem;
  const photos = waiting.filter((change) => change.kind === "photo").length;
  const giveUp = () => {
    const lost = waiting.filter((change) => (refused?.kind === "open" ? change.visit === refused.visit : change === refused));
    if (confirm(texts.reallyDiscard)) discard(lost);
  };
  return html`<header class="top">
      ${isFirst
        ? html`<img src="/assets/common/logo.svg" alt="" width="32" height="32" />`
        : html`<a class="button" href="#" aria-label=${texts.visits}><${Icon} name="back" /></a>`}
      <div><h1><bdi>${title}</bdi></h1><small>${subtitle}</small></div>
    </header>
    <main class="stack">${children}</main>
    <footer class="bottom">
      <div class="stack" role="status">
        ${refused &&
        html`<div class="notice bad stack">
          <p>${texts.refused[refused.kind]}<small lang="en">${refused.problem?.message}</small></p>
          <div class="choices">
            <button onClick=${() => retry(refused)}>${texts.retry}</button><button onClick=${giveUp}>${texts.discard}</button>
          </div>
        </div>`}
        ${trouble && html`<${Trouble} problem=${trouble} photos=${photos} />`}
      </div>
      ${options}
      <div class="choices">${buttons}</div>
    </footer>`;
}

/** @param {{problem: Problem, photos: number}} props */
function Trouble({ problem, photos }) {
  const isNetwork = problem.isTemporary;
  const headline = isNetwork ? texts.offline : problem.status === 401 ? texts.signedOut : texts.notNow;
  return html`<p class="notice warn">
    ${headline} ${photos > 0 && texts.photosWait(photos)} ${!isNetwork && html`<small lang="en">${problem.message}</small>`}
  </p>`;
}
