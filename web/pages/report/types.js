// The parts of a report that the pages show. docs/shelf-report.schema.json describes all of it.

/**
 * @typedef {[number, number, number, number]} Box Left, top, right and bottom in pixels.
 * @typedef {{photo: number, box: Box}} Region
 * @typedef {{action: string, verdict: string}} Answer
 * @typedef {{id: string, text: string, answer?: Answer}} Item
 * @typedef {Item & {sku: string, photo?: number, box?: Box, to?: Region}} Action
 * @typedef {Item & {sku: string, name: string, places: Region[], asked_as?: string, later?: boolean}} Question
 * @typedef {{box: Box, price: number | null, whole?: number}} Tag
 * @typedef {Item & Region & {tag?: Tag, proposals: {id: string, sku: string, reasons: string[]}[]}} Gap
 * @typedef {Item & {photo: number}} Retake
 * @typedef {{count: number, of: number, share: number}} Ratio
 * @typedef {Item & {subject: "shelf" | "display", scene?: string, material?: string}} Request
 * @typedef {{count: number, of: number, open?: number, on_word?: number}} Bound
 * @typedef {{box: Box, duplicate_of?: {photo: number, index: number}}} Find
 * @typedef {Find & {sku?: string, brand?: string, likely_brand?: string, confidence: number}} Facing
 * @typedef {{width: number, height: number, facings: Facing[], gaps: Find[], displays?: Find[], left_out?: Box[]}} Shelf
 * @typedef {{job: number, task: number, id?: string, scene?: string, shelf: Shelf | null}} Photo
 * @typedef {{photo: number, map: number[], shown: boolean}} PlacedPhoto
 * @typedef {{scene: string, width: number, height: number, photos: PlacedPhoto[], missing: Box[]}} Panorama
 * @typedef {{scene: string, category: string, visit?: string, previous?: string, part?: {missing: number[]},
 *   bays?: {panorama: number, box: Box}[]}} Section
 * @typedef {{brand: string, material?: string, kind?: string, picture?: string, agreed: number, found: number,
 *   on_word?: number, places?: Region[], why_not_checked?: string}} DisplayCheck
 * @typedef {{found: number, on_word?: number, open: number, missing: number, of: number}} Stock Counts of must-stock products.
 * @typedef {Stock & {unanswered: number, undone?: number, part_of_shelf?: boolean, score_at_least: number | null}} Findings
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
 * @property {Gap[]} [gaps]
 * @property {Question[]} questions
 * @property {Retake[]} retakes
 * @property {Request[]} [requests]
 * @property {Panorama[]} [panoramas]
 * @property {Record<string, Ratio | null> & {perfect_store: number | null, perfect_store_at_least?: number | null,
 *   perfect_store_on_photos?: number | null, bounds?: Record<string, Bound | null>}} figures
 * @property {{total: number, present: number, on_word?: number, missing: number}} [must_stock]
 * @property {{photographed: Section[], left_out: Section[]}} [sections]
 * @property {string} [checked_as]
 * @property {{category: string, kind: string, name: string, facings: Ratio, target?: number, doubtful?: number, uncertain: boolean}[]} shares
 * @property {{name: string, sku: string, why: string, cause?: string}[]} not_checked
 * @property {{name: string, sku: string, why: string, cents_unread?: boolean}[]} prices_not_checked
 * @property {string[]} planograms_not_checked
 * @property {DisplayCheck[]} displays
 * @property {DisplayCheck[]} [promotions]
 * @property {{sku: string, name: string, picture?: string}[]} products
 * @property {{sku: string, name: string, brand: string, own: boolean, status: string, must_stock: boolean, facings: number}[]} [assortment]
 * @property {Photo[]} shelves
 */

export {};
