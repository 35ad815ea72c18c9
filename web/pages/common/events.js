// Follows the API's event streams.

import { Problem, call, request } from "./api.js";

/**
 * Follows an event stream, and opens it again when it breaks. The browser's own `EventSource` gives up after one 503.
 * A hidden tab closes its stream, because HTTP/1.1 has only six connections for all tabs.
 *
 * A proxy may hold events back. So this also asks for the state, unless the stream's last bytes have ended an event.
 * @param {string} url
 * @param {object} options
 * @param {string} options.stateUrl Answers with what the next event would say.
 * @param {number} options.pollMs The pause before each such call.
 * @param {number} options.silenceMs A stream that is silent for this long counts as broken.
 * @param {(data: any) => void} options.onEvent
 * @param {(problem: Problem) => void} options.onProblem Hears why neither way works.
 * @returns {() => void} Ends it.
 */
export function watch(url, { stateUrl, pollMs, silenceMs, onEvent, onProblem }) {
  let round = new AbortController();
  /** @type {"stream" | "poll" | undefined} Which of them works. */
  let source;
  const pause = (/** @type {number} */ ms) => new Promise((resolve) => setTimeout(resolve, ms));

  /** @param {AbortSignal} signal */
  async function stream(signal) {
    for (let failures = 0; !signal.aborted; ) {
      const problem = await read(url, { signal, silenceMs }, (events, isWhole) => {
        if (isWhole) [source, failures] = ["stream", 0];
        else if (source === "stream") source = undefined;
        // Events that were held back are older than what a poll has brought.
        if (source !== "poll") for (const event of events) onEvent(event);
      }).catch(Problem.from);
      if (signal.aborted) return;
      if (source !== "poll") {
        source = undefined;
        onProblem(problem);
      }
      // The random part keeps a thousand pages from coming back at the same moment.
      await pause((problem.isTemporary ? Math.min(200 * ++failures, 2000) : 10_000) * (0.5 + Math.random()));
    }
  }

  /** @param {AbortSignal} signal */
  async function poll(signal) {
    const isNeeded = () => source !== "stream" && !signal.aborted;
    while (!signal.aborted) {
      await pause(pollMs);
      const answer = isNeeded() && (await call(stateUrl, { signal, silenceMs }).catch(Problem.from));
      if (!isNeeded()) continue;
      source = answer instanceof Problem ? undefined : "poll";
      if (answer instanceof Problem) {
        onProblem(answer);
        if (!answer.isTemporary) await pause(10_000);
      } else onEvent(answer);
    }
  }

  function open() {
    round.abort();
    if (document.hidden) return;
    [round, source] = [new AbortController(), undefined];
    stream(round.signal);
    poll(round.signal);
  }

  open();
  addEventListener("online", open);
  document.addEventListener("visibilitychange", open);
  return () => {
    round.abort();
    removeEventListener("online", open);
    document.removeEventListener("visibilitychange", open);
  };
}

/**
 * Reads events until the stream ends, and returns why it has.
 * @param {string} url
 * @param {import("./api.js").Options} options
 * @param {(events: any[], isWhole: boolean) => void} onBytes `isWhole`: they have ended an event or a comment.
 */
async function read(url, options, onBytes) {
  const { body } = await request(url, options);
  const reader = body?.pipeThrough(new TextDecoderStream()).getReader();
  let rest = "";
  for (let part; (part = await reader?.read()) && !part.done; ) {
    const events = (rest + part.value).split("\n\n");
    rest = events.pop() ?? "";
    const values = events.flatMap((event) => JSON.parse(/^data: ?(.*)/ms.exec(event)?.[1] ?? "[]"));
    if (/^event: ?problem$/m.test(events.at(-1) ?? "")) return new Problem(values.at(-1).status, values.at(-1).detail);
    onBytes(values, rest === "");
  }
  return new Problem(0, "The server has ended the stream.");
}
