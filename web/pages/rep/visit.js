// One visit: its photos until the rep presses Done, and then its report.

import { api, endpoint, path } from "../common/api.js";
import { watch } from "../common/events.js";
import { dayAndTime, language, longDate } from "../common/language.js";
import { html, useEffect, useRef, useState } from "../common/preact.js";
import { Dialog, Icon, Loading, QrLink, useLoad } from "../common/ui.js";
import { photoUrl } from "../report/photos.js";
import { ReportView } from "../report/report.js";
import { texts as reportTexts } from "../report/texts.js";
import { CameraButton, addPhotos } from "./camera.js";
import { forget, recall, remember, useCopy } from "./copies.js";
import { enqueue, settle, useChanges } from "./outbox.js";
import { PhotoGrid, ScenePicker, currentPhotos, isBad, isSettled } from "./photos.js";
import { Screen } from "./screen.js";
import { isRefused } from "./sender.js";
import { storeName } from "./stores.js";
import { discardAll } from "./stranded.js";
import { texts } from "./texts.js";

/** @import { Problem } from "../common/api.js" */
/** @import { Change, Draft } from "./outbox.js" */
/** @typedef {Api.Schemas["VisitEvent"]} State */

/**
 * The visit as the server knows it, kept current by its events.
 * @param {string} id
 * @param {boolean} exists False while the visit is only in the outbox.
 */
function useVisit(id, exists) {
  const { url } = endpoint("GET /v1/visits/{id}/events", { id, language });
  const [live, setLive] = useState(/** @type {{state?: State, problem?: Problem, isGone?: boolean}} */ ({}));
  const copy = useLoad(() => /** @type {Promise<State | undefined>} */ (recall(url)), []);
  useEffect(() => {
    if (!exists) return undefined;
    return watch(url, {
      onEvent(/** @type {State} */ state) {
        setLive({ state });
        remember(url, state);
      },
      onProblem(problem) {
        // The visit is deleted, or not hers any more. Its report and photos leave the phone too.
        if (problem.isRefusal) forget(path`/v1/visits/${id}/`);
        setLive((live) => (problem.isRefusal ? { problem, isGone: true } : { ...live, problem }));
      },
      stateUrl: endpoint("GET /v1/visits/{id}/state", { id, language }).url,
      pollMs: 2000,
      silenceMs: 25_000,
    });
  }, [exists]);
  return { state: live.isGone ? undefined : (live.state ?? copy.value), problem: live.problem, isGone: live.isGone };
}

