// The names of the options. The compiler compares each use with the method's type.
export const signal = ["signal"] as const;
export const defaults = ["timeoutMs", "retryForMs", "traceparent"] as const;
export const call = [...signal, ...defaults] as const;
export const decode = ["decode", ...call] as const;
export const list = ["prefix", ...call] as const;
export const owner = ["owner", ...call] as const;
export const topic = ["partitions", "replicationFactor", "configs", ...call] as const;
export const register = ["type", "references", ...call] as const;

export const schema = ["schema", "keySchema"] as const;
const content = ["headers", "delayMs", "deliverAt"] as const;
const record = ["key", ...content, "partition", "timestamp"] as const;
export const message = ["value", ...record, "topic"] as const;
export const send = [...record, "signal", "traceparent"] as const;
export const batch = ["acks", "idempotencyKey", "partition", "expectOffset", "expectKeyOffset", "ttlMs", "close", ...schema, ...call] as const;
export const write = ["key", ...content, "timestamp", "contentType", ...batch] as const;
export const producer = ["lingerMs", "maxBatchRecords", "maxBatchBytes", "maxBufferBytes", "onError", "stopOnFailure", "acks", ...schema, ...defaults] as const;
export const keyValue = [...content, "contentType", "ttlMs", ...schema, ...call] as const;

const range = ["start", "until", "partition", "offset", "tail", "cursor", "key", "limit", "order", "isolation", "clamp", "requireComplete"] as const;
export const search = [...range, "pageSize", ...decode] as const;
export const read = ["where", ...search] as const;
export const follow = ["where", ...range, "onError", "decode", "signal", "timeoutMs", "traceparent"] as const;

export const consume = ["start", "limit", "sessionMs", "instance", "onError", ...decode] as const;
export const jobs = ["topics", "lockMs", "workerName", ...decode] as const;
export const failure = ["reason", "traceback", ...call] as const;
