// Answers that come line by line, for as long as they take.
import {ask, Problem, problemOf, unreachable} from './client.js';
import {heard} from '../ui/banners.js';

// mostSilence is the ms after which a node is gone that says nothing: it speaks every 15 s.
const mostSilence = 40_000;

// linesOf are the lines of an answer, each as soon as it is there.
export async function* linesOf(response) {
  const reader = response.body.pipeThrough(new TextDecoderStream()).getReader();
  let rest = '';
  for (let part = await spoken(reader); !part.done; part = await spoken(reader)) {
    const lines = (rest + part.value).split('\n');
    rest = lines.pop();
    yield* lines;
  }
}

async function spoken(reader) {
  const silence = setTimeout(() => reader.cancel(), mostSilence); // as if it had broken off
  try {
    return await reader.read();
  } finally {
    clearTimeout(silence);
  }
}

// documents are those of an NDJSON answer. One that ends before its last line, which
// says why, is a Problem, as is one that the node ends with an error.
export async function* documents(address, signal) {
  let ended = false;
  try {
    const response = await ask(address, {signal});
    heard(true);
    if (!response.ok) throw Object.assign(problemOf(response, await response.text()), {reads: true});
    for await (const line of linesOf(response)) {
      const document = JSON.parse(line);
      if (document.error) throw new Problem(document.error);
      ended = document.end !== undefined;
      yield document;
    }
  } catch (error) {
    if (signal.aborted || error instanceof Problem) throw error;
    heard(false);
    throw unreachable('GET', error);
  }
  if (!ended) throw unreachable('GET', new Error('it broke off'));
}
