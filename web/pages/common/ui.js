// The parts from which all pages are built.

import { Problem } from "./api.js";
import { translated } from "./language.js";
import { html, useEffect, useLayoutEffect, useRef, useState } from "./preact.js";

/** @typedef {import("preact").ComponentChildren} Children */

/**
 * Loads a value, and again when `inputs` change. The last value stays until the next has come, so that nothing jumps.
 * A temporary problem is tried again.
 * @template T
 * @param {() => Promise<T>} load
 * @param {unknown[]} inputs
 * @param {unknown} [version] The value is also loaded again when this changes. But a load that is under way ends first,
 * because a slow line would otherwise bring nothing for as long as changes come.
 * @returns {{value?: T, problem?: Problem, isLoading: boolean, reload: () => void}}
 */
export function useLoad(load, inputs, version) {
  const [state, setState] = useState(/** @type {{value?: T, problem?: Problem, isLoading: boolean}} */ ({ isLoading: true }));
  const [round, setRound] = useState(0);
  const reload = () => setRound((round) => round + 1);
  const asked = useRef(version);
  if (!state.isLoading) asked.current = version;
  useEffect(() => {
    let isCurrent = true;
    let timer = 0;
    setState((state) => ({ ...state, isLoading: true }));
    load().then(
      (value) => isCurrent && setState({ value, isLoading: false }),
      (error) => {
        if (!isCurrent) return;
        const problem = Problem.from(error);
        setState(({ value }) => ({ value: problem.isTemporary ? value : undefined, problem, isLoading: false }));
        if (problem.isTemporary) timer = setTimeout(reload, 2000);
      },
    );
    return () => {
      isCurrent = false;
      clearTimeout(timer);
    };
  }, [...inputs, asked.current, round]);
  return { ...state, reload };
}

/**
 * Returns `value` once it has not changed for a moment, so that a search does not ask at each key.
 * @template T
 * @param {T} value
 */
export function useSettled(value) {
  const [settled, setSettled] = useState(value);
  useEffect(() => {
    const timer = setTimeout(() => setSettled(value), 200);
    return () => clearTimeout(timer);
  }, [value]);
  return settled;
}

/** The parameters after `#` in the address. They hold a page's state, so that reloads, links and "back" work. */
export function useHash() {
  const [hash, setHash] = useState(location.hash);
  useEffect(() => {
    const changed = () => setHash(location.hash);
    addEventListener("hashchange", changed);
    return () => removeEventListener("hashchange", changed);
  }, []);
  return new URLSearchParams(hash.slice(1));
}

const ICONS = {
  back: "M15 5l-7 7 7 7",
  next: "M9 5l7 7-7 7",
  check: "M5 12.5l4.5 4.5L19 7.5",
  close: "M6 6l12 12M18 6L6 18",
  camera: "M4 8h3.5L9 5.5h6L16.5 8H20v11H4zM12 10a3.2 3.2 0 100 6.4 3.2 3.2 0 000-6.4",
  pictures: "M4 5h16v14H4zM4 16l5-5 4 4 2.5-2.5L20 17M15.5 9h.01",
  alert: "M12 4l9 16H3zM12 10v4M12 17h.01",
  clock: "M12 4a8 8 0 100 16 8 8 0 000-16M12 8v4l3 2",
  info: "M12 4a8 8 0 100 16 8 8 0 000-16M12 11v5M12 8h.01",
  share: "M12 15V4M8 8l4-4 4 4M5 13v7h14v-7",
};

/** @param {{name: keyof typeof ICONS}} props */
export function Icon({ name }) {
  return html`<svg class="icon" viewBox="0 0 24 24" aria-hidden="true"><path d=${ICONS[name]} /></svg>`;
}

/**
 * Stands in for content that is on its way. It looks unlike an empty list.
 * @param {{height?: string, label?: string}} props
 */
