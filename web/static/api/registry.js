// The client for the schema registry, which has Confluent's routes and error format.
import {Problem, request} from './client.js';

export const registryRoot = '/registry';

/** @type {Record<number, string>} */
const titles = {404: 'Not found', 409: 'The schema is incompatible', 422: 'The registry rejected the request'};

// registry sends a request to a path below registryRoot, and throws a Problem like the rest of the API.
export async function registry(/** @type {string} */ method, /** @type {string} */ path,
  /** @type {UI.RequestOptions} */ options = {}) {
  const subject = options.vars?.subject;
  if (subject === '.' || subject === '..') { // a browser resolves these in a path, even if they are escaped
    throw new Problem({title: 'Unsupported name', detail: `A browser cannot request the subject "${subject}".`});
  }
  try {
    return await request(method, registryRoot + path, options);
  } catch (/** @type {any} */ error) {
    if (error.error_code === undefined) throw error;
    const code = String(error.error_code), status = Number(code.slice(0, 3));
    throw new Problem({
      status, code: status === 403 ? 'forbidden' : code, title: titles[status], detail: error.message,
      retryable: status === 429 || status >= 500, reads: error.reads,
    });
  }
}

/** @type {<T>(fallback: T) => (problem: UI.Problem) => T} A handler for catch. */
export const ifNotFound = (fallback) => (problem) => {
  if (problem.status !== 404) throw problem;
  return fallback;
};

/** @type {(subject: string, version: string | number, signal: AbortSignal) => Promise<API.SchemaVersion>} */
export const readVersion = (subject, version, signal) => registry('GET', '/subjects/{subject}/versions/{version}',
  {vars: {subject, version}, query: {deleted: version !== 'latest'}, signal});

/** @type {(subject: string, deleted: boolean, signal: AbortSignal) => Promise<number[]>} */
export const listVersions = (subject, deleted, signal) =>
  registry('GET', '/subjects/{subject}/versions', {vars: {subject}, query: {deleted}, signal});
