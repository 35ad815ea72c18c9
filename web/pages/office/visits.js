// The visits behind a figure, and the report of one visit. Both are dialogs with an address of their own.

import { api, withPerson } from "../common/api.js";
import { counted } from "../common/format.js";
import { language, translated } from "../common/language.js";
import { html, useState } from "../common/preact.js";
import { Table } from "../common/table.js";
import { Confirm, Dialog, Loading, ProblemNotice, useLoad } from "../common/ui.js";
import { forgetImages, photoUrl } from "../report/photos.js";
import { ReportView } from "../report/report.js";
import { decode, go, link, only } from "./address.js";
import { figureTitle, nameOf } from "./figures.js";
import { ask, forgetAnswers } from "./insight.js";
import { dayName, isDay, periodName } from "./periods.js";
import { CutNotice, Download, Name, figureColumn, pageOf } from "./tables.js";
import { DIMENSIONS, FIGURES, VIEWS } from "./words.js";

/** @import { Ask, Column } from "../common/table.js" */
/** @import { Question, Row } from "./insight.js" */

const BY = "visit,day,store";

/** @param {{encoded: string}} props What `visitsOf` has put into the address. */
export function Visits({ encoded }) {
  const values = decode(encoded);
  const { view = "", from = "", to = "", figure = "" } = values;
  const isView = Object.entries(VIEWS).some(([name, { list }]) => view === name || view === list?.view);
  const close = () => go({ visits: undefined });
  if (!isView || !Object.hasOwn(FIGURES, figure) || !isDay(from) || !isDay(to) || from > to) {
    return html`<${Dialog} title=${translated("Visits", "Besuche")} onClose=${close}><p class="notice warn">${translated("This link is incomplete. Choose the figure again.", "Dieser Link ist unvollständig. Bitte die Kennzahl neu wählen.")}</p><//>`;
  }
  const filters = only(values, [...Object.keys(DIMENSIONS), "own", "currency"]);
  const question = { view, period: values.period === "week" ? "week" : "month", from, to, filters };
  return html`<${Dialog} title=${translated(`Visits behind “${figureTitle(figure, filters)}”`, `Besuche zu „${figureTitle(figure, filters)}“`)} isWide onClose=${close}>
    <${VisitTable} key=${encoded} question=${question} name=${figure} />
  <//>`;
}

/** @param {{question: Question, name: string}} props */
function VisitTable({ question, name }) {
  const { period, from, to, filters } = question;
  const fixed = Object.keys(only(filters, Object.keys(DIMENSIONS)));
  const { value, problem } = useLoad(async () => {
    const named = fixed.filter((dimension) => ["store", "product"].includes(dimension));
    const [answer, group] = await Promise.all([ask(question, { by: BY }), named.length ? ask(question, { by: named.join(), compare: "false" }) : undefined]);
    // A visit without the figure did not count for it: it did not check this, or a later visit did.
    return { answer, rows: answer.rows.filter((row) => row.figures[name]), names: group?.rows[0]?.names ?? {} };
  }, []);
  if (!value) return problem ? html`<${ProblemNotice} problem=${problem} />` : html`<${Loading} height="24rem" />`;

  const { answer, rows, names } = value;
  const key = /** @type {Row["key"]} */ (filters);
  /** @type {Column<Row>[]} */
  const columns = [
    { title: translated("Store", "Markt"), sort: "store", cell: (row) => html`<${Name} row=${row} dimension="store" href=${link({ visit: row.key.visit })} />` },
    { title: translated("Day", "Tag"), sort: "day", cell: (row) => html`<span class="day">${dayName(row.key.day)}</span>` },
    figureColumn(question, name, figureTitle(name, filters), true),
  ];
  return html`<div class="row spread">
      <p class="quiet">
        <bdi>${[periodName(period, from, to), ...fixed.map((dimension) => nameOf({ key, names }, dimension))].join(" · ")}</bdi><br />
        ${translated(
          `${counted(rows.length, "visit")} counted. Choose a store to see the report and the photos.`,
          `${counted(rows.length, "Besuch", "Besuche")} gezählt. Ein Klick auf einen Markt zeigt Bericht und Fotos.`,
        )}
      </p>
      <${Download} question=${question} more=${{ by: BY }} />
    </div>
    <${CutNotice} answer=${answer} />
    <${Table}
      label=${translated("visits", "Besuche")}
      columns=${columns}
      load=${(/** @type {Ask} */ ask) => pageOf(rows, ask)}
      rowKey=${(/** @type {Row} */ row) => row.key.visit}
      order=${{ sort: name, descending: FIGURES[name].better < 0 || ["highest", "done"].includes(name) }}
      hasSearch=${rows.length > 8}
      limit=${8}
      empty=${translated("No visit counted for this figure.", "Für diese Kennzahl zählte kein Besuch.")}
    />`;
}

