// Finds the application's OpenTelemetry without importing it, because a bundler fails on an import that is not installed.
// All 1.x copies of @opentelemetry/api in a program share their state through these symbols.
const registryKey = Symbol.for("opentelemetry.js.api.1");
const spanKey = Symbol.for("OpenTelemetry Context Key SPAN");
const baggageKey = Symbol.for("OpenTelemetry Baggage Key");
const suppressKey = Symbol.for("OpenTelemetry SDK Context Key SUPPRESS_TRACING");

export type Attributes = Record<string, string | number | undefined>;

interface TraceState {
  get(key: string): string | undefined;
  set(key: string, value: string): TraceState;
  unset(key: string): TraceState;
  serialize(): string;
}

export interface SpanContext {
  traceId: string;
  spanId: string;
  traceFlags: number;
  isRemote?: boolean;
  traceState?: TraceState;
}

export interface Span {
  spanContext(): SpanContext;
  isRecording(): boolean;
  setAttributes(attributes: Attributes): unknown;
  setStatus(status: { code: number; message?: string }): unknown;
  addEvent(name: string, attributes: Attributes): unknown;
  /** It is missing before version 1.9 of the API. */
  addLink?(link: { context: SpanContext }): unknown;
  end(): void;
}

export interface Context {
  getValue(key: symbol): unknown;
  setValue(key: symbol, value: unknown): Context;
  deleteValue(key: symbol): Context;
}

interface SpanOptions {
  kind: number;
  attributes: Attributes;
  links?: { context: SpanContext }[];
}

export interface OpenTelemetry {
  trace: { getTracer(name: string): { startSpan(name: string, options: SpanOptions, parent: Context): Span } };
  context?: { active(): Context; with<T>(context: Context, run: () => T): T };
}

export const producerKind = 3;
export const consumerKind = 4;
export const errorStatus = 2;

/** Returns OpenTelemetry if the application has registered a tracer provider. */
export function registered(): OpenTelemetry | undefined {
  const api = (globalThis as { [registryKey]?: OpenTelemetry })[registryKey];
  return api?.trace ? api : undefined;
}

function contextOf(values: Readonly<Record<symbol, unknown>>): Context {
  return {
    getValue: (key) => values[key],
    setValue: (key, value) => contextOf({ ...values, [key]: value }),
    deleteValue: (key) => contextOf({ ...values, [key]: undefined }),
  };
}

/** Returns a context that has nothing but a parent for new spans. */
export function below(parent: SpanContext | undefined): Context {
  return contextOf({ [spanKey]: parent && { spanContext: () => parent, isRecording: () => false } });
}

export function activeContext(api: OpenTelemetry): Context {
  return api.context?.active() ?? contextOf({});
}

export function activeSpan(api: OpenTelemetry): Span | undefined {
  return activeContext(api).getValue(spanKey) as Span | undefined;
}

/** Runs a function with this span as the current one. The rest of the context stays, and a record's baggage is added to it. */
export function within<T>(api: OpenTelemetry | undefined, span: Span | undefined, run: () => T, baggage?: string): T {
  if (!api?.context) return run();
  const context = activeContext(api).setValue(spanKey, span);
  return api.context.with(baggage ? context.setValue(baggageKey, baggageOf([...activeBaggage(api), ...parseBaggage(baggage)])) : context, run);
}

type BaggageEntry = [name: string, entry: { value: unknown }];

/** The bytes of baggage that a node stores in a record, and the limit of the standard. */
const maxBaggage = 1024;
const maxParsedBaggage = 8192;

function activeBaggage(api: OpenTelemetry): BaggageEntry[] {
  return (activeContext(api).getValue(baggageKey) as { getAllEntries(): BaggageEntry[] } | undefined)?.getAllEntries() ?? [];
}

