// A line chart over time. It follows the theme and the size of its box, and says in words what it draws.

import uPlot from "../vendor/uplot.js";
import { clock, day, minute, moment } from "./format.js";
import { translated } from "./language.js";
import { html, useEffect, useLayoutEffect, useRef, useState } from "./preact.js";

/** @import { Format } from "./format.js" */

/**
 * @typedef {object} Line
 * @property {string} name
 * @property {(number | null)[]} values One for each time. `null` is a gap.
 * @property {string} [color] A token of base.css, such as `bad`. The default is the next of `series-1` to `series-6`.
 * @property {boolean} [isLimit] Dashed, for a cap or a target.
 * @property {boolean} [isFilled]
 * @property {boolean} [isOffScale] The axis need not reach it.
 */

/**
 * @typedef {object} Props
 * @property {string} label What the chart shows, for those who cannot see it.
 * @property {number[]} times Seconds since 1970, ascending.
 * @property {Line[]} lines
 * @property {Format} format Shows a value.
 * @property {Format} [formatAxis] Shows a value on the axis, if `format` is too long for that.
 * @property {Format} [formatTime] Shows a time. With it, the times are periods: each has a dot, and the ticks are on them.
 * @property {[number, number]} [span] The times at the left and the right edge.
 * @property {number} [topMin] The axis reaches at least this value.
 * @property {boolean} [isZoomed] The axis fits the values, and need not start at 0.
 * @property {number[]} [steps] The distances that ticks of the axis may have, ascending.
 * @property {number} [marker] A time to mark. The legend shows its values, and else the last ones.
 * @property {(time: number, index: number) => void} [onPick] Hears a click on the chart.
 */

const DARK = matchMedia("(prefers-color-scheme: dark)");

/** Whether the theme is dark. A canvas must be drawn again when that changes. */
export function useDark() {
  const [isDark, setDark] = useState(DARK.matches);
  useEffect(() => {
    const changed = () => setDark(DARK.matches);
    DARK.addEventListener("change", changed);
    return () => DARK.removeEventListener("change", changed);
  }, []);
  return isDark;
}

/** Asking the browser for a colour makes it work out all styles anew, so each is asked for once. */
const colors = new Map();

/**
 * The value of a colour of base.css.
 * @param {string} name Such as `accent`.
 * @returns {string}
 */
export function color(name) {
  const key = `${name} ${DARK.matches}`;
  if (!colors.has(key)) colors.set(key, getComputedStyle(document.documentElement).getPropertyValue(`--${name}`).trim());
  return colors.get(key);
}

/**
 * The size of an element's content in pixels; 0 until it is known.
 * @param {{current: Element | null}} element
 */
export function useSize(element) {
  const [size, setSize] = useState({ width: 0, height: 0 });
  useLayoutEffect(() => {
    const observer = new ResizeObserver(([{ contentRect: box }]) => setSize({ width: Math.floor(box.width), height: Math.floor(box.height) }));
    if (element.current) observer.observe(element.current);
    return () => observer.disconnect();
  }, []);
  return size;
}

/** @param {Props} props */
export function Chart(props) {
  const { label, times, lines, format, formatTime = moment, marker, span } = props;
  const box = useRef(/** @type {HTMLElement | null} */ (null));
  const plot = useRef(/** @type {uPlot | null} */ (null));
  const latest = useRef(props);
  latest.current = props;
  const [hovered, setHovered] = useState(/** @type {number | null} */ (null));
  const { width, height } = useSize(box);
  const shape = JSON.stringify([useDark(), width > 0, lines.map((line) => ({ ...line, values: null }))]);
  const data = () => /** @type {uPlot.AlignedData} */ ([times, ...lines.map((line) => line.values)]);

  useLayoutEffect(() => {
    if (!box.current || !width) return undefined;
    const made = new uPlot({ width, height, ...options(latest, setHovered) }, data(), box.current);
    made.over.addEventListener("click", () => {
      const index = made.cursor.idx;
      if (typeof index === "number") latest.current.onPick?.(made.data[0][index], index);
    });
    plot.current = made;
    return () => made.destroy();
  }, [shape]);
  useLayoutEffect(() => plot.current?.setSize({ width, height }), [width, height]);
  useLayoutEffect(() => plot.current?.setData(data()), [times, lines, marker, span]);

  const index = hovered ?? times.findLastIndex((time) => time <= (marker ?? Infinity));
  return html`<figure class="chart ${props.onPick ? "picks" : ""}">
    <div class="plot" ref=${box} role="img" aria-label="${label}. ${lines.map((line) => describe(line, format)).join(" ")}"></div>
    ${hovered !== null && html`<small class="hovered">${formatTime(times[hovered])}</small>`}
    <ul class="legend">
      ${lines.map(
        (line, place) =>
          html`<li title=${line.name}>
            <i class=${line.isLimit ? "dash" : "dot"} style=${{ color: `var(--${tokenOf(line, place)})` }}></i>
            <span>${line.name}</span><b>${format(line.values[index])}</b>
          </li>`,
      )}
    </ul>
  </figure>`;
}

