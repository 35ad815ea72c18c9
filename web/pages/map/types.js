// The JSON of the map's routes. `scheduler/api/src/map.rs` explains each field.

/**
 * @typedef {Api.Lacking<Api.Schemas["MapFrame"], "delays" | "verdict" | "avoided">} Frame Older servers lack these fields.
 * @typedef {Api.Schemas["MapLoad"]} Load
 * @typedef {Api.Schemas["MapDelays"]} Delays
 * @typedef {Api.Schemas["MapRegion"]} Region
 * @typedef {Api.Schemas["MapPool"]} Pool
 * @typedef {Api.Schemas["MapDecision"]} Decision
 * @typedef {Api.Schemas["MapJob"]} Job
 * @typedef {Api.Schemas["MapWorker"]} Worker
 * @typedef {Api.Schemas["MapStory"]} Story
 */

export {};