/** @param {{id: string}} props */
export function Visit({ id }) {
  const changes = useChanges().filter((change) => change.visit === id);
  const opening = changes.find((change) => change.kind === "open");
  const { state, problem, isGone } = useVisit(id, opening?.isConfirmed ?? !opening);
  const [storing, setStoring] = useState(0);
  const [failures, setFailures] = useState(/** @type {string[]} */ ([]));
  const [dialog, setDialog] = useState("");
  const [chosenScene, setScene] = useState(/** @type {string | undefined} */ (undefined));
  const [overruled, setOverruled] = useState(/** @type {Change[]} */ ([]));

  const isDone = changes.some((change) => change.kind === "done") || ["working", "complete"].includes(state?.visit.state ?? "");
  const isReady = isDone && state?.visit.state === "complete";
  // Once there is a report, it stays on the screen while a later photo is read.
  const version = useRef("");
  if (isReady) version.current = state.version;
  const reportUrl = path`/v1/visits/${id}/report?language=${language}`;
  const loadReport = () => api("GET /v1/visits/{id}/report", { id, language });
  const loaded = useCopy(version.current && reportUrl, version.current, loadReport);
  const report = (state && loaded.value) || undefined;
  // The progress, and then the first task, stand at the top.
  useEffect(() => scrollTo(0, 0), [isDone, !report]);
  const photos = currentPhotos(state?.photos ?? [], changes);
  const unsettled = photos.filter((photo) => !isSettled(photo));
  // Before Done, a preliminary report shows what the photos cover. It is loaded only when all of them are read.
  const settled = useRef("");
  if (state && !unsettled.length) settled.current = photos.some((photo) => photo.state === "good") ? state.version : "";
  const loadProgress = async () => (settled.current && !isDone ? loadReport() : undefined);
  const { value: progress } = useLoad(loadProgress, [!settled.current, isDone], settled.current);
  // A phone may load the page again while its camera is open.
  const scene = chosenScene ?? photos.filter((photo) => photo.scene !== "close-up").at(-1)?.scene ?? "";

  /** @type {(draft: Omit<Draft, "visit">) => void} */
  const save = (draft) => void enqueue({ visit: id, ...draft });
  /** @type {(photo?: string) => Change | undefined} The server lacks such a photo, so it can neither replace nor delete it. */
  const refusedPhoto = (photo) => changes.find((change) => change.kind === "photo" && change.subject === photo && isRefused(change));
  /** @type {(files: File[], replaces?: string, shows?: string) => Promise<void>} */
  const add = async (files, replaces, shows = scene) => {
    setFailures([]);
    setStoring((count) => count + files.length);
    const refused = refusedPhoto(replaces);
    const about = refused ?? { replaces, scene: replaces ? undefined : shows };
    const failed = await addPhotos(id, files, about.replaces, about.scene);
    if (refused && files.length > failed.length) settle(refused, false);
    setFailures((earlier) => [...earlier, ...failed]);
    setStoring((count) => count - files.length);
    if (failed.length > 0) scrollTo(0, 0);
  };
  const remove = (/** @type {string} */ subject) => {
    const refused = refusedPhoto(subject);
    if (refused) settle(refused, false);
    else save({ kind: "remove", method: "DELETE", url: photoUrl(id, subject), subject });
  };
  const finish = () => {
    setDialog("");
    save({ kind: "done", ...endpoint("POST /v1/visits/{id}/done", { id }) });
  };
  const cancel = async () => {
    if (!confirm(texts.reallyCancel)) return;
    discardAll(id);
    await enqueue({ visit: id, kind: "cancel", ...endpoint("POST /v1/visits/{id}/cancel", { id }) });
    location.replace("#");
  };
  /** @type {(subject: string, verdict: string, place?: number) => void} */
  const answer = (subject, verdict, place) => {
    /** @satisfies {Api.Schemas["NewAnswer"]} */
    const json = place ? { verdict, place, revision: report?.revision } : { verdict };
    save({ kind: "answer", ...endpoint("PUT /v1/visits/{id}/answers/{action}", { id, action: subject }), json, subject });
  };
  const retakeButton = (/** @type {string | undefined} */ photo) =>
    html`<${CameraButton} class="primary" onFiles=${(/** @type {File[]} */ files) => add(files, photo)}>
      <${Icon} name="camera" />${texts.takeAgain}
    <//>`;
  const addButton = (/** @type {string} */ shows) =>
    html`<${CameraButton} class=${shows === "close-up" ? "" : "primary"} onFiles=${(/** @type {File[]} */ files) => (setScene(scene), add(files, undefined, shows))}>
      <${Icon} name="camera" />${shows === "close-up" ? reportTexts.closeUp : texts.photographIt}
    <//>`;
  const answers = changes.filter((change) => change.kind === "answer" && !isRefused(change) && !overruled.includes(change));
  // A correction may withdraw answers, so from then on only the report knows those that were sent.
  const corrected = () => setOverruled(changes.filter((change) => change.isConfirmed));
  // A gap has several ids, so the map must have the latest answer last.
  const latest = answers.filter((change, at) => answers.slice(at + 1).every((later) => later.subject !== change.subject));
  const verdicts = new Map(latest.map((change) => [String(change.subject), change.json?.verdict]));

  const buttons = isDone
    ? html`<${CameraButton} onFiles=${add}><${Icon} name="camera" />${texts.addPhoto}<//>
        <button disabled=${!report} onClick=${() => setDialog("share")}><${Icon} name="share" />${texts.share}</button>`
    : html`<${CameraButton} class="square" isGallery label=${texts.fromGallery} onFiles=${add}><${Icon} name="pictures" /><//>
        <${CameraButton} class="primary" onFiles=${add}><${Icon} name="camera" />${texts.takePhoto}<//>
        <button disabled=${!photos.length || storing > 0} onClick=${photos.some(isBad) ? () => setDialog("bad") : finish}>
          <${Icon} name="check" />${texts.done}
        </button>`;
  const scenePicker = html`<${ScenePicker} scene=${scene} onChoose=${setScene} />`;
  const { store, date } = state?.visit ?? opening?.json ?? {};
  return html`<${Screen} title=${report?.store.name || state?.visit.store_name || (store ? storeName(store) : texts.visit)} subtitle=${date && longDate(date)}
    problem=${problem ?? loaded.problem} options=${!isDone && scenePicker} buttons=${buttons}>
    ${failures.map((failure) => html`<p class="notice bad" role="alert">${failure}</p>`)}
    ${!report && state?.visit.unknown_store && html`<p class="notice warn">${texts.unknownStore}</p>`}
    ${!isDone && state?.visit.state === "partial" && html`<p class="notice warn">${texts.leftOpen}</p>`}
    ${state?.visit.held_until && html`<p class="notice info">${texts.asleep(dayAndTime(state.visit.held_until))}</p>`}
    ${isDone && !isGone && (!report || unsettled.length > 0) &&
    html`<p class="notice info" role="status">${texts.reading(photos.length - unsettled.length, photos.length)}</p>`}
    ${report
      ? html`<${ReportView} report=${report} verdicts=${verdicts} onAnswer=${answer} onCorrected=${corrected} retakeButton=${retakeButton} addButton=${addButton} />`
      : state || opening || photos.length
        ? html`<${PhotoGrid} visit=${id} photos=${photos} storing=${storing} retakeButton=${retakeButton} onRemove=${isDone ? undefined : remove} />`
        : !problem && html`<${Loading} label=${texts.loading} height="12rem" />`}
    ${state && progress && !report && html`<${ReportView} isProgress report=${progress} verdicts=${verdicts} onAnswer=${answer} addButton=${addButton} />`}
    ${!isDone && !isGone && !storing && (state?.visit.state !== "partial" || !photos.length) && html`<button class="plain" onClick=${cancel}>${texts.cancelVisit}</button>`}
    ${isDone && !isGone && html`<div class="stack"><small>${texts.furtherPhotos}</small>${scenePicker}</div>`}
    ${dialog === "share" && html`<${Share} visit=${id} onClose=${() => setDialog("")} />`}
    ${dialog === "bad" &&
    html`<${Dialog} title=${texts.badPhotos} closeLabel=${texts.close} onClose=${() => setDialog("")}>
      <p>${texts.badPhotosWhy}</p>
      <div class="choices">
        <button onClick=${finish}>${texts.finishAnyway}</button>
        <button class="primary" onClick=${() => setDialog("")}>${texts.backToPhotos}</button>
      </div>
    <//>`}
  <//>`;
}

/** @param {{visit: string, onClose: () => void}} props */
function Share({ visit, onClose }) {
  const { value: link, problem } = useLoad(() => api("POST /v1/visits/{id}/shares", { id: visit }, { json: {} }), []);
  const send = () => navigator.share({ url: link?.url }).then(onClose, () => {});
  return html`<${Dialog} title=${texts.share} closeLabel=${texts.close} onClose=${onClose}>
    ${link
      ? html`<p>${texts.shareUntil(longDate(link.expires_at.slice(0, 10)))}</p>
          <${QrLink} link=${link} label="Link" />
          ${"share" in navigator && html`<button class="primary" onClick=${send}>${texts.send}</button>`}`
      : problem
        ? html`<p class="notice warn">${problem.isTemporary ? texts.offline : problem.message}</p>`
        : html`<${Loading} label=${texts.loading} height="20rem" />`}
  <//>`;
}
