// Imports files into the catalogue: choose them, see what will change, confirm.

import { Problem, api } from "../common/api.js";
import { counted } from "../common/format.js";
import { translated } from "../common/language.js";
import { html, useRef, useState } from "../common/preact.js";
import { Dialog, Icon, Loading, ProblemNotice, useLoad } from "../common/ui.js";
import { Preview } from "./preview.js";
import { LISTS, OPTIONS, sentence } from "./words.js";

/** @typedef {Map<string, Blob>} Files By their names. */

/** The server's limit for all files of an import together. */
const MEBIBYTES_MAX = 128;
/** The server gives an upload this time, and more for each byte. A browser does not tell how far it has come. */
const UPLOAD_MS = 600_000;
const BYTES_PER_MS_MIN = 2;
const PICTURE = /\.(jpe?g|png|webp)$/i;

/** @param {Files} files */
const size = (files) => [...files.values()].reduce((bytes, file) => bytes + file.size, 0);

/**
 * Adds files, each in place of one with the same name. It copies their bytes: so what is confirmed is what was
 * previewed, even if somebody edits a file in between.
 * @param {Files} files
 * @param {File[]} chosen
 * @returns {Promise<Files>}
 */
async function withFiles(files, chosen) {
  const added = new Map(chosen.map((file) => [file.webkitRelativePath || file.name, file]));
  /** @type {Files} */
  const all = new Map([...files, ...added]);
  if (size(all) > MEBIBYTES_MAX << 20) {
    throw new Problem(413, translated(
      `The files may have ${MEBIBYTES_MAX} MB together. Upload them in several rounds.`,
      `Die Dateien dürfen zusammen ${MEBIBYTES_MAX} MB groß sein. Bitte in mehreren Schritten hochladen.`,
    ));
  }
  const copies = [...added].map(async ([name, file]) => {
    const refuse = () => Promise.reject(new Problem(400, translated(`${name} cannot be read. For a folder, use “Choose a folder”.`, `${name} lässt sich nicht lesen. Für einen Ordner bitte „Ordner wählen“ verwenden.`)));
    all.set(name, new Blob([await file.arrayBuffer().catch(refuse)]));
  });
  await Promise.all(copies);
  return all;
}

/**
 * The options of a call that sends these files.
 * @param {Files} files
 * @param {AbortSignal} [signal]
 */
function upload(files, signal) {
  const body = new FormData();
  for (const [name, file] of files) body.append("files", file, name);
  return { body, silenceMs: UPLOAD_MS + size(files) / BYTES_PER_MS_MIN, signal };
}

/** @param {{onClose: () => void, onImported: () => void}} props */
export function Import({ onClose, onImported }) {
  const [files, setFiles] = useState(/** @type {Files} */ (new Map()));
  const [options, setOptions] = useState(/** @type {Record<string, string>} */ ({}));
  const [state, setState] = useState(/** @type {{isBusy?: boolean, problem?: Problem}} */ ({}));
  const [isCopying, setCopying] = useState(false);
  const running = useRef(new AbortController());
  const preview = useLoad(async () => {
    running.current.abort();
    running.current = new AbortController();
    if (!files.size) return undefined;
    return { files, options, outcome: await api("POST /v1/imports/preview", options, upload(files, running.current.signal)) };
  }, [files, options]);
  const isCurrent = !preview.isLoading && !preview.problem && preview.value?.files === files && preview.value.options === options;
  const outcome = isCurrent && !isCopying ? preview.value?.outcome : undefined;

  /** @param {Files} next */
  function change(next) {
    setState({});
    setFiles(next);
  }
  /** @param {File[]} chosen */
  async function add(chosen) {
    if (isCopying || state.isBusy) return;
    setCopying(true);
    await withFiles(files, chosen).then(change, (problem) => setState({ problem }));
    setCopying(false);
  }

  /** @param {SubmitEvent} event */
  function confirm(event) {
    event.preventDefault();
    if (!outcome) return;
    setState({ isBusy: true });
    api("POST /v1/imports", { ...options, after: outcome.after, skip_bad_rows: outcome.bad_row_count > 0 }, upload(files)).then(onImported, (error) => {
      const problem = Problem.from(error);
      if (problem.status !== 409) return setState({ problem });
      setState({ problem: new Problem(409, translated(
        "Somebody has changed the catalogue meanwhile, so nothing was saved. This is the new preview.",
        "Jemand hat den Katalog inzwischen geändert, deshalb wurde nichts gespeichert. Das ist die neue Vorschau.",
      )) });
      return preview.reload();
    });
  }

  // A temporary problem stays in sight while it is tried again.
  const refusal = isCopying || (preview.isLoading && !preview.problem?.isTemporary) ? undefined : preview.problem;
  const dropped = outcome?.changes.filter((one) => one.drops_most).map((one) => LISTS[one.list]) ?? [];
  return html`<${Dialog} title=${translated("Upload files", "Dateien hochladen")} isWide onClose=${onClose}>
    <fieldset class="stack" disabled=${state.isBusy}>
      <${Chooser} onAdd=${add} />
      <${Chosen} files=${files} onChange=${change} />
      ${files.size > 0 && html`<${Options} options=${options} onChange=${setOptions} />`}
    </fieldset>
    ${refusal && html`<p class="notice bad" role="alert">${sentence(refusal.message)}</p>`}
    ${(isCopying || files.size > 0) && !outcome && !refusal && html`<${Loading} height="10rem" label=${translated("Reading the files", "Die Dateien werden gelesen")} />`}
    ${outcome && html`<${Preview} outcome=${outcome} />`}
    <${ProblemNotice} problem=${state.problem} />
    ${outcome?.has_changes &&
    html`<form class="stack confirm" onSubmit=${confirm}>
      ${outcome.bad_row_count > 0 &&
      html`<label><input type="checkbox" required /> ${translated(
        `Leave out ${counted(outcome.bad_row_count, "row")} with errors, and save the rest`,
        `${counted(outcome.bad_row_count, "Zeile", "Zeilen")} mit Fehlern weglassen und den Rest speichern`,
      )}</label>`}
      ${dropped.length > 0 && html`<label><input type="checkbox" required /> ${translated(`Yes, remove more than half of the ${dropped.join(" and the ").toLowerCase()}`, `Ja, mehr als die Hälfte der ${dropped.join(" und der ")} entfernen`)}</label>`}
      <div class="row">
        <button class="primary" disabled=${state.isBusy}>${state.isBusy ? translated("Saving…", "Wird gespeichert…") : translated("Save these changes", "Änderungen speichern")}</button>
        <small>${translated("Nothing is saved before you confirm.", "Vor der Bestätigung wird nichts gespeichert.")}</small>
      </div>
    </form>`}
  <//>`;
}