/** @param {string} id */
function loadVisit(id) {
  return Promise.all([api("GET /v1/visits/{id}/report", { id, language }), api("GET /v1/visits/{id}/photos", { id })]);
}

/** @param {{id: string, canChange?: boolean}} props */
export function Visit({ id, canChange }) {
  const { value: [report, { photos }] = [undefined, { photos: [] }], problem, reload } = useLoad(() => loadVisit(id), []);
  const corrected = () => {
    forgetAnswers();
    reload();
  };
  const gone = id.startsWith("invented-")
    ? translated("This visit is invented, so it has no report and no photos.", "Dieser Besuch ist erfunden und hat deshalb weder Bericht noch Fotos.")
    : translated(
      "The report and the photos of this visit are no longer kept. Its figures still count, unless it was deleted.",
      "Bericht und Fotos dieses Besuchs sind nicht mehr gespeichert. Seine Kennzahlen zählen weiter, sofern er nicht gelöscht wurde.",
    );
  const deleted = photos.filter((photo) => photo.state === "deleted").length;
  const title = report ? report.store.name || report.store.store || translated("Visit", "Besuch") : translated("Visit", "Besuch");
  return html`<${Dialog} title=${title} isWide=${problem?.status !== 404} onClose=${() => go({ visit: undefined })}>
    ${problem?.status === 404 ? html`<p class="notice">${gone}</p>` : html`<${ProblemNotice} problem=${problem} />`}
    ${!report && !problem && html`<${Loading} height="24rem" />`}
    ${report &&
    html`<p class="quiet">${translated(`Visit of ${dayName(report.day)}`, `Besuch vom ${dayName(report.day)}`)}</p>
      ${deleted > 0 && html`<p class="notice">${translated(
        `${counted(deleted, "photo")} of this visit ${deleted === 1 ? "is" : "are"} no longer kept.`,
        `${counted(deleted, "Foto")} dieses Besuchs ${deleted === 1 ? "ist" : "sind"} nicht mehr gespeichert.`,
      )}</p>`}
      <div lang=${language}><${ReportView} key=${deleted} report=${report} showsLast onCorrected=${canChange ? corrected : undefined} /></div>
      ${canChange && html`<${DeletePhoto} visit=${id} photos=${photos.toSorted((photo, other) => (photo.id < other.id ? -1 : 1))} onDeleted=${reload} />`}`}
  <//>`;
}

/** @param {{visit: string, photos: {id: string, state: string, bytes: number | null}[], onDeleted: () => void}} props The photos are in the order of the report. */
function DeletePhoto({ visit, photos, onDeleted }) {
  const [isOpen, setOpen] = useState(false);
  const kept = [...photos.entries()].filter(([, photo]) => photo.bytes && photo.state !== "deleted");
  const remove = (/** @type {FormData} */ fields) => api("DELETE /v1/visits/{id}/photos/{photo}", { id: visit, photo: String(fields.get("photo")) }).then(forgetImages).then(onDeleted);
  return html`${kept.length > 0 && html`<div><button onClick=${() => setOpen(true)}>${translated("Delete a photo", "Foto löschen")}</button></div>`}
    ${isOpen &&
    html`<${Confirm} title=${translated("Delete a photo", "Foto löschen")} verb=${translated("Delete", "Löschen")} onConfirm=${remove} onClose=${() => setOpen(false)}>
      <p>${translated(
        "Its crops and what was learnt from them go too. The figures stay. This cannot be undone.",
        "Auch seine Ausschnitte und das daraus Gelernte werden gelöscht. Die Kennzahlen bleiben. Das lässt sich nicht rückgängig machen.",
      )}</p>
      <div class="row">
        ${kept.map(([at, { id }]) => html`<label class="row"><input type="radio" name="photo" required value=${id} /><img loading="lazy" alt=${translated(`Photo ${at + 1}`, `Foto ${at + 1}`)} src=${withPerson(`${photoUrl(visit, id)}?size=tiny`)} /></label>`)}
      </div>
    <//>`}`;
}
