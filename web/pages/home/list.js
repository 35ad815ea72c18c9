// Invites a list of people: reads it, shows who gets a link, makes the links, and hands them over.

import { Problem, api } from "../common/api.js";
import { counted } from "../common/format.js";
import { translated } from "../common/language.js";
import { html, useEffect, useState } from "../common/preact.js";
import { Confirm, ProblemNotice } from "../common/ui.js";
import { RoleField, Terms, allPeople, endOf, makeLink, unusedLinks } from "./links.js";

/** @import { Link, Person } from "./links.js" */
/** @typedef {Api.Schemas["Invitee"]} Invitee */
/** @typedef {Api.Schemas["SkippedLine"]} Skipped */
/** @typedef {Api.Schemas["PeoplePreview"] & {known: Map<string, Person>}} Preview */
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
      if (file.name && text.trim()) throw new Problem(400, translated("Give either lines or a file, not both.", "Bitte entweder Zeilen oder eine Datei angeben, nicht beides."));
      const body = file.name ? await file.arrayBuffer().catch(() => Promise.reject(new Problem(400, translated("The file has changed. Choose it again.", "Die Datei hat sich geändert. Bitte neu wählen.")))) : text;
      const read = await api("POST /v1/imports/people/preview", { role: String(fields.get("role")) }, { body });
      setState({ preview: { ...read, known: new Map((await allPeople()).map((one) => [one.name, one])) } });
    } catch (error) {
      setState({ problem: Problem.from(error) });
    }
  }
  return html`<section class="card stack">
    <h2>${translated("Invite a list", "Liste einladen")}</h2>
    <form class="stack" hidden=${!!preview} onSubmit=${check}>
      <label class="field">
        <span>${translated(
          "One person a line, typed or pasted from a spreadsheet. An email address and a role may follow, after commas.",
          "Eine Person pro Zeile, getippt oder aus einer Tabelle eingefügt. E-Mail-Adresse und Rolle können folgen, durch Kommas getrennt.",
        )}</span>
        <textarea name="text" rows="8" autocapitalize="none" spellcheck=${false}></textarea>
      </label>
      <label class="field"><span>${translated("Or a file: CSV or a workbook", "Oder eine Datei: CSV oder Arbeitsmappe")}</span><input type="file" name="file" /></label>
      <${RoleField} label=${translated("Role, where a line has none", "Rolle, wenn die Zeile keine nennt")} />
      <${ProblemNotice} problem=${problem} />
      <div class="row"><button class="primary" disabled=${isBusy}>${translated("Check the list", "Liste prüfen")}</button><button type="button" onClick=${onClose}>${translated("Not now", "Jetzt nicht")}</button></div>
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
      setProgress(translated(`Making link ${at + 1} of ${left.length}`, `Link ${at + 1} von ${left.length} wird erstellt`));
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
      <b>${translated(`No link for ${counted(bad.length, "line")}`, `Kein Link für ${counted(bad.length, "Zeile", "Zeilen")}`)}</b>
      <ul>${bad.map(({ line, why }) => html`<li>${translated(`Line ${line}: ${why}`, `Zeile ${line}: ${why}`)}</li>`)}</ul>
    </div>`}
    <${ProblemNotice} problem=${problem} />
    ${progress && html`<p role="status">${progress}</p>`}
    <form class="stack" hidden=${progress !== "" || (hasLinks && !left.length)} onSubmit=${make}>
      <ul class="long" aria-label=${translated("People to invite", "Einzuladende Personen")} tabindex="0">
        ${!progress && left.map((one) => html`<li><bdi>${one.name}</bdi> <span class="badge">${one.role}</span> ${!one.is_new && html`<small>${translated("exists already", "gibt es schon")}</small>`}</li>`)}
      </ul>
      <${Terms} hasUnused=${left.some(({ name }) => unusedLinks(known.get(name)).length)} />
      <div class="row">
        <button class="primary" disabled=${!left.length}>${translated(`Make ${counted(left.length, "link")}`, `${counted(left.length, "Link")} erstellen`)}</button>
        ${!hasLinks && html`<button type="button" onClick=${onBack}>${translated("Change the list", "Liste ändern")}</button>`}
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
  return html`<p class="notice good" role="status">${translated(
    `${counted(links.length, "link")} made. Print or download now: no link is shown again.`,
    `${counted(links.length, "Link")} erstellt. Bitte jetzt drucken oder herunterladen: Kein Link wird noch einmal angezeigt.`,
  )}</p>
    <div class="row">
      <button class="primary" onClick=${() => print()}>${translated("Print QR codes", "QR-Codes drucken")}</button>
      <a class="button" download="links.csv" href="data:text/csv;charset=utf-8,${encodeURIComponent(csv)}">${translated("Download CSV", "CSV herunterladen")}</a>
      <button onClick=${() => setClosing(true)}>${translated("Done", "Fertig")}</button>
    </div>
    <ul class="qr-sheet" aria-label=${translated("QR codes", "QR-Codes")}>
      ${links.map(
        (link) => html`<li key=${link.line}>
          <b><bdi>${link.name}</bdi></b>
          <img class="qr" alt="QR" src="data:image/svg+xml,${encodeURIComponent(link.qr_svg)}" />
          <small>${translated(`Scan it to sign in to Rebound. It works once, until ${endOf(link)}.`, `Zum Anmelden bei Rebound scannen. Der Code gilt einmal, bis ${endOf(link)}.`)}</small>
        </li>`,
      )}
    </ul>
    ${isClosing &&
    html`<${Confirm} title=${translated("Have you kept the links?", "Sind die Links gesichert?")} verb=${translated("Yes", "Ja")} onConfirm=${async () => onClose()} onClose=${() => setClosing(false)}>
      <p>${translated("They stay valid, but are not shown again.", "Sie bleiben gültig, werden aber nicht noch einmal angezeigt.")}</p>
    <//>`}`;
}
