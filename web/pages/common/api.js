// Calls to the HTTP API.

import { setClock } from "./clock.js";
import { translated } from "./language.js";

/** @typedef {{environment: string, name: string, handle?: string}} Person Earlier releases know no handle: it was her name. */

/** A call that failed. `status` is 0 if no answer came. */
export class Problem extends Error {
  /**
   * @param {number} status
   * @param {string} detail
   * @param {string} [field] The part of the request that was refused.
   */
  constructor(status, detail, field) {
    super(detail);
    this.status = status;
    this.field = field;
  }

  /** True if the same call may succeed later. */
  get isTemporary() {
    return [0, 408, 429].includes(this.status) || this.status >= 500;
  }

  /** True if the server knows the caller, and does not do this for her. */
  get isRefusal() {
    return !this.isTemporary && this.status !== 401;
  }

  /** An answer that is not ours, such as the page of a shop's wireless network. */
  static intercepted() {
    return new Problem(0, translated("Something on the network has answered in the server's place.", "Etwas im Netzwerk hat anstelle des Servers geantwortet."), "network");
  }

  /** @param {unknown} error */
  static from(error) {
    return error instanceof Problem ? error : new Problem(0, translated("The server cannot be reached.", "Der Server ist nicht erreichbar."));
  }
}

/** @type {Record<string, string>} */
const credentials = {};
/** @type {Person | undefined} */
let ownPerson;
/** @type {(problem: Problem) => void} */
let onUnauthorized = () => {};

/**
 * Names this person in every call. The server refuses it if the cookie is somebody else's by then.
 * @param {Person} person
 * @param {(problem: Problem) => void} listener Hears each 401.
 */
export function actFor(person, listener) {
  [ownPerson, onUnauthorized] = [person, listener];
}

/**
 * Names the person in an address without a query, for an element that sends no headers.
 * @param {string} url
 */
export function withPerson(url) {
  return ownPerson ? url + (url.includes("?") ? "&" : "?") + path`person=${ownPerson.environment}/${ownPerson.handle ?? ownPerson.name}` : url;
}

/**
 * Sends this token with every call, in place of the cookie.
 * @param {string} token
 */
export function presentToken(token) {
  credentials.Authorization = `Bearer ${token}`;
}

/**
 * Builds a path, and encodes each value in it: path`/v1/visits/${id}`.
 * @param {TemplateStringsArray} parts
 * @param {...(string | number)} values
 */
export function path(parts, ...values) {
  return String.raw(parts, ...values.map(encodeURIComponent));
}

/**
 * Builds a query such as `?a=1`, without the values that are empty.
 * @param {Record<string, string | number | boolean | null | undefined>} values
 */
export function query(values) {
  const given = Object.entries(values).filter(([, value]) => (value ?? "") !== "");
  return given.length ? `?${new URLSearchParams(given.map(([name, value]) => [name, String(value)]))}` : "";
}

/**
 * @typedef {object} Options
 * @property {string} [method]
 * @property {unknown} [json]
 * @property {BodyInit} [body]
 * @property {Record<string, string>} [headers]
 * @property {AbortSignal} [signal] Ends the call.
 * @property {number} [silenceMs] Ends the call when no byte of the answer has come for this long; without a signal, 20 s.
 * @property {Person} [person] By default the one of {@link actFor}.
 */

/**
 * Makes a call. Throws a {@link Problem} unless it succeeds.
 * @param {string} url
 * @param {Options} [options]
 */
