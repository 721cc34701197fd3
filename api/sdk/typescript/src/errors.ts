import type { WriteResult } from "./record.js";
import type { Wire } from "./wire.js";

/** Whether a failed call changed nothing (`not_applied`), or may have been applied (`unknown`). */
export type Outcome = Wire["Problem"]["outcome"];

/** A code of the server or of the client, `registry_40401` for the schema registry, or `http_502` for a proxy. */
export type ErrorCode =
  | Wire["ErrorCode"]
  | "network_error" | "timeout" | "invalid_response" | "batch_failed" | "invalid_webhook" | "closed" | "producer_failed" | "callback_failed"
  | "job_timeout" | "handlers_abandoned" | "job_not_started" | "postpone_unsupported" | "lease_lost" | "history_truncated"
  | "result_rejected" | "progress_unsupported" | "shutdown_timeout" | "job_dead" | "job_canceled" | "job_skipped" | "result_unavailable" | "result_timeout"
  | (string & {});

/** The fields of a {@link ChronikError}. */
export interface ErrorFields {
  code: ErrorCode;
  detail: string;
  status?: number;
  retryable?: boolean;
  outcome?: Outcome;
  problem?: Partial<Wire["Problem"] & Wire["RegistryError"]>;
  retryAfterMs?: number;
  cause?: unknown;
}

/** The base class of all errors, except wrong arguments (`TypeError`, `RangeError`) and the reason of an aborted signal. */
export class ChronikError extends Error {
  override name = "ChronikError";
  /** The stable identifier of the error, such as `unknown_topic`. */
  readonly code: ErrorCode;
  /** What is wrong, and how to fix it. */
  readonly detail: string;
  /** The HTTP status, if there was a response. */
  readonly status: number | undefined;
  /** Whether the same call can succeed later. The client has already retried it if that was safe. */
  readonly retryable: boolean;
  /** `unknown` if any attempt of the call may have been applied. */
  outcome: Outcome;
  /** Identifies the request in the node's log. */
  readonly traceId: string | undefined;
  /** The whole body of the error response, with fields such as `current_offset`. */
  readonly problem: ErrorFields["problem"];
  /** How long the server has asked the client to wait. */
  readonly retryAfterMs: number | undefined;
  /** How many records of a batch a producer has given up. It is absent in the report of a retry. */
  declare failedRecords?: number;

  constructor(fields: ErrorFields) {
    super(`${fields.code}: ${fields.detail}`, fields.cause === undefined ? undefined : { cause: fields.cause });
    this.code = fields.code;
    this.detail = fields.detail;
    this.status = fields.status;
    this.retryable = fields.retryable ?? false;
    this.outcome = fields.outcome ?? "not_applied";
    this.traceId = fields.problem?.trace_id;
    this.problem = fields.problem;
    this.retryAfterMs = fields.retryAfterMs;
  }
}

// The names are literals because minifiers rename classes.

/** Status 400, 413, 415 or 422: correct the request. */
export class InvalidRequestError extends ChronikError {
  override name = "InvalidRequestError";
}

/** Status 401: the credentials are missing, wrong, expired or revoked. */
export class AuthenticationError extends ChronikError {
  override name = "AuthenticationError";
}

/** Status 403. */
export class PermissionDeniedError extends ChronikError {
  override name = "PermissionDeniedError";
}

/** Status 404, or 410 for records that were deleted. */
export class NotFoundError extends ChronikError {
  override name = "NotFoundError";
}

/** Status 409. */
export class ConflictError extends ChronikError {
  override name = "ConflictError";
}

/** Status 409: the key's stream is closed, so it takes no more records. */
export class StreamClosedError extends ConflictError {
  override name = "StreamClosedError";
  /** The offset of the record that has closed it. */
  readonly currentOffset: number | undefined = this.problem?.current_offset;
}

/** Another client may acquire a lease, or already has. The code is `lease_lost`. */
export class LeaseLostError extends ChronikError {
  override name = "LeaseLostError";
}

