// The numbers of the charts. The server is asked once, and live frames are added here, so open pages cost it nothing more.

import { api } from "../common/api.js";
import { epoch } from "../common/format.js";
import { useEffect, useMemo, useRef, useState } from "../common/preact.js";
import { useLoad } from "../common/ui.js";
import { rfc3339, shownEnvironment } from "./view.js";

/** @import { Frame } from "./types.js" */

/** Steps that a range is divided into. */
const POINTS = 300;
/** The shortest time that the charts span, in seconds. */
const SPAN_MIN = 60;
/** After a longer pause between frames, in seconds of real time, the page asks the server what it has missed. */
const PAUSE_MAX = 5;

/** @typedef {(number | null)[]} Column */
/** @typedef {{first: number, step: number, times: number[], columns: Record<string, Column>}} Series */

/** The prefix of a column that has a pool's spot price as a share of its on-demand price. */
export const SPOT = "spot:";

/**
 * The series that end at `to`, or else follow the live frames.
 * @param {Frame} live
 * @param {number} range In seconds.
 * @param {number | undefined} to
 */
export function useSeries(live, range, to) {
  const now = epoch(live.at);
  const end = to ?? now;
  const [first, setFirst] = useState(-Infinity);
  const [pauses, setPauses] = useState(0);
  // A young cluster fills only a part of the range, and gets finer steps. They double as it grows older.
  const seconds = Math.min(range, SPAN_MIN * 2 ** Math.ceil(Math.log2(Math.max(1, (end - first) / SPAN_MIN))));
  const load = async () => parse(await api("GET /v1/map/series", { environment: shownEnvironment(), seconds, to: to ? rfc3339(to) : undefined, points: POINTS }), now);
  const { value: loaded, problem } = useLoad(load, [seconds, to, pauses]);
  useEffect(() => loaded && setFirst(loaded.first), [loaded]);

  const before = useRef(now);
  useEffect(() => {
    if (!to && Math.abs(now - before.current) > PAUSE_MAX * live.clock_rate) setPauses((pauses) => pauses + 1);
    before.current = now;
  }, [now]);

  const grown = useMemo(() => ({ series: loaded }), [loaded]);
  const series = useMemo(() => {
    if (grown.series && !to) grown.series = add(grown.series, live);
    return grown.series;
  }, [grown, to ?? live]);
  const start = Math.min(end - SPAN_MIN, Math.max(end - range, series?.first ?? -Infinity));
  return { series, problem, span: /** @type {[number, number]} */ ([start, end]) };
}

/**
 * @param {Api.Schemas["MapSeries"]} answer The other fields are columns.
 * @param {number} now
 * @returns {Series}
 */
function parse({ first, at, spot, ...columns }, now) {
  const prices = Object.fromEntries(Object.entries(spot).map(([id, column]) => [SPOT + id, column]));
  return { first: first ? epoch(first) : now, step: at[1] - at[0] || 1, times: at, columns: { ...columns, ...prices } };
}

/**
 * Adds a frame as the server would: each step keeps its peak.
 * @param {Series} series
 * @param {Frame} frame
 * @returns {Series}
 */
function add(series, frame) {
  const time = epoch(frame.at) - (epoch(frame.at) % series.step);
  const last = series.times.at(-1) ?? 0;
  if (time < last) return series;
  /** @type {Record<string, number | null>} */
  const values = { ...frame.load, ...frame.cost, threshold: frame.threshold?.high ?? null };
  for (const { id, market, price, on_demand_price: full, machines } of frame.pools) {
    if (market === "spot" && price && full && (machines || SPOT + id in series.columns)) values[SPOT + id] = price / full;
  }
  const times = time === last ? series.times : [...series.times, time];
  const kept = (/** @type {any[]} */ column) => column.slice(-(POINTS + 2));
  /** @param {string} name */
  function grow(name) {
    const column = series.columns[name] ?? series.times.map(() => null);
    const [old, value] = [time === last ? (column.at(-1) ?? null) : null, values[name] ?? null];
    const peak = old === null || value === null ? (old ?? value) : Math.max(old, value);
    return [name, kept([...column.slice(0, times.length - 1), peak])];
  }
  return { ...series, times: kept(times), columns: Object.fromEntries(Object.keys({ ...series.columns, ...values }).map(grow)) };
}
