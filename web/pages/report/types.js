// The parts of a report that the pages show. docs/shelf-report.schema.json describes all of it.

/**
 * @typedef {Api.Schemas["ReportBox"]} Box Left, top, right and bottom in pixels.
 * @typedef {Api.AtLeast<Api.Schemas["ReportAnswer"], "action" | "verdict">} Answer
 * @typedef {Pick<Action, "id" | "text" | "answer">} Item
 * @typedef {Api.Schemas["ReportAction"]} Action
 * @typedef {Api.Schemas["ReportQuestion"]} Question
 * @typedef {Api.Schemas["ReportTag"]} Tag
 * @typedef {Api.Schemas["ReportGapTask"]} Gap
 * @typedef {Api.Schemas["ReportRetake"]} Retake
 * @typedef {Api.Schemas["ReportPhotoRequest"]} Request
 * @typedef {Api.AtLeast<Api.Schemas["ReportBound"], "count" | "of">} Bound
 * @typedef {Api.Schemas["ReportFacing"]} Facing
 * @typedef {Api.Schemas["ReportPlacedPhoto"]} PlacedPhoto
 * @typedef {Api.Schemas["ReportPanorama"]} Panorama
 * @typedef {Pick<Findings, "found" | "on_word" | "open" | "missing" | "of">} Stock Counts of must-stock products.
 * @typedef {Api.Lacking<Api.Schemas["VisitFindings"], "on_word" | "undone" | "part_of_shelf">} Findings
 * @typedef {"warnings" | "questions" | "displays" | "products" | "prices_not_checked" | "planograms_not_checked"} Filled
 *   Lists that the schema has as optional, and that the server always writes.
 * @typedef {Api.Schemas["Report"] & Required<Pick<Api.Schemas["Report"], Filled>>} Report
 */

export {};