/** {@link JobHandle.result} has no value to return. */
export class JobResultError extends ChronikError {
  override name = "JobResultError";
  /** The job's last known state. It is undefined if no node has responded. */
  readonly job: Wire["QueueJob"] | undefined;

  constructor(fields: ErrorFields & { job?: Wire["QueueJob"] | undefined }) {
    super(fields);
    this.job = fields.job;
  }
}

/** The job was rejected, or has failed in all of its deliveries. The code is `job_dead`. */
export class JobDeadError extends JobResultError {
  override name = "JobDeadError";
}

/** The job was canceled or purged. The code is `job_canceled`. */
export class JobCanceledError extends JobResultError {
  override name = "JobCanceledError";
}

/** The queue has skipped the job, for example for a later job with its key. The code is `job_skipped`. */
export class JobSkippedError extends JobResultError {
  override name = "JobSkippedError";
}

/** The job has ended, but its result was not kept or has expired. The code is `result_unavailable`. */
export class ResultUnavailableError extends JobResultError {
  override name = "ResultUnavailableError";
}

/** The job has not ended in time, and may still run. The code is `result_timeout`. */
export class ResultTimeoutError extends JobResultError {
  override name = "ResultTimeoutError";
}

/** Status 412: a condition such as `ifOffset` or `expectKeyOffset` did not hold. */
export class PreconditionFailedError extends ChronikError {
  override name = "PreconditionFailedError";
  /** The offset that the condition was compared with. For `expectKeyOffset`, -1 means that the key has no record. */
  readonly currentOffset: number | undefined = this.problem?.current_offset;
}

/** Status 429. */
export class RateLimitError extends ChronikError {
  override name = "RateLimitError";
}

/** Status 500 or above. */
export class UnavailableError extends ChronikError {
  override name = "UnavailableError";
}

/** The connection failed or broke. The code is `network_error`. */
export class NetworkError extends ChronikError {
  override name = "NetworkError";
}

/** A node was silent for `timeoutMs`. The code is `timeout`. */
export class RequestTimeoutError extends ChronikError {
  override name = "RequestTimeoutError";
}

/** Some records of a batch failed. The others are stored. */
export class BatchError extends ChronikError {
  override name = "BatchError";
  /** The result or the error of each record, in order. */
  readonly results: readonly (WriteResult | ChronikError)[];

  constructor(results: readonly (WriteResult | ChronikError)[]) {
    const errors = results.filter((result) => result instanceof ChronikError);
    super({
      code: "batch_failed",
      detail: `${errors.length} of ${results.length} records failed; see results. The first error is ${errors[0]?.message}`,
      status: 207,
      retryable: errors.every((error) => error.retryable),
      outcome: "unknown",
      cause: errors[0],
    });
    this.results = results;
  }
}

/** A webhook request is not authentic, or is too old. Respond with 401. */
export class WebhookVerificationError extends ChronikError {
  override name = "WebhookVerificationError";

  constructor(detail: string) {
    super({ code: "invalid_webhook", detail });
  }
}

/** The client or the producer is closed. */
export class ClosedError extends ChronikError {
  override name = "ClosedError";

  constructor(what: string) {
    super({ code: "closed", detail: `the ${what} is closed; create a new one` });
  }
}

function classOf(status: number): typeof ChronikError {
  switch (status) {
    case 400: case 413: case 415: case 422: return InvalidRequestError;
    case 401: return AuthenticationError;
    case 403: return PermissionDeniedError;
    case 404: case 410: return NotFoundError;
    case 409: return ConflictError;
    case 412: return PreconditionFailedError;
    case 429: return RateLimitError;
    default: return status >= 500 ? UnavailableError : ChronikError;
  }
}

export function problemError(problem: Wire["Problem"], retryAfterMs?: number): ChronikError {
  const { code, detail, status, retryable, outcome } = problem;
  const kind = code === "stream_closed" ? StreamClosedError : classOf(status);
  return new kind({ code, detail, status, retryable, outcome, problem, retryAfterMs: problem.retry_after_ms ?? retryAfterMs });
}