/** Implements OpenTelemetry's `Baggage`. Of several entries with one name, the last counts. */
function baggageOf(list: readonly BaggageEntry[]): object {
  const entries = new Map(list);
  const removeEntries = (...names: string[]): object => baggageOf(list.filter(([name]) => !names.includes(name)));
  return {
    getEntry: (name: string) => entries.get(name),
    getAllEntries: () => [...entries],
    setEntry: (...entry: BaggageEntry) => baggageOf([...entries, entry]),
    removeEntry: removeEntries,
    removeEntries,
    clear: () => baggageOf([]),
  };
}

function parseBaggage(text: string): BaggageEntry[] {
  return (text.length > maxParsedBaggage ? [] : text.split(",")).flatMap((member): BaggageEntry[] => {
    const [, name, value = ""] = /^([^=;]+)=([^;]*)/.exec(member.trim()) ?? [];
    try {
      return name ? [[decodeURIComponent(name.trim()), { value: decodeURIComponent(value.trim()) }]] : [];
    } catch {
      return []; // a malformed escape
    }
  });
}

/** Returns the entries of the current baggage that fit into a record. */
export function formatBaggage(api: OpenTelemetry): Pick<TraceHeaders, "baggage"> {
  const escape = (text: string): string => encodeURIComponent(text.replace(/\p{Surrogate}/gu, "\uFFFD"));
  let baggage = "";
  for (const [name, { value }] of activeBaggage(api)) {
    const longer = `${baggage && `${baggage},`}${escape(name)}=${escape(String(value))}`;
    if (longer.length <= maxBaggage) baggage = longer;
  }
  return baggage ? { baggage } : {};
}

/** Runs a function outside the caller's trace. An instrumented `fetch` would pass that on even if the client's tracing is off. */
export function detached<T>(run: () => T): T {
  const context = registered()?.context;
  return context ? context.with(contextOf({}), run) : run();
}

/** Runs a function so that an instrumented `fetch` adds neither a span nor a second `traceparent`. */
export function suppressed<T>(api: OpenTelemetry | undefined, run: () => T): T {
  return api?.context ? api.context.with(contextOf({ [suppressKey]: true }), run) : run();
}

/** The W3C headers. Nodes use them whichever propagator the application has chosen. */
export interface TraceHeaders {
  traceparent?: string;
  tracestate?: string;
  baggage?: string;
}

const traceparentFormat = /^(?!ff)[\da-f]{2}-(?!0{32})([\da-f]{32})-(?!0{16})([\da-f]{16})-([\da-f]{2})(?:-|$)/;
const tracestateFormat = /^[!-~][\t -~]{0,511}$/;

export function formatContext({ traceId, spanId, traceFlags, traceState }: SpanContext): TraceHeaders {
  const traceparent = `00-${traceId}-${spanId}-${traceFlags.toString(16).padStart(2, "0")}`;
  if (!traceparentFormat.test(traceparent)) return {};
  const tracestate = traceState?.serialize() ?? "";
  return tracestateFormat.test(tracestate) ? { traceparent, tracestate } : { traceparent };
}

export function parseContext({ traceparent = "", tracestate = "" }: TraceHeaders): SpanContext | undefined {
  const [, traceId, spanId, flags] = traceparentFormat.exec(traceparent.trim()) ?? [];
  if (!traceId || !spanId || !flags) return undefined;
  const traceState = tracestateFormat.test(tracestate) ? stateOf(tracestate.split(",").map((member) => member.trim())) : undefined;
  return { traceId, spanId, traceFlags: parseInt(flags, 16), isRemote: true, traceState };
}

function stateOf(members: readonly string[]): TraceState {
  const without = (key: string): string[] => members.filter((member) => !member.startsWith(`${key}=`));
  return {
    get: (key) => members.find((member) => member.startsWith(`${key}=`))?.slice(key.length + 1),
    set: (key, value) => stateOf([`${key}=${value}`, ...without(key)]),
    unset: (key) => stateOf(without(key)),
    serialize: () => members.join(","),
  };
}