export async function request(url, { method, json, body, headers, signal, silenceMs = signal ? 0 : 20_000, person = ownPerson } = {}) {
  const silence = watchSilence(silenceMs, signal);
  const failed = (/** @type {unknown} */ error) => {
    silence.end();
    throw Problem.from(error);
  };
  const answer = await fetch(url, {
    method,
    body: json === undefined ? body : JSON.stringify(json),
    headers: {
      ...credentials,
      ...(person && { "Rebound-Person": path`${person.environment}/${person.handle ?? person.name}` }),
      ...(json !== undefined && { "Content-Type": "application/json" }),
      ...headers,
    },
    signal: silence.signal,
    redirect: "manual",
  }).catch(failed);
  const type = answer.headers.get("Content-Type") ?? "";
  // A portal may also answer with JSON, or with nothing. Our servers add this header to every answer.
  const canConfirm = !method || answer.headers.has("X-Content-Type-Options");
  const isOurs = answer.ok ? canConfirm && !type.startsWith("text/html") : type.startsWith("application/problem+json");
  // A proxy of ours may find a body too large, or no server. Any other foreign answer says nothing about the call.
  if (!isOurs && ![413, 502, 503, 504].includes(answer.status)) failed(Problem.intercepted());
  if (isOurs && answer.headers.get("Cache-Control") === "no-store") setClock(answer.headers.get("Date"));
  if (!answer.ok) {
    const { detail, field } = await answer.json().catch(() => ({}));
    const problem = new Problem(answer.status, detail ?? translated(`The server answered ${answer.status}.`, `Der Server hat mit ${answer.status} geantwortet.`), field);
    if (problem.status === 401) onUnauthorized(problem);
    failed(problem);
  }
  // A short body comes in a few packets, so it needs no watching part by part.
  const isShort = Number(answer.headers.get("Content-Length") ?? Infinity) < 8192;
  const reader = answer.status !== 204 && !isShort && answer.body?.getReader();
  if (!reader) {
    const content = await answer.arrayBuffer().catch(failed);
    silence.end();
    return new Response(content.byteLength ? content : null, answer);
  }
  const parts = new ReadableStream({
    async pull(stream) {
      silence.heard();
      const { value, done } = await reader.read().catch(failed);
      if (!done) return stream.enqueue(value);
      silence.end();
      stream.close();
    },
  });
  return new Response(parts, answer);
}

/**
 * A signal that fires with another one, or when `heard` was not called for this long.
 * @param {number} ms 0: no limit.
 * @param {AbortSignal} [other]
 */
function watchSilence(ms, other) {
  const controller = new AbortController();
  const abort = () => controller.abort();
  let timer = 0;
  const heard = () => {
    clearTimeout(timer);
    if (ms) timer = setTimeout(abort, ms);
  };
  const end = () => {
    clearTimeout(timer);
    other?.removeEventListener("abort", abort);
  };
  heard();
  other?.addEventListener("abort", abort);
  if (other?.aborted) abort();
  return { signal: controller.signal, heard, end };
}

/**
 * Makes a call, and returns its JSON; `null` for an answer without content. For an address that is data; else use {@link api}.
 * @param {string} url
 * @param {Options} [options]
 * @returns {Promise<unknown>}
 */
export async function call(url, options) {
  const response = await request(url, options);
  return response.status === 204 ? null : response.json().catch((error) => Promise.reject(Problem.from(error)));
}

/**
 * The method and the address of a route.
 * @template {Api.Route} R
 * @param {R} route
 * @param {Api.Params<R>} params Those that the path does not name make the {@link query}.
 */
export function endpoint(route, params) {
  const [method, template] = route.split(" ");
  const rest = /** @type {Parameters<typeof query>[0]} */ ({ ...params });
  const filled = template.replace(/\{(\w+)\}/g, (_, name) => {
    const value = String(rest[name]);
    delete rest[name];
    return encodeURIComponent(value);
  });
  return { method, url: filled + query(rest) };
}

/**
 * A {@link call} that has the types of its route: `api("PUT /v1/visits/{id}/store", { id }, { json: { store } })`.
 * @template {Api.Route} R
 * @param {R} route
 * @param {Api.Args<R, Omit<Options, "method" | "json" | "body">>} args
 */
export function api(route, ...[params, options]) {
  const { method, url } = endpoint(route, /** @type {Api.Params<R>} */ (params));
  // `request` takes a call that names its method for a change.
  return /** @type {Promise<Api.Answer<R>>} */ (call(url, method === "GET" ? options : { ...options, method }));
}

/**
 * Reads a list to its end, page by page.
 * @template {Api.ListRoute} R
 * @template Row
 * @param {R} route
 * @param {Api.Params<R>} params
 * @param {(page: Api.Answer<R>) => Row[]} rowsOf
 * @param {number} [rowsMax] No further page is read once there are this many.
 */
export async function apiAll(route, params, rowsOf, rowsMax = Infinity) {
  const rows = [];
  for (let cursor = ""; ; ) {
    const page = /** @type {Api.Answer<R> & {next?: string | null}} */ (await call(endpoint(route, { ...params, cursor }).url));
    rows.push(...rowsOf(page));
    if (!(cursor = page.next ?? "") || rows.length >= rowsMax) return rows;
  }
}
