// Charts of a figure over the last periods.

import { Chart } from "../common/chart.js";
import { translated } from "../common/language.js";
import { html } from "../common/preact.js";
import { Loading, ProblemNotice, useLoad } from "../common/ui.js";
import { go } from "./address.js";
import { figureTitle, formatsOf, titleOf, visitsOf, weightOf } from "./figures.js";
import { ask } from "./insight.js";
import { TREND, axisOf, firstDay } from "./periods.js";
import { DIMENSIONS, FIGURES } from "./words.js";

/** @import { Line } from "../common/chart.js" */
/** @import { Answer, Question, Row } from "./insight.js" */

/** Most lines of a chart. There are as many colours. */
const LINES_MAX = 6;
/** Most groups whose periods are loaded in one call. Of more, each line is loaded alone. */
const GROUPS_MAX = 300;

/**
 * The same question for the periods of a chart.
 * @param {Question} question
 */
export function overTime(question) {
  return { ...question, from: firstDay(question.period, question.to, 1 - TREND) };
}

/**
 * One figure of all stores together. A click on a period shows its visits.
 * @param {{question: Question, rows: Row[], name: string}} props
 */
export function Trend({ question, rows, name }) {
  const { periods, ...axis } = axisOf(question.period, question.to, rows);
  const inOrder = periods.map((period) => rows.find((row) => row.period === period));
  const title = figureTitle(name, question.filters);
  /** @type {Line[]} */
  const lines = [{ name: title, values: inOrder.map((row) => row?.figures[name]?.value ?? null) }];
  const targets = inOrder.map((row) => row?.figures[name]?.target ?? null);
  if (targets.some((target) => target !== null)) lines.push({ name: translated("Target", "Ziel"), values: targets, color: "quiet", isLimit: true });
  /** @type {(time: number, index: number) => void} */
  const pick = (_, index) => {
    const row = inOrder[index];
    if (row?.figures[name]) go(visitsOf({ question: { ...question, from: row.period, to: row.period }, row, name }));
  };
  const formats = formatsOf(name, question.filters.currency);
  return html`<${Chart} label=${translated(`${title} by ${question.period}`, `${title} nach ${question.period === "week" ? "Woche" : "Monat"}`)} lines=${lines} isZoomed onPick=${pick} ...${axis} ...${formats} />`;
}

/**
 * One figure with a line for each group; of many groups, for those that changed most.
 * @param {{question: Question, groups: Answer, name: string}} props
 */
export function GroupTrends({ question, groups, name }) {
  const by = groups.by.filter((dimension) => dimension !== "currency");
  const measured = groups.rows.filter((row) => row.figures[name]);
  const isAll = measured.length <= LINES_MAX;
  const shown = isAll ? measured : measured.toSorted((one, other) => weightOf(other, name) - weightOf(one, name)).slice(0, LINES_MAX);
  const { value: rows, problem } = useLoad(async () => {
    const keys = groups.total > GROUPS_MAX ? shown.map((row) => row.key) : [{}];
    const answers = await Promise.all(keys.map((key) => ask(overTime(question), { ...key, by: by.join(), compare: "false" })));
    return answers.flatMap((answer) => answer.rows).sort((one, other) => other.period.localeCompare(one.period));
  }, []);
  const title = translated(
    `${FIGURES[name].title} by ${by.map((dimension) => DIMENSIONS[dimension].toLowerCase()).join(" and ")}`,
    `${FIGURES[name].title} nach ${by.map((dimension) => DIMENSIONS[dimension]).join(" und ")}`,
  );
  const hasChanges = shown.some((row) => weightOf(row, name));

  /** @param {Row[]} rows */
  function chart(rows) {
    const { periods, ...axis } = axisOf(question.period, question.to, rows);
    const lines = shown.map((group) => {
      const own = rows.filter((row) => by.every((dimension) => row.key[dimension] === group.key[dimension]));
      const text = titleOf(group, by);
      const isAmbiguous = shown.some((other) => other !== group && titleOf(other, by) === text);
      return {
        name: isAmbiguous ? `${text} (${by.map((dimension) => group.key[dimension]).join(", ")})` : text,
        values: periods.map((period) => own.find((row) => row.period === period)?.figures[name]?.value ?? null),
      };
    });
    return html`<${Chart} label=${title} lines=${lines} isZoomed ...${axis} ...${formatsOf(name, question.filters.currency)} />`;
  }

  return html`<section class="card">
    <header>
      <h2>${title}</h2>
      ${!isAll && html`<small>${hasChanges ? translated(`The ${LINES_MAX} that changed most`, `Die ${LINES_MAX} mit der größten Veränderung`) : translated(`The first ${LINES_MAX}`, `Die ersten ${LINES_MAX}`)}</small>`}
    </header>
    <${ProblemNotice} problem=${problem} />
    ${!shown.length ? html`<p class="empty">${FIGURES[name].absent}</p>` : rows ? chart(rows) : html`<${Loading} height="var(--plot-height)" />`}
  </section>`;
}
