// The parts of a report that the pages show. docs/shelf-report.schema.json describes all of it.

/**
 * @typedef {[number, number, number, number]} Box Left, top, right and bottom in pixels.
 * @typedef {{photo: number, box: Box}} Region
 * @typedef {{verdict: string}} Answer
 * @typedef {{id: string, text: string, answer?: Answer}} Item
 * @typedef {Item & {sku: string, photo?: number, box?: Box, to?: Region}} Action
 * @typedef {Item & {sku: string, places: Region[]}} Question
 * @typedef {Item & {photo: number}} Retake
 * @typedef {{count: number, of: number, share: number}} Ratio
 * @typedef {{box: Box, sku?: string, brand?: string, confidence: number, duplicate_of?: object}} Facing
 * @typedef {{job: number, task: number, id?: string, scene?: string, shelf: {width: number, height: number, facings: Facing[]} | null}} Photo
 * @typedef {{found: number, open: number, missing: number, of: number}} Stock Counts of must-stock products.
 * @typedef {Stock & {unanswered: number, score_at_least: number | null}} Findings
 */

/**
 * @typedef {object} Report
 * @property {string} visit
 * @property {{store: string, name: string}} store
 * @property {string} day
 * @property {number} revision
 * @property {boolean} complete
 * @property {boolean} all_checked
 * @property {{text: string}[]} warnings
 * @property {Action[]} actions
 * @property {Question[]} questions
 * @property {Retake[]} retakes
 * @property {Record<string, Ratio | null> & {perfect_store: number | null, perfect_store_at_least?: number | null}} figures
 * @property {{total: number, present: number, missing: number}} [must_stock]
 * @property {{photographed: {scene: string}[]}} [sections]
 * @property {string} [checked_as]
 * @property {{category: string, kind: string, name: string, facings: Ratio, target?: number, doubtful?: number, uncertain: boolean}[]} shares
 * @property {{name: string, sku: string, why: string, cause?: string}[]} not_checked
 * @property {{name: string, sku: string, why: string}[]} prices_not_checked
 * @property {string[]} planograms_not_checked
 * @property {{brand: string, why_not_checked?: string}[]} displays
 * @property {{sku: string, name: string, picture?: string}[]} products
 * @property {{sku: string, name: string, status: string, must_stock: boolean, facings: number}[]} [assortment]
 * @property {Photo[]} shelves
 */

export {};
