// Invites a list of people: reads it, shows who gets a link, makes the links, and hands them over.

import { Problem, call, path } from "../common/api.js";
import { counted } from "../common/format.js";
import { html, useEffect, useState } from "../common/preact.js";
import { Confirm, ProblemNotice } from "../common/ui.js";
import { RoleField, Terms, allPeople, endOf, makeLink, unusedLinks } from "./links.js";

/** @import { Link, Person } from "./links.js" */
/** @typedef {{line: number, name: string, role: string, email: string, is_new: boolean}} Invitee */
/** @typedef {{line: number, why: string}} Skipped */
/** @typedef {{people: Invitee[], skipped: Skipped[], known: Map<string, Person>}} Preview */
/** @typedef {SubmitEvent & {currentTarget: HTMLFormElement}} Submit */

/** @param {{onClose: () => void}} props */
export function InviteList({ onClose }) {
  const [{ preview, problem, isBusy }, setState] = useState(/** @type {{preview?: Preview, problem?: Problem, isBusy?: boolean}} */ ({}));
  /** @param {Submit} event */
  async function check(event) {
    event.preventDefault();
    const fields = new FormData(event.currentTarget);
    const [file, text] = [/** @type {File} */ (fields.get("file")), String(fields.get("text"))];
    setState({ isBusy: true });
    try {
      if (file.name && text.trim()) throw new Problem(400, "Give either lines or a file, not both.");
      const body = file.name ? await file.arrayBuffer().catch(() => Promise.reject(new Problem(400, "The file has changed. Choose it again."))) : text;
      const read = await call(path`/v1/imports/people/preview?role=${String(fields.get("role"))}`, { method: "POST", body });
      setState({ preview: { ...read, known: new Map((await allPeople()).map((one) => [one.name, one])) } });
    } catch (error) {
      setState({ problem: Problem.from(error) });
    }
  }
  return html`<section class="card stack">
    <h2>Invite a list</h2>
    <form class="stack" hidden=${!!preview} onSubmit=${check}>
      <label class="field">
        <span>One person a line, typed or pasted from a spreadsheet. An email address and a role may follow, after commas.</span>
        <textarea name="text" rows="8" autocapitalize="none" spellcheck=${false}></textarea>
      </label>
      <label class="field"><span>Or a file: CSV or a workbook</span><input type="file" name="file" /></label>
      <${RoleField} label="Role, where a line has none" />
      <${ProblemNotice} problem=${problem} />
      <div class="row"><button class="primary" disabled=${isBusy}>Check the list</button><button type="button" onClick=${onClose}>Not now</button></div>
    </form>
    ${preview && html`<${Invite} preview=${preview} onBack=${() => setState({})} onClose=${onClose} />`}
  </section>`;
}

/** @param {{preview: Preview, onBack: () => void, onClose: () => void}} props */
function Invite({ preview: { people, skipped, known }, onBack, onClose }) {
  const [links, setLinks] = useState(/** @type {(Invitee & Link)[]} */ ([]));
  const [refused, setRefused] = useState(/** @type {Skipped[]} */ ([]));
  const [progress, setProgress] = useState("");
  const [problem, setProblem] = useState(/** @type {Problem | undefined} */ (undefined));
  const done = new Set(links.map(({ line }) => line));
  const left = people.filter(({ line }) => !done.has(line));

  // The servers keep only hashes, so links go with the page.
  const hasLinks = progress !== "" || links.length > 0;
  useEffect(() => {
    const warn = (/** @type {Event} */ event) => hasLinks && event.preventDefault();
    addEventListener("beforeunload", warn);
    return () => removeEventListener("beforeunload", warn);
  }, [hasLinks]);

  /** @param {Submit} event */
  async function make(event) {
    event.preventDefault();
    const fields = new FormData(event.currentTarget);
    const made = [...links];
    const failed = [];
    setProblem(undefined);
    for (const [at, one] of left.entries()) {
      setProgress(`Making link ${at + 1} of ${left.length}`);
      try {
        made.push({ ...one, ...(await makeLink(one.name, one.is_new ? one.role : undefined, fields, known.get(one.name))) });
      } catch (error) {
        const why = Problem.from(error);
        if (why.status === 0 || why.status === 401 || why.status >= 500) {
          setProblem(why);
          break;
        }
        failed.push({ line: one.line, why: `${one.name}: ${why.message}` });
      }
    }
    setLinks(made.sort(byLine));
    setRefused(failed);
    setProgress("");
  }
  const bad = [...skipped, ...refused].sort(byLine);
  return html`${bad.length > 0 &&
    html`<div class="notice warn long" role="alert" tabindex="0">
      <b>No link for ${counted(bad.length, "line")}</b>
      <ul>${bad.map(({ line, why }) => html`<li>Line ${line}: ${why}</li>`)}</ul>
    </div>`}
    <${ProblemNotice} problem=${problem} />
    ${progress && html`<p role="status">${progress}</p>`}
    <form class="stack" hidden=${progress !== "" || (hasLinks && !left.length)} onSubmit=${make}>
      <ul class="long" aria-label="People to invite" tabindex="0">
        ${!progress && left.map((one) => html`<li><bdi>${one.name}</bdi> <span class="badge">${one.role}</span> ${!one.is_new && html`<small>exists already</small>`}</li>`)}
      </ul>
      <${Terms} hasUnused=${left.some(({ name }) => unusedLinks(known.get(name)).length)} />
      <div class="row">
        <button class="primary" disabled=${!left.length}>Make ${counted(left.length, "link")}</button>
        ${!hasLinks && html`<button type="button" onClick=${onBack}>Change the list</button>`}
      </div>
    </form>
    ${links.length > 0 && !progress && html`<${Sheet} links=${links} onClose=${onClose} />`}`;
}

/** @type {(one: {line: number}, other: {line: number}) => number} */
const byLine = (one, other) => one.line - other.line;

/** @param {{links: (Invitee & Link)[], onClose: () => void}} props */
function Sheet({ links, onClose }) {
  const [isClosing, setClosing] = useState(false);
  const columns = /** @type {const} */ (["name", "email", "role", "url", "expires_at"]);
  const rows = links.map((link) => columns.map((column) => `"${link[column].replaceAll('"', '""')}"`));
  // Without the byte-order mark, Excel misreads accents.
  const csv = `\ufeff${[columns, ...rows].map((row) => `${row.join()}\r\n`).join("")}`;
  return html`<p class="notice good" role="status">${counted(links.length, "link")} made. Print or download now: no link is shown again.</p>
    <div class="row">
      <button class="primary" onClick=${() => print()}>Print QR codes</button>
      <a class="button" download="links.csv" href="data:text/csv;charset=utf-8,${encodeURIComponent(csv)}">Download CSV</a>
      <button onClick=${() => setClosing(true)}>Done</button>
    </div>
    <ul class="qr-sheet" aria-label="QR codes">
      ${links.map(
        (link) => html`<li key=${link.line}>
          <b><bdi>${link.name}</bdi></b>
          <img class="qr" alt="QR" src="data:image/svg+xml,${encodeURIComponent(link.qr_svg)}" />
          <small>Scan it to sign in to Rebound. It works once, until ${endOf(link)}.</small>
        </li>`,
      )}
    </ul>
    ${isClosing &&
    html`<${Confirm} title="Have you kept the links?" verb="Yes" onConfirm=${async () => onClose()} onClose=${() => setClosing(false)}>
      <p>They stay valid, but are not shown again.</p>
    <//>`}`;
}