/** @param {{onAdd: (files: File[]) => void}} props */
function Chooser({ onAdd }) {
  /** @param {{currentTarget: HTMLInputElement}} event */
  function choose({ currentTarget: input }) {
    onAdd([...(input.files ?? [])]);
    // The same file can then be chosen again, after it was corrected.
    input.value = "";
  }
  /** @param {DragEvent} event */
  function drop(event) {
    event.preventDefault();
    onAdd([...(event.dataTransfer?.files ?? [])]);
  }
  return html`<div class="drop stack" onDragOver=${(/** @type {DragEvent} */ event) => event.preventDefault()} onDrop=${drop}>
    <p>${translated(
      "Drop your lists here, as Excel, ODS, CSV or PSA files, and pictures that are named by SKU or barcode.",
      "Listen als Excel-, ODS-, CSV- oder PSA-Dateien hier ablegen, dazu Bilder, die nach Artikelnummer oder Barcode benannt sind.",
    )}</p>
    <div class="row">
      <label class="button">${translated("Choose files", "Dateien wählen")}<input class="for-readers" type="file" multiple onChange=${choose} /></label>
      <label class="button">${translated("Choose a folder", "Ordner wählen")}<input class="for-readers" type="file" webkitdirectory onChange=${choose} /></label>
    </div>
    <small>${translated(
      "A new list takes the place of the old one. Lists that are in none of the files stay as they are.",
      "Eine neue Liste ersetzt die alte. Listen, die in keiner Datei stehen, bleiben unverändert.",
    )}</small>
  </div>`;
}

/** @param {{files: Files, onChange: (files: Files) => void}} props */
function Chosen({ files, onChange }) {
  const pictures = [...files.keys()].filter((name) => PICTURE.test(name));
  const groups = [...files.keys()].filter((name) => !PICTURE.test(name)).map((name) => ({ title: name, names: [name] }));
  if (pictures.length) groups.push({ title: translated(counted(pictures.length, "picture"), counted(pictures.length, "Bild", "Bilder")), names: pictures });
  /** @param {Set<string>} names */
  const remove = (names) => onChange(new Map([...files].filter(([name]) => !names.has(name))));
  return (
    groups.length > 0 &&
    html`<ul class="row" aria-label=${translated("Chosen files", "Gewählte Dateien")}>
      ${groups.map(
        ({ title, names }) =>
          html`<li class="chip set">
            <bdi>${title}</bdi><button aria-label=${translated(`Remove ${title}`, `${title} entfernen`)} onClick=${() => remove(new Set(names))}><${Icon} name="close" /></button>
          </li>`,
      )}
    </ul>`
  );
}

/** @param {{options: Record<string, string>, onChange: (options: Record<string, string>) => void}} props */
function Options({ options, onChange }) {
  return html`<details>
    <summary>${translated("Options, if the files are misread", "Optionen, falls die Dateien falsch gelesen werden")}</summary>
    <div class="fields">
      ${OPTIONS.map(({ name, label, choices }) => {
        /** @param {{currentTarget: HTMLSelectElement}} event */
        const choose = (event) => onChange({ ...options, [name]: event.currentTarget.value });
        return html`<label class="field">
          <span>${label}</span>
          <select value=${options[name] ?? ""} onChange=${choose}>
            ${Object.entries(choices).map(([value, text]) => html`<option value=${value}>${text}</option>`)}
          </select>
        </label>`;
      })}
    </div>
  </details>`;
}
