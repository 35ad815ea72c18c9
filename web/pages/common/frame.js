// Signs in, and shows the bar at the top of the pages for desks.

import { hasGerman, language, switchLanguage, translated } from "./language.js";
import { html, render, useEffect } from "./preact.js";
import { openSession, toSignIn, useAccess } from "./session.js";
import { Loading, ProblemNotice, useLoad } from "./ui.js";

/** @import { Session } from "./session.js" */

/** The pages, and the roles that can use them. The servers check each call by themselves. */
const PAGES = [
  { url: "/office", name: translated("Head office", "Zentrale"), about: translated("Distribution, availability, share and prices.", "Distribution, Verfügbarkeit, Regalanteil und Preise."), roles: "reader submitter operator admin" },
  { url: "/rep", name: translated("Visits", "Besuche"), about: translated("Photograph a shelf, and see what to do.", "Ein Regal fotografieren und sehen, was zu tun ist."), roles: "rep submitter operator admin" },
  { url: "/map", name: translated("Machines", "Rechner"), about: translated("The computers that read the photos: are they in time, and what do they cost?", "Die Rechner, die die Fotos lesen: Sind sie im Zeitplan, und was kosten sie? Auf Englisch."), roles: "reader submitter operator admin monitor" },
  { url: "/settings", name: translated("Settings", "Einstellungen"), about: translated("Company sign-in, recogniser, retention, tokens, webhook and exports.", "Firmenanmeldung, Erkennung, Aufbewahrung, Tokens, Webhook und Exporte."), roles: "operator admin" },
];

/** @param {Session} session */
export function pagesOf(session) {
  return PAGES.filter((page) => page.roles.split(" ").includes(session.role));
}

/**
 * Renders a page below the bar, once it is known who is signed in. The page brings its own `<main>`.
 * @param {(props: {session: Session}) => unknown} Page
 */
export function start(Page) {
  function Frame() {
    const { value: session, problem } = useLoad(() => openSession(), []);
    useEffect(() => {
      // A colleague who gets this address in a new browser must learn where she can sign in.
      if (session?.connected && session.environment !== "default" && !location.search && location.pathname !== "/") {
        history.replaceState(history.state, "", `?${new URLSearchParams({ company: session.environment })}${location.hash}`);
      }
    }, [session]);
    if (useAccess() !== "granted" || problem?.status === 401) {
      toSignIn();
      return null;
    }
    const link = (/** @type {(typeof PAGES)[0]} */ page) =>
      html`<a href=${page.url} aria-current=${page.url === location.pathname ? "page" : undefined}>${page.name}</a>`;
    return html`<header class="bar">
        <a class="brand" href="/"><img src="/assets/common/logo.svg" alt="" width="24" height="24" />Rebound</a>
        <nav aria-label=${translated("Pages", "Seiten")}>${session && pagesOf(session).map(link)}</nav>
        ${session && html`<small><bdi>${session.name}</bdi> · ${session.role} · <bdi>${session.environment}</bdi></small>`}
        ${hasGerman && html`<button class="link" lang=${translated("de", "en")} onClick=${switchLanguage}>${translated("Deutsch", "English")}</button>`}
      </header>
      ${session
        ? html`<${Page} session=${session} />`
        : html`<main class="narrow stack"><${ProblemNotice} problem=${problem} /><${Loading} /></main>`}`;
  }
  document.documentElement.lang = language;
  render(html`<${Frame} />`, document.body);
}
