// The frame of each screen: a title on top, what the outbox has to say, and buttons under the thumb.

import { path } from "../common/api.js";
import { companyTexts } from "../common/company.js";
import { whomToAsk } from "../common/inviter.js";
import { dayAndTime } from "../common/language.js";
import { html } from "../common/preact.js";
import { access, hasCompany } from "../common/session.js";
import { Icon, useLoad } from "../common/ui.js";
import { changed, isReadable, settle, useChanges } from "./outbox.js";
import { isRefused, next, retry } from "./sender.js";
import { unsentPhotos } from "./stranded.js";
import { texts } from "./texts.js";
import { crossOff, crossOffArrived, lostPhotos } from "./unsent.js";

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
  const isStranded = refused && (refused.problem?.status === 404 || (refused.kind === "open" && refused.problem?.isRefusal)) && unsentPhotos(refused.visit).length > 0;
  const giveUp = () => {
    const lost = waiting.filter((change) => (refused?.kind === "open" || isStranded ? change.visit === refused?.visit : change === refused));
    if (confirm(texts.reallyDiscard)) for (const change of lost) settle(change, false);
  };
  return html`<header class="top">
      ${isFirst
        ? html`<img src="/assets/common/logo.svg" alt="" width="32" height="32" />`
        : html`<a class="button" href="#" aria-label=${texts.visits}><${Icon} name="back" /></a>`}
      <div><h1><bdi>${title}</bdi></h1><small>${subtitle}</small></div>
    </header>
    <main class="stack"><${Losses} />${children}</main>
    <footer class="bottom">
      <div class="stack" role="status">
        ${refused && location.hash !== path`#new=${refused.visit}` &&
        html`<div class="notice bad stack">
          <p>${isStranded && refused.kind !== "open" ? texts.visitGone : html`${texts.refused[refused.kind]}<small lang="en">${refused.problem?.message}</small>`}</p>
          ${isStranded && html`<button class="primary" onClick=${() => location.assign(path`#new=${refused.visit}`)}>${texts.toNewVisit}</button>`}
          <div class="choices">
            <button onClick=${() => retry(refused)}>${texts.retry}</button><button onClick=${giveUp}>${texts.discard}</button>
          </div>
        </div>`}
        <${Sending} problem=${isStranded ? undefined : problem} isFirst=${isFirst} />
      </div>
      ${options}
      <div class="choices">${buttons}</div>
    </footer>`;
}

/**
 * Says how far the outbox is, or why it is stuck.
 * @param {{problem?: Problem, isFirst?: boolean}} props
 */
function Sending({ problem, isFirst }) {
  const waiting = useChanges().filter((change) => !change.isConfirmed);
  const photos = waiting.filter((change) => change.kind === "photo");
  const unsaved = waiting.find((change) => change.unsaved)?.unsaved;
  const current = next();
  // A slow upload starves the other calls, so its progress counts for more than their failure.
  const trouble = current?.problem ?? (current?.progress ? undefined : problem);
  const headline = access === "granted" ? trouble && cause(trouble) : `${texts.signedOut} ${!hasCompany() ? whomToAsk() : isFirst ? "" : texts.signInLater}`;
  return html`${unsaved && html`<p class="notice bad">${texts[unsaved]} ${texts.keepOpen}</p>`}
    ${access === "ended" && isFirst && hasCompany() && html`<a class="button" href="/signin" target=${unsaved && "_blank"}>${companyTexts.signIn}</a>`}
    ${headline
      ? html`<p class="notice warn">
          ${headline} ${photos.length > 0 && !unsaved && texts.photosWait(photos.length)}
          ${trouble?.isRefusal && html`<small lang="en">${trouble.message}</small>`}
        </p>`
      : current?.photo &&
        html`<p class="notice info sending">${texts.sending(photos.length)}
          <progress aria-hidden="true" value=${current.progress ?? 0} />
        </p>`}`;
}

/** @param {Problem} problem */
function cause({ status, field }) {
  if (status === 0 || status === 408) return field === "network" ? texts.intercepted : texts.offline;
  return status >= 500 ? texts.busy : texts.notNow;
}

/** Names the photos that she must take or choose again, until she has seen that. */
function Losses() {
  const lost = lostPhotos(useChanges());
  useLoad(async () => lost.length > 0 && crossOffArrived(lost).then(changed), [lost.length]);
  const seen = () => {
    for (const { id } of lost) crossOff(id);
    changed();
  };
  return (
    lost.length > 0 &&
    html`<div class="notice bad stack" role="alert">
      <p>${isReadable ? texts.lost(lost.length) : texts.outOfReach}</p>
      <ul class="stack">
        ${lost.map(({ id, visit, name, at }) => html`<li key=${id}><a href=${path`#visit=${visit}`}><bdi>${name}</bdi>, ${dayAndTime(new Date(at).toISOString())}</a></li>`)}
      </ul>
      <button onClick=${seen}>${texts.understood}</button>
    </div>`
  );
}
