import { type Binary, hex, view, wellFormed } from "./bytes.js";

type QueryValue = string | number | bigint | boolean | Binary | undefined;

/** Query parameters. Undefined ones are omitted, and an array repeats its parameter. */
export type Query = Readonly<Record<string, QueryValue | readonly QueryValue[]>>;

function percentEncode(data: string | Binary, what: string): string {
  if (typeof data === "string") return encodeURIComponent(wellFormed(data, what));
  return Array.from(view(data, what), (byte) => `%${hex(byte)}`).join("");
}

/** Encodes one segment of a path. */
export function segment(name: string | Binary, what: string): string {
  const encoded = percentEncode(name, what);
  // fetch removes dot segments even if they are percent-encoded, which would select another route.
  if (/^(\.|%2e){0,2}$/.test(encoded)) throw new RangeError(`${what} cannot be empty, "." or "..", because a URL cannot hold it; choose another`);
  return encoded;
}

export function topicPath(topic: string): string {
  return `/v1/topics/${segment(topic, "the topic's name")}`;
}

/** Appends query parameters to a path. */
export function withQuery(path: string, query: Query = {}): string {
  for (const [name, values] of Object.entries(query)) {
    for (const value of [values].flat()) {
      if (value === undefined) continue;
      path += `${path.includes("?") ? "&" : "?"}${encodeURIComponent(name)}=${percentEncode(typeof value === "object" ? value : String(value), name)}`;
    }
  }
  return path;
}

/**
 * Returns base URLs without a trailing slash. As in the CLI, an address without a scheme uses HTTPS if there is a CA,
 * or if credentials would be sent to another machine.
 */
export function parseServers(servers: string | URL | readonly (string | URL)[], has: { ca: boolean; credentials: boolean }): string[] {
  const addresses = [servers].flat().flatMap((list) => String(list).split(",")).map((address) => address.trim()).filter(Boolean);
  if (addresses.length === 0) throw new TypeError("servers is empty; pass an address such as http://localhost:8080");
  return addresses.map((address) => {
    if (!address.includes("://")) {
      const loopback = /^(localhost|127(\.\d+){3}|\[::1\])(:\d+)?(\/|$)/i.test(address);
      address = `${has.ca || (has.credentials && !loopback) ? "https" : "http"}://${address}`;
    }
    // The message omits the address, which may contain a password.
    const invalid = new TypeError("a server address must look like http://host:8080 or https://host/prefix; pass credentials as options");
    if (!/^https?:\/\/[^/?#@]+(\/[^?#]*)?$/i.test(address)) throw invalid;
    try {
      return new URL(address).href.replace(/\/+$/, "");
    } catch {
      throw invalid;
    }
  });
}
