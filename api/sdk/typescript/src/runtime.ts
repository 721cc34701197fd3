// What only server runtimes have: environment variables, files and private CAs.
import { type Bytes, utf8 } from "./bytes.js";

/** The part of `fetch` that the client uses. */
export type Fetch = (url: string, init: RequestInit) => Promise<Response>;

interface Globals {
  process?: { pid?: number; env?: Record<string, string | undefined>; versions?: { node?: string }; getBuiltinModule?(name: string): unknown };
  Bun?: unknown;
  Deno?: { createHttpClient(options: { caCerts: string[] }): { close(): void } };
}

const host = globalThis as Globals;

export function environment(name: string): string | undefined {
  try {
    return host.process?.env?.[name] || undefined;
  } catch {
    return undefined; // Deno without the permission
  }
}

/** Returns HOSTNAME:PID, unless the runtime lacks or hides them. */
export function processName(): string | undefined {
  try {
    const os = host.process?.getBuiltinModule?.("node:os") as { hostname(): string } | undefined;
    return os && `${os.hostname()}:${host.process?.pid}`;
  } catch {
    return undefined; // Deno without the permission
  }
}

/** Loads a module of Node.js. The name is a variable, so that bundlers for other targets do not try to resolve it. */
export async function builtin<T>(name: string): Promise<T> {
  return (host.process?.getBuiltinModule?.(name) ?? (await import(/* webpackIgnore: true */ /* @vite-ignore */ name))) as T;
}

export async function readText(path: string): Promise<string> {
  const fs = await builtin<{ readFile(path: string, encoding: "utf8"): Promise<string> }>("node:fs/promises");
  return fs.readFile(path, "utf8");
}

export function requirePrivateCaSupport(): void {
  if (!host.Deno && !host.process?.versions?.node) {
    throw new TypeError("ca requires Node.js, Bun or Deno: a browser or an edge runtime decides itself which CAs it trusts, so install the CA there");
  }
}

/** A `fetch` with connections of its own. */
export interface Connections {
  fetch: Fetch;
  close?(): void;
}

/** Returns a `fetch` that trusts a CA, which is PEM text or the path of a file. */
export async function trusting(source: string): Promise<Connections> {
  const isPem = (text: string): boolean => text.includes("-----BEGIN CERTIFICATE-----");
  const ca = source.includes("-----BEGIN") ? source : await readText(source);
  if (!isPem(ca)) throw new TypeError("ca has no certificate; pass PEM text or the path of a PEM file");
  if (host.Bun) return { fetch: (url, init) => fetch(url, { ...init, tls: { ca } } as RequestInit) };
  if (host.Deno) {
    const client = host.Deno.createHttpClient({ caCerts: [ca] });
    return { fetch: (url, init) => fetch(url, { ...init, client } as RequestInit), close: () => client.close() };
  }
  const https = await builtin<NodeHttps>("node:https");
  // The timeout closes idle connections before a server or a proxy does. They do not keep the process alive.
  const agent = new https.Agent({ ca, keepAlive: true, timeout: 4000 });
  return { fetch: (url, init) => (url.startsWith("https:") ? nodeFetch(https, agent, url, init) : fetch(url, init)), close: () => agent.destroy() };
}

interface NodeResponse extends AsyncIterable<Bytes> {
  statusCode: number;
  headers: Record<string, string>;
  resume(): void;
}

interface NodeHttps {
  Agent: new (options: object) => { destroy(): void };
  request(url: string, options: object, respond: (response: NodeResponse) => void): {
    on(event: "error", listener: (error: Error) => void): void;
    end(body?: Bytes): void;
  };
}

/** The `fetch` of Node.js accepts a CA only through the package undici. */
async function nodeFetch(https: NodeHttps, agent: object, url: string, { method, headers, body, signal }: RequestInit): Promise<Response> {
  const bytes = typeof body === "string" ? utf8(body) : (body as Bytes | undefined);
  const response = await new Promise<NodeResponse>((resolve, reject) => {
    const length = bytes && { "content-length": bytes.length };
    const request = https.request(url, { method, headers: { ...(headers as object), ...length }, agent, signal }, resolve);
    request.on("error", reject);
    request.end(bytes);
  });
  const init = { status: response.statusCode, headers: response.headers };
  if ([204, 205, 304].includes(init.status)) {
    response.resume();
    return new Response(null, init);
  }
  const chunks = response[Symbol.asyncIterator]();
  return new Response(new ReadableStream<Bytes>({
    async pull(controller) {
      const chunk = await chunks.next();
      if (chunk.done) controller.close();
      else controller.enqueue(chunk.value);
    },
  }), init);
}
