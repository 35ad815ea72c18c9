// The JSON of the map's routes. `scheduler/api/src/map.rs` explains each field.

/**
 * @typedef {object} Frame
 * @property {string} at
 * @property {string | null} environment
 * @property {number} clock_rate
 * @property {string} server
 * @property {number | null} stale_seconds
 * @property {boolean} has_leader
 * @property {Load} load
 * @property {number} jobs
 * @property {Delays} [delays] Older servers lack it.
 * @property {Cost} cost
 * @property {string | null} mode
 * @property {{high: number, low: number} | null} threshold
 * @property {{kind: string, since: string, words: string}[]} holds
 * @property {{state: string, reasons: string[]} | null} [verdict] Older servers lack it.
 * @property {Record<"part" | "why" | "retry_at", string>[]} [avoided] Older servers lack it.
 * @property {Region[]} regions
 * @property {{id: string, address: string, role: string, silent: string | null}[]} servers
 * @property {Pool[]} pools
 * @property {{name: string, load: Load, jobs: number, delays?: Delays, today_usd: number, today_usd_max: number | null}[]} environments
 * @property {Decision[]} decisions
 */

/**
 * @typedef {Record<"waiting" | "running" | "late" | "oldest_seconds" | "workers" | "machines" | "usd_per_hour", number>
 *   & {deadline_seconds: number | null}} Load
 * @typedef {Record<"reps_waiting" | "late_today" | "failed_today", number>} Delays
 * @typedef {Record<"hour_usd" | "hour_usd_max" | "today_usd_max" | "machines_max", number | null> & {today_usd: number}} Cost
 * @typedef {{name: string, place: {city: string, latitude: number, longitude: number} | null, load: Load}} Region
 * @typedef {Record<"id" | "region" | "zone" | "instance_type" | "market" | "state", string>
 *   & Record<"price" | "on_demand_price", number | null>
 *   & {machines: number, states: Record<string, number>, usd_per_hour: number, why: string | null}} Pool
 * @typedef {Record<"id" | "at" | "by" | "what" | "words", string>
 *   & {reasons: string[], rejected: {pool: string, usd_per_thousand: number, why: string} | null}} Decision
 * @typedef {Record<"id" | "name" | "environment" | "recogniser" | "state" | "opened_at", string>
 *   & Record<"photos" | "waiting" | "running" | "failed" | "late" | "usd", number> & {deadline_at: string | null}} Job
 * @typedef {Record<"id" | "state" | "region" | "since", string> & Record<"pool" | "market", string | null>
 *   & Record<"slots" | "running", number> & Record<"price" | "usd", number | null>} Worker
 * @typedef {{title: string, sentences: string[], decisions: Decision[], links: {kind: string, id: string}[]}} Story
 */

export {};
