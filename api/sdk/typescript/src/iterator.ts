import type { ChronikRecord } from "./record.js";
import type { Wire } from "./wire.js";

/** One response of a read. */
export interface Page {
  records: ChronikRecord[];
  /** Continues the read after this page. */
  cursor: string;
  /** Whether the read had not reached its end. */
  more: boolean;
  /** What a search has scanned for this page. */
  stats?: Wire["Search"];
  /** Present if the read of a key has reached the end of a closed stream. */
  streamClosed?: boolean;
  /** Present if retention, a trim or compaction may have removed the first records of the key. */
  mayBeTruncated?: boolean;
}

/**
 * The records of a read, for `for await`. The first request is sent when the iteration begins. Leaving the loop closes
 * the iterator, and an aborted `signal` makes it throw the signal's reason.
 */
export class RecordIterator implements AsyncIterableIterator<ChronikRecord> {
  // Not an async generator, which would cost several promises for each record.
  readonly #pages: AsyncGenerator<Page, void, undefined>;
  readonly #signal: AbortSignal | undefined;
  readonly #stop = new AbortController();
  #records: ChronikRecord[] = [];
  #index = 0;
  #left: number;
  #cursor: string | undefined;
  #pageCursor: string | undefined;
  #stats: Wire["Search"] | undefined;
  #streamClosed = false;
  #mayBeTruncated = false;
  #loading: Promise<IteratorResult<ChronikRecord, undefined>> | undefined;

  /** @internal */
  constructor(pages: (stop: AbortSignal) => AsyncGenerator<Page, void, undefined>, options: { signal?: AbortSignal; cursor?: string; limit?: number }) {
    this.#pages = pages(this.#stop.signal);
    this.#signal = options.signal;
    this.#cursor = options.cursor;
    this.#left = options.limit ?? Infinity;
  }

  /**
   * The position to pass as `cursor` to a later read. That read never skips a record that this one has not returned.
   * It can repeat records if this one stopped inside a page. Undefined until the server has reported a position.
   */
  get cursor(): string | undefined {
    return this.#cursor;
  }

  /** For a search, the totals of all pages so far. If `failed` equals `scanned_records`, the expression is probably wrong. */
  get stats(): Wire["Search"] | undefined {
    return this.#stats;
  }

  /** Whether the read of a key has reached the end of a closed stream. */
  get streamClosed(): boolean {
    return this.#streamClosed;
  }

  /** Whether the read of a key has found that retention, a trim or compaction may have removed its first records. */
  get mayBeTruncated(): boolean {
    return this.#mayBeTruncated;
  }

  next(): Promise<IteratorResult<ChronikRecord, undefined>> {
    if (this.#loading) {
      const again = (): ReturnType<typeof this.next> => this.next();
      return this.#loading.then(again, again);
    }
    if (this.#index < this.#records.length && this.#left > 0 && !this.#signal?.aborted) return Promise.resolve(this.#take());
    return (this.#loading = this.#load().finally(() => (this.#loading = undefined)));
  }

  /** Ends the iteration and its connection. A pending `next` reports the end. */
  async close(): Promise<void> {
    this.#left = 0;
    this.#stop.abort();
    await this.#pages.return();
  }

  async return(): Promise<IteratorResult<ChronikRecord, undefined>> {
    await this.close();
    return { done: true, value: undefined };
  }

  /** Returns all remaining records. For `follow`, that requires `limit` or `until`. */
  async toArray(): Promise<ChronikRecord[]> {
    const records = [];
    for await (const record of this) records.push(record);
    return records;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close();
  }

  #take(): IteratorResult<ChronikRecord, undefined> {
    const value = this.#records[this.#index++] as ChronikRecord;
    if (this.#index === this.#records.length) this.#cursor = this.#pageCursor;
    if (--this.#left <= 0) this.#stop.abort();
    return { done: false, value };
  }

  async #load(): Promise<IteratorResult<ChronikRecord, undefined>> {
    try {
      while (this.#left > 0) {
        this.#signal?.throwIfAborted();
        const { done, value: page } = await this.#pages.next();
        if (done || this.#left <= 0) break;
        this.#streamClosed ||= page.streamClosed ?? false;
        this.#mayBeTruncated ||= page.mayBeTruncated ?? false;
        if (page.stats) this.#stats = addStats(this.#stats, page.stats);
        [this.#records, this.#index, this.#pageCursor] = [page.records, 0, page.cursor || this.#cursor];
        if (page.records.length > 0) return this.#take();
        this.#cursor = this.#pageCursor;
      }
    } catch (error) {
      if (!this.#stop.signal.aborted) {
        await this.close();
        throw error;
      }
    }
    return this.return();
  }
}

function addStats(total: Wire["Search"] | undefined, page: Wire["Search"]): Wire["Search"] {
  if (!total) return page;
  return {
    ...page,
    ...(total.first_failure && { first_failure: total.first_failure }),
    ...(total.type_mismatch && { type_mismatch: total.type_mismatch }),
    scanned_records: total.scanned_records + page.scanned_records,
    scanned_bytes: total.scanned_bytes + page.scanned_bytes,
    failed: total.failed + page.failed,
  };
}