export function Loading({ height, label = translated("Loading", "Lädt") }) {
  return html`<div class="skeleton" role="status" style=${{ height }}><span class="for-readers">${label}</span></div>`;
}

/** @param {{problem?: Problem}} props */
export function ProblemNotice({ problem }) {
  return problem && html`<p class="notice bad" role="alert">${problem.message}</p>`;
}

/**
 * The mark behind which a page has its definitions and caveats.
 * @param {{children: Children}} props
 */
export function HowCounted({ children }) {
  const [isOpen, setOpen] = useState(false);
  const title = translated("How this is counted", "So wird gezählt");
  return html`<button class="plain how-counted" aria-label=${title} title=${title} onClick=${() => setOpen(true)}><${Icon} name="info" /></button>
    ${isOpen && html`<${Dialog} title=${title} onClose=${() => setOpen(false)}>${children}<//>`}`;
}

/**
 * What is known, and what is open, as one bar. Words beside it must say the same.
 * @param {{bad: number, good: number, open: number}} props
 */
export function Tally(props) {
  const parts = Object.entries(props).filter(([, size]) => size > 0);
  return html`<span class="tally" aria-hidden="true">${parts.map(([kind, size]) => html`<i class=${kind} style=${{ flexGrow: size }} />`)}</span>`;
}

/**
 * A modal dialog that is open for as long as it is rendered. Escape and a click beside it call `onClose`.
 * @param {{title: string, onClose: () => void, isWide?: boolean, closeLabel?: string, children?: Children}} props
 */
export function Dialog({ title, onClose, isWide, closeLabel = translated("Close", "Schließen"), children }) {
  const element = useRef(/** @type {HTMLDialogElement | null} */ (null));
  useLayoutEffect(() => {
    const opener = document.activeElement;
    element.current?.showModal();
    return () => void (opener instanceof HTMLElement && opener.focus());
  }, []);
  return html`<dialog ref=${element} class=${isWide && "wide"} aria-label=${title} closedby="any" onClose=${onClose}>
    <div class="stack">
      <div class="row spread">
        <h2>${title}</h2>
        <button class="plain" aria-label=${closeLabel} onClick=${onClose}><${Icon} name="close" /></button>
      </div>
      ${children}
    </div>
  </dialog>`;
}

/**
 * Asks before a change. `onConfirm` gets the fields among the children. If it fails, the dialog stays and says why.
 * @param {{title: string, verb: string, onConfirm: (fields: FormData) => Promise<unknown>, onClose: () => void, besides?: Children, children?: Children}} props
 */
export function Confirm({ title, verb, onConfirm, onClose, besides, children }) {
  const [state, setState] = useState(/** @type {{isBusy?: boolean, problem?: Problem}} */ ({}));
  /** @param {SubmitEvent & {currentTarget: HTMLFormElement}} event */
  const submit = (event) => {
    event.preventDefault();
    setState({ isBusy: true });
    onConfirm(new FormData(event.currentTarget)).then(onClose, (error) => setState({ problem: Problem.from(error) }));
  };
  return html`<${Dialog} title=${title} onClose=${onClose}>
    <form class="stack" onSubmit=${submit}>
      ${children}
      <footer class="stack">
        <${ProblemNotice} problem=${state.problem} />
        <div class="row">
          <button class="primary" disabled=${state.isBusy}>${verb}</button>
          ${besides}
          <button type="button" onClick=${onClose}>${translated("Not now", "Jetzt nicht")}</button>
        </div>
      </footer>
    </form>
  <//>`;
}

/**
 * A link to pass on, as text and as a QR code.
 * @param {{link: Api.Schemas["Link"], label: string}} props
 */
export function QrLink({ link, label }) {
  /** @param {{currentTarget: HTMLInputElement}} event */
  const select = (event) => event.currentTarget.select();
  return html`<img class="qr" alt="QR" src="data:image/svg+xml,${encodeURIComponent(link.qr_svg)}" />
    <input readonly aria-label=${label} value=${link.url} onFocus=${select} />`;
}
