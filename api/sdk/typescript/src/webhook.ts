import { type Binary, type Bytes, concat, fromBase64, isBinary, lenientText, toBytes, utf8 } from "./bytes.js";
import { WebhookVerificationError } from "./errors.js";
import { type Int64, parseJson } from "./json.js";
import { ChronikRecord } from "./record.js";
import { atLeast } from "./time.js";
import { Warnings } from "./warnings.js";
import type { Wire } from "./wire.js";

/** The headers of a request: a `Headers` object, or an object such as Node.js has. */
export type RequestHeaders = Iterable<readonly [string, string]> | Readonly<Record<string, string | readonly string[] | undefined>>;

/**
 * A verified webhook request. The signature covers only `id`, the time and the value. A tombstone has an empty value,
 * and a number whose header is missing is -1.
 */
export class Webhook extends ChronikRecord {
  /** The same for every attempt. Use it to ignore duplicates. */
  readonly id: string;
  /** The number of this delivery, from 1. */
  readonly delivery: number;
  /** True for a request of {@link Queue.test}, which has no record. */
  readonly test: boolean;

  /** @internal */
  constructor(headers: Map<string, string>, body: Bytes) {
    const integer = (name: string): Int64 => (/^(0|-?[1-9]\d{0,18})$/.test(headers.get(name) ?? "") ? (parseJson(headers.get(name) ?? "") as Int64) : -1);
    super(headers.get("log-topic") ?? "", {
      partition: Number(integer("log-partition")),
      offset: Number(integer("log-offset")),
      timestamp: integer("log-timestamp"),
      key: betweenColons(headers.get("log-key")),
      key_encoding: "base64",
      headers: (headers.get("log-header") ?? "").split(",").flatMap(recordHeader),
      schema_id: headers.has("log-schema-id") ? Number(integer("log-schema-id")) : undefined,
      schema_error: headers.get("log-schema-error"),
    }, body);
    this.id = headers.get("webhook-id") ?? "";
    this.delivery = Number(integer("log-delivery"));
    this.test = headers.get("log-test") === "true";
  }
}

const base64 = /^(?:[A-Za-z\d+/]{4})*(?:[A-Za-z\d+/]{2}(?:==)?|[A-Za-z\d+/]{3}=?)?$/;

/** Returns the base64 of a value of the form `:BASE64:`. */
function betweenColons(text: string | undefined): string | null {
  const inner = /^:(.*):$/.exec(text ?? "")?.[1];
  return inner !== undefined && base64.test(inner) ? inner : null;
}

function recordHeader(item: string): Wire["Header"][] {
  const [, name, value] = /^(:[^:]*:|[^=]*)(?:=(.*))?$/.exec(item.trim()) ?? [];
  if (name === undefined || item === "") return [];
  const encodedName = betweenColons(name);
  return [{ name: encodedName === null ? name : lenientText(fromBase64(encodedName)), value: betweenColons(value), encoding: "base64" }];
}

function decodeBase64(text: string): Bytes | undefined {
  return base64.test(text) ? fromBase64(text) : undefined;
}

/**
 * Verifies a request of a push queue, as Standard Webhooks specifies, and returns its record. It throws a
 * {@link WebhookVerificationError} if the request is not authentic.
 *
 * @param secret The queue's secret (`whsec_…`), or several during a rotation.
 * @param body The exact body of the request. Parsed and serialized JSON does not match the signature.
 * @param options `toleranceMs` is how far the request's time may be from this clock. Default: five minutes.
 */
export async function verifyWebhook(
  secret: string | readonly string[], body: string | Binary, headers: RequestHeaders, options: { toleranceMs?: number | undefined } = {},
): Promise<Webhook> {
  new Warnings().check("verifyWebhook", options, ["toleranceMs"]);
  const toleranceMs = atLeast(0, options.toleranceMs ?? 300_000, "toleranceMs");
  const keys = [secret].flat().map((text) => (typeof text === "string" ? decodeBase64(text.trim().replace(/^whsec_/, "")) : undefined));
  if (keys.length === 0 || keys.some((key) => !key?.length)) throw new TypeError("the secret must be the queue's push.secret, which begins with whsec_");
  if (typeof body !== "string" && !isBinary(body)) throw new TypeError("the body must be the request's bytes or text, not parsed JSON");
  const { subtle } = crypto as Partial<Crypto>;
  if (!subtle) throw new TypeError("verifying a webhook requires crypto.subtle, which a browser has only in a secure context");

  const byName = new Map<string, string>();
  for (const [name, value] of Symbol.iterator in headers ? headers : Object.entries(headers)) {
    if (value !== undefined) byName.set(name.toLowerCase(), [byName.get(name.toLowerCase()) ?? [], value].flat().join(", "));
  }
  const [id, time, signatures] = ["id", "timestamp", "signature"].map((name) => byName.get(`webhook-${name}`));
  if (!id || !time || !signatures) throw new WebhookVerificationError("the header webhook-id, webhook-timestamp or webhook-signature is missing");
  if (!/^\d+$/.test(time) || Math.abs(Date.now() - Number(time) * 1000) > toleranceMs) {
    throw new WebhookVerificationError("webhook-timestamp is too far from the current time; check both clocks");
  }

  const value = typeof body === "string" ? utf8(body) : toBytes(body, "the body");
  const signed = concat([utf8(`${id}.${time}.`), value]);
  const candidates = Array.from(signatures.matchAll(/(?:^|\s)v1,([\w+/=]+)/g), ([, signature = ""]) => decodeBase64(signature));
  for (const bytes of keys as Bytes[]) {
    const key = await subtle.importKey("raw", bytes, { name: "HMAC", hash: "SHA-256" }, false, ["sign"]);
    // One HMAC for each secret, however many signatures the request has.
    const expected = new Uint8Array(await subtle.sign("HMAC", key, signed));
    if (candidates.some((candidate) => candidate && equalInConstantTime(candidate, expected))) return new Webhook(byName, value);
  }
  throw new WebhookVerificationError("no signature matches; check the secret, and pass the body exactly as it arrived");
}

function equalInConstantTime(candidate: Uint8Array, expected: Uint8Array): boolean {
  return expected.reduce((difference, byte, i) => difference | (byte ^ (candidate[i] ?? 0)), candidate.length ^ expected.length) === 0;
}
