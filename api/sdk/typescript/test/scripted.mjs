import { Client } from "../dist/index.js";
import { hang } from "./kit.mjs";

export const record = (offset) => ({ topic: "t", partition: 0, offset, timestamp: 1, key: null, value: String(offset), encoding: "utf8", headers: [] });

/** Returns a client of the nodes a and b, whose requests `respond` gets with their time, body and last path segment. The nodes are ready. */
export function scripted(respond) {
  const [requests, errors] = [[], []];
  const client = new Client("a.invalid,b.invalid", {
    onError: (error) => errors.push(error.code),
    async fetch(url, init) {
      const { host, pathname } = new URL(url);
      if (pathname === "/readyz") return new Response("ok");
      const body = init.body && JSON.parse(Buffer.from(init.body));
      const request = { at: performance.now(), node: host[0], route: init.method === "POST" ? pathname.split("/").pop() : init.method, ...body };
      requests.push(request);
      return Promise.race([respond(request, requests.length), hang(url, init)]);
    },
  });
  return { client, requests, errors, stop: new AbortController() };
}
