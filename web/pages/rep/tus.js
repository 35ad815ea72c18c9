// Sends a photo by the protocol tus, which goes on where it broke off.

import { Problem, call, request } from "../common/api.js";

const TUS = { "Tus-Resumable": "1.0.0" };
/** A part should take this long. So the rep sees progress, and a slow link is never taken for a silent one. */
const PART_MS = 4000;
const PART_BYTES_MIN = 8 * 1024;
/** Proxies such as nginx refuse bodies above 1 MB. */
const PART_BYTES_MAX = 512 * 1024;

/** The length of the next part. It follows the speed of the last one. */
let partBytes = 32 * 1024;

/**
 * Makes one attempt, and returns when the visit has the photo.
 * @param {string} url The address to which the whole photo could be put.
 * @param {Blob} photo
 * @param {string | undefined} upload The address of an earlier attempt's upload.
 * @param {(upload: string, share: number) => void} onProgress Hears how much has arrived, from 0 to 1.
 */
export async function sendPhoto(url, photo, upload, onProgress) {
  let offset = upload ? await offsetOf(upload) : undefined;
  if (offset === undefined) [upload, offset] = [await begin(url, photo), 0];
  try {
    while (upload && offset < photo.size) {
      onProgress(upload, offset / photo.size);
      offset = await sendPart(upload, offset, photo.slice(offset, offset + partBytes));
    }
    if (upload) return;
  } catch (error) {
    // The server has just answered, so this may be a firewall that refuses every PATCH.
    if (offset > 0 || Problem.from(error).field !== "network") throw error;
  }
  // The server allows 10 minutes at any speed.
  await call(url, { method: "PUT", body: photo, silenceMs: 600_000 });
}

/** @type {(url: string, photo: Blob) => Promise<string | undefined>} `undefined`: the server may be too old for tus. */
async function begin(url, photo) {
  const headers = { ...TUS, "Upload-Length": String(photo.size) };
  return request(url.replace(/\?|$/, "/uploads$&"), { method: "POST", headers }).then((response) => header(response, "Location"), ignoreUnknown);
}

/** @type {(upload: string) => Promise<number | undefined>} `undefined`: the server does not know the upload. */
async function offsetOf(upload) {
  return request(upload, { method: "HEAD", headers: TUS }).then((response) => Number(header(response, "Upload-Offset")), ignoreUnknown);
}

/** @type {(upload: string, offset: number, part: Blob) => Promise<number>} */
async function sendPart(upload, offset, part) {
  const headers = { ...TUS, "Upload-Offset": String(offset), "Content-Type": "application/offset+octet-stream" };
  const began = performance.now();
  try {
    const arrived = Number(header(await request(upload, { method: "PATCH", headers, body: part }), "Upload-Offset"));
    const fitting = Math.round((part.size * PART_MS) / (performance.now() - began));
    if (part.size === partBytes) partBytes = Math.max(PART_BYTES_MIN, Math.min(fitting, PART_BYTES_MAX));
    return arrived;
  } catch (error) {
    partBytes = PART_BYTES_MIN;
    // The next attempt asks where to go on.
    const { status, field, message } = Problem.from(error);
    throw status === 404 || field === "offset" ? new Problem(503, message) : error;
  }
}

/** @type {(response: Response, name: string) => string} */
function header({ headers }, name) {
  const value = headers.has("Tus-Resumable") && headers.get(name);
  if (!value) throw Problem.intercepted();
  return value;
}

/** @param {Problem} problem */
function ignoreUnknown(problem) {
  if (problem.status !== 404 && problem.status !== 501) throw problem;
  return undefined;
}