/** Returns a copy of an error with another outcome, for a caller that shares only its cause. */
export function withOutcome(error: ChronikError, outcome: Outcome): ChronikError {
  if (error.outcome === outcome) return error;
  const copy = error instanceof ClosedError ? new ClosedError("client") : new (error.constructor as typeof ChronikError)(error);
  copy.outcome = outcome;
  return copy;
}

/** Gives an outcome to an exception that is not the client's, such as one of a token function. */
export function wrapped(code: ErrorCode, what: string, cause: unknown, outcome: Outcome): ChronikError {
  return new ChronikError({ code, detail: `${what}: ${cause instanceof Error ? cause.message : "see cause"}`, outcome, cause });
}

/** Converts an error response of a node, of its schema registry, or of a proxy. */
export function responseError({ status, headers }: Response, text: string): ChronikError {
  const body = parseErrorBody(text);
  const retryAfterMs = parseRetryAfter(headers.get("retry-after"));
  if (typeof body?.code === "string" && typeof body.retryable === "boolean" && body.outcome) {
    return problemError({ ...(body as Wire["Problem"]), status }, retryAfterMs);
  }
  const retryable = [408, 429, 502, 503, 504].includes(status);
  const fields = { status, retryAfterMs, retryable, outcome: status >= 500 ? "unknown" : "not_applied" } as const;
  if (typeof body?.error_code === "number") {
    return new (classOf(status))({ ...fields, code: `registry_${body.error_code}`, detail: body.message ?? "", problem: body });
  }
  const detail = status < 400 // a browser reports a redirect as status 0
    ? "the server responded with a redirect, which the client does not follow; use the final address"
    : `status ${status} from a proxy or another server: ${text.replace(/(<[^<>]*>|\s)+/g, " ").trim().slice(0, 200)}`;
  return new (classOf(status))({ ...fields, code: `http_${status}`, detail });
}

function parseErrorBody(text: string): ErrorFields["problem"] {
  try {
    return JSON.parse(text) as ErrorFields["problem"];
  } catch {
    return undefined;
  }
}

function parseRetryAfter(header: string | null): number | undefined {
  const ms = header && /^\d+$/.test(header) ? Number(header) * 1000 : Date.parse(header ?? "") - Date.now();
  return ms > 0 ? ms : undefined;
}

// Each runtime has its own codes and messages. A browser tells nothing, so all its failures are retryable and unknown.
const neverConnected = /ECONNREFUSED|ENOTFOUND|EAI_AGAIN|CONNECT_TIMEOUT|Connection ?Refused|tcp connect error|dns error/i;
const badCertificate = /CERT_|_CERT\b|UNABLE_TO_VERIFY|invalid peer certificate/;
const badAddress = /WRONG_VERSION_NUMBER|bad port/;

/** Converts an exception of `fetch` or of a response body. */
export function networkError(server: string, cause: unknown): NetworkError {
  let clues = "";
  let message = "the request failed";
  type Cause = { code?: string; message?: string; cause?: unknown } | undefined;
  for (let error = cause as Cause, depth = 0; error && depth < 4; error = error.cause as Cause, depth++) {
    clues += ` ${error.code} ${error.message}`;
    message = error.message || error.code || message;
  }
  clues = clues.replace(/https?:\/\/\S+/g, ""); // a topic's name is no clue
  const untrusted = badCertificate.test(clues);
  const permanent = untrusted || badAddress.test(clues);
  return new NetworkError({
    code: "network_error",
    detail: `${server}: ${message}${untrusted ? "; pass the cluster's CA certificate as the option ca, and use a host name that it certifies" : ""}`,
    retryable: !permanent,
    outcome: permanent || neverConnected.test(clues) ? "not_applied" : "unknown",
    cause,
  });
}

export function hasCode(error: unknown, ...codes: ErrorCode[]): boolean {
  return error instanceof ChronikError && codes.includes(error.code);
}
