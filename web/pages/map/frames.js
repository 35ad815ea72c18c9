// The frame that the page shows: the live one, or that of a past moment.

import { api, endpoint } from "../common/api.js";
import { watch } from "../common/events.js";
import { useEffect, useState } from "../common/preact.js";
import { useLoad } from "../common/ui.js";
import { rfc3339, shownEnvironment } from "./view.js";

/** @import { Problem } from "../common/api.js" */
/** @import { Frame } from "./types.js" */

/** Frames come each second. After this long without one, the page connects again. */
const SILENCE_MS = 2200;

/**
 * The newest frame. It stays while the stream is broken, and `problem` says why it is.
 * @param {string} environment
 */
export function useLive(environment) {
  const [state, setState] = useState(/** @type {{frame?: Frame, problem?: Problem}} */ ({}));
  useEffect(
    () =>
      watch(endpoint("GET /v1/map/events", { environment }).url, {
        stateUrl: endpoint("GET /v1/map/frame", { environment }).url,
        pollMs: 1000,
        silenceMs: SILENCE_MS,
        onEvent: (frame) => setState({ frame }),
        onProblem: (problem) => setState(({ frame }) => ({ frame: problem.isTemporary ? frame : undefined, problem })),
      }),
    [environment],
  );
  return state;
}

/**
 * The frame of a past moment. The last one stays until the next has come.
 * @param {number | undefined} at
 */
export function usePast(at) {
  const load = async () => (at ? await api("GET /v1/map/frame", { environment: shownEnvironment(), at: rfc3339(at) }) : undefined);
  const { value, problem } = useLoad(load, [at]);
  return at ? { frame: value, problem } : {};
}
