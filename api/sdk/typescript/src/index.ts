// The declarations use Symbol.asyncDispose, which the default libraries of TypeScript lack.
/// <reference lib="esnext.disposable" preserve="true" />

export type { Binary, Bytes } from "./bytes.js";
export { Client, type ListOptions, type RequestOptions } from "./client.js";
export type { ConsumeOptions, GroupBatch } from "./consumer.js";
export {
  AuthenticationError, BatchError, ChronikError, ClosedError, ConflictError, type ErrorCode, InvalidRequestError, JobCanceledError, JobDeadError,
  JobResultError, JobSkippedError, LeaseLostError, NetworkError, NotFoundError, type Outcome, PermissionDeniedError, PreconditionFailedError,
  RateLimitError, RequestTimeoutError, ResultTimeoutError, ResultUnavailableError, StreamClosedError, UnavailableError, WebhookVerificationError,
} from "./errors.js";
export { followSigned, type FollowSignedOptions, type SignedURLSource } from "./follower.js";
export type { Group, ResetOptions } from "./group.js";
export type { Page, RecordIterator } from "./iterator.js";
export { type FailureOptions, type Job, Postpone, Reject, Release } from "./job.js";
export type { AttemptOptions, DeadLetter, DeadLetterOptions, DeadLetters, JobHandle, JobID, JobList, JobListOptions, JobState, ListedJob } from "./jobs.js";
export type { Int64 } from "./json.js";
export type { EraseOptions, Key } from "./key.js";
export type { DeleteKeyOptions, GetOptions, Keys, ListKeysOptions, PutOptions, UpdateOptions } from "./keys.js";
export type { Lease, LeaseOptions } from "./lease.js";
export type { Message, MessageOptions, RecordHeaders } from "./message.js";
export type { CallOptions, ClientOptions, ErrorListener } from "./options.js";
export type { Delivery, Producer, ProducerOptions } from "./producer.js";
export type { JobSelection, Queue, ReceiveOptions, RedriveOptions } from "./queue.js";
export type { DecodeOptions, FollowOptions, ReadOptions } from "./read.js";
export type { ChronikRecord, WriteResult } from "./record.js";
export type { Fetch } from "./runtime.js";
export type { RunOptions, Schedule, ScheduleSettings } from "./schedule.js";
export type { Compatibility, RegisterOptions, Schemas } from "./schemas.js";
export type { SignOptions } from "./sign.js";
export type { Time } from "./time.js";
export type { Topic, TopicOptions } from "./topic.js";
export type { OwnerOptions, TransactionOptions, Transactions } from "./transactions.js";
export type { Query } from "./url.js";
export { type RequestHeaders, verifyWebhook, type Webhook } from "./webhook.js";
export type { Wire } from "./wire.js";
export type { WorkOptions } from "./worker.js";
export type { BatchOptions, WriteOptions } from "./write.js";
