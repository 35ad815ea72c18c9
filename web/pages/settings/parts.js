// The parts of which each setting is made.

import { translated } from "../common/language.js";
import { html, useState } from "../common/preact.js";
import { Confirm, Loading, ProblemNotice } from "../common/ui.js";

/** @import { Problem } from "../common/api.js" */
/** @import { Children } from "../common/ui.js" */

/** @param {{title: string, problem?: Problem, children?: Children}} props */
export function Card({ title, problem, children }) {
  return html`<section class="card stack" aria-label=${title}>
    <h2>${title}</h2><${ProblemNotice} problem=${problem} />${children ?? (!problem && html`<${Loading} />`)}
  </section>`;
}

/**
 * A button that opens a form.
 * @param {{title: string, verb?: string, onConfirm: (fields: FormData) => Promise<unknown>, children?: Children}} props
 */
export function Change({ verb = translated("Save", "Speichern"), ...form }) {
  const [isOpen, setOpen] = useState(false);
  return html`<button onClick=${() => setOpen(true)}>${form.title}</button>${isOpen && html`<${Confirm} ...${form} verb=${verb} onClose=${() => setOpen(false)} />`}`;
}

/** @param {{label: string} & Record<string, unknown>} props The others are those of the input. */
export function Field({ label, ...input }) {
  return html`<label class="field"><span>${label}</span><input autocomplete="off" autocapitalize="none" ...${input} /></label>`;
}

/** @param {{label: string, secret?: string}} props */
export function Secret({ label, secret }) {
  return secret && html`<${Field} label=${label} readonly value=${secret} /><p class="notice good" role="status">${translated("Copy it now. It is not shown again.", "Bitte jetzt kopieren. Der Wert wird nicht noch einmal angezeigt.")}</p>`;
}