/**
 * @param {Line} line
 * @param {number} place
 */
function tokenOf(line, place) {
  return line.color ?? `series-${(place % 6) + 1}`;
}

/**
 * @param {Line} line
 * @param {Format} format
 */
function describe({ name, values }, format) {
  const known = values.filter((value) => value !== null);
  if (!known.length) return translated(`${name}: no values.`, `${name}: keine Werte.`);
  const [lowest, highest] = [Math.min(...known), Math.max(...known)].map(format);
  return translated(
    `${name}: from ${format(known[0])} to ${format(known.at(-1))}, lowest ${lowest}, highest ${highest}.`,
    `${name}: von ${format(known[0])} auf ${format(known.at(-1))}, Tiefstwert ${lowest}, Höchstwert ${highest}.`,
  );
}

/**
 * @param {{current: Props}} latest
 * @param {(index: number | null) => void} onHover
 * @returns {Omit<uPlot.Options, "width" | "height">}
 */
function options(latest, onHover) {
  const { lines, formatTime, steps } = latest.current;
  const [quiet, rule, ink] = ["quiet", "line", "ink"].map(color);
  const axis = { stroke: () => quiet, font: "11px system-ui, sans-serif", ticks: { show: false }, gap: 4 };
  /** @type {uPlot.Axis} */
  const timeAxis = formatTime
    ? { splits: periodTicks, values: (_, ticks) => ticks.map((tick) => latest.current.formatTime?.(tick) ?? "") }
    : { values: (_, ticks, _axis, _space, step) => ticks.map((tick) => (tick % 86400 ? (step < 60 ? clock : minute) : day)(tick)) };
  return {
    padding: [8, formatTime ? 28 : 14, 0, 0],
    legend: { show: false },
    cursor: { y: false, drag: { x: false, y: false }, points: { size: 7 } },
    tzDate: (seconds) => uPlot.tzDate(new Date(seconds * 1000), "Etc/UTC"),
    scales: {
      x: { range: (_, first, last) => latest.current.span ?? (first < last ? [first, last] : [first - 1, last + 1]) },
      y: {
        range(_, lowest, highest) {
          const { isZoomed, topMin = 0 } = latest.current;
          if (isZoomed && highest !== null) return uPlot.rangeNum(lowest, highest, 0.15, true);
          return [0, uPlot.rangeNum(0, Math.max(highest ?? 0, topMin) || 1, 0.05, true)[1]];
        },
      },
    },
    axes: [
      { ...axis, ...timeAxis, size: 24, gap: 7, space: 64, grid: { show: false } },
      {
        ...axis,
        ...(steps && { incrs: steps }),
        size: 52,
        space: 24,
        grid: { stroke: rule, width: 1 },
        values: (_, ticks) => ticks.map((tick) => (latest.current.formatAxis ?? latest.current.format)(tick)),
      },
    ],
    series: [
      {},
      ...lines.map((line, place) => {
        const stroke = color(tokenOf(line, place));
        return {
          stroke,
          auto: !line.isOffScale,
          width: line.isLimit ? 1.25 : 1.75,
          dash: line.isLimit ? [4 * devicePixelRatio, 4 * devicePixelRatio] : undefined,
          fill: line.isFilled ? `${stroke}22` : undefined,
          points: { show: Boolean(formatTime) && !line.isLimit, size: 5, fill: stroke },
        };
      }),
    ],
    hooks: {
      setCursor: [(plot) => onHover(plot.cursor.idx ?? null)],
      draw: [
        (plot) => {
          const { marker } = latest.current;
          const x = marker === undefined ? -1 : plot.valToPos(marker, "x", true);
          if (x < plot.bbox.left) return;
          plot.ctx.fillStyle = ink;
          plot.ctx.fillRect(x, plot.bbox.top, devicePixelRatio, plot.bbox.height);
        },
      ],
    },
  };
}

/**
 * As many of the periods as there is room to name.
 * @param {uPlot} plot
 */
function periodTicks(plot) {
  const times = Array.from(plot.data[0]);
  const every = Math.ceil((times.length * 76) / plot.width);
  return times.filter((_, place) => (times.length - 1 - place) % every === 0);
}
