// The story of whatever was clicked, in a panel at the side.

import { api } from "../common/api.js";
import { html, useEffect } from "../common/preact.js";
import { Dialog, Loading, ProblemNotice, useLoad } from "../common/ui.js";
import { ActionButton, actionFor } from "./actions.js";
import { DecisionList, sentence } from "./decisions.js";
import { go, shownEnvironment, tell } from "./view.js";

/** @import { View } from "./view.js" */

const REFRESH_MS = 2000;

/** @param {{view: View, role: string, seesCluster: boolean}} props */
export function StoryPanel({ view, role, seesCluster }) {
  const [, kind, id] = /^([^:]*):?(.*)$/s.exec(view.story) ?? [];
  async function load() {
    const story = await api("GET /v1/map/story", { environment: shownEnvironment(), kind, id });
    return { subject: view.story, story, action: await actionFor(role, kind, id, story) };
  }
  const { value, problem, isLoading, reload } = useLoad(load, [view.story]);
  useEffect(() => {
    const timer = isLoading || problem ? 0 : setInterval(() => document.hidden || reload(), REFRESH_MS);
    return () => clearInterval(timer);
  }, [isLoading]);

  // The last story must not lend its button to the next.
  const { story, action } = value?.subject === view.story ? value : {};
  const decisions = kind === "decision" ? [] : (story?.decisions ?? []);
  const narrows = story && kind === "environment" && seesCluster && !view.environment;
  return html`<div class="story">
    <${Dialog} title=${story?.title ?? sentence(`${kind} ${id}`).slice(0, -1)} onClose=${() => go({ story: "" })}>
      ${view.at && kind !== "decision" && html`<p class="notice info">This story tells of the present.</p>`}
      <${ProblemNotice} problem=${problem} />
      ${story ? story.sentences.map((words) => html`<p>${sentence(words)}</p>`) : !problem && html`<${Loading} height="8rem" />`}
      <div class="row">
        ${action && html`<${ActionButton} action=${action} onDone=${reload} />`}
        ${narrows && html`<button onClick=${() => go({ environment: id, story: "" })}>Show only ${id}</button>`}
      </div>
      ${Boolean(story?.links.length) &&
      html`<h3>Related</h3>
        <ul>
          ${story?.links.map(
            (link) => html`<li><button class="link" onClick=${() => tell(link.kind, link.id)}><span class="quiet">${link.kind}</span> ${link.id || "none"}</button></li>`,
          )}
        </ul>`}
      ${decisions.length > 0 && html`<h3>Decisions</h3><${DecisionList} decisions=${decisions} />`}
    <//>
  </div>`;
}
