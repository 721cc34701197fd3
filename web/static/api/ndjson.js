// Reads streaming responses line by line.
import {authFetch, Problem, problemOf, reportReachable, unreachable} from './client.js';
import {parseRecords} from './decoded.js';

// maxSilenceMs is the time without data after which a stream counts as broken. Nodes send a heartbeat every 15 s.
export const maxSilenceMs = 40_000;

// linesOf yields the lines of a response as they arrive.
export async function* linesOf(/** @type {Response} */ response) {
  const reader = /** @type {ReadableStream} */ (response.body).pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let chunk = await readChunk(reader); !chunk.done; chunk = await readChunk(reader)) {
    const lines = (rest + chunk.value).split('\n');
    rest = lines.pop() ?? '';
    yield* lines;
  }
}

async function readChunk(/** @type {ReadableStreamDefaultReader<string>} */ reader) {
  const silence = setTimeout(() => reader.cancel(), maxSilenceMs); // ends the stream early
  try {
    return await reader.read();
  } finally {
    clearTimeout(silence);
  }
}

// readNDJSON yields the lines of an NDJSON response, parsed. It throws a Problem for an error line, and if the
// response stops before its "end" line.
export async function* readNDJSON(/** @type {string} */ address, /** @type {AbortSignal} */ signal) {
  let ended = false;
  try {
    const sent = performance.now();
    const response = await authFetch(address, {signal});
    reportReachable(true, sent);
    if (!response.ok) throw Object.assign(problemOf(response, await response.text()), {reads: true});
    for await (const line of linesOf(response)) {
      const document = parseRecords(line);
      if (document.error) throw new Problem(document.error);
      ended = document.end !== undefined;
      yield document;
    }
  } catch (error) {
    if (signal.aborted || error instanceof Problem) throw error;
    reportReachable(false);
    throw unreachable('GET', /** @type {Error} */ (error));
  }
  if (!ended) throw unreachable('GET', new Error('it broke off'));
}
