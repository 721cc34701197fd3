// The headers that Chronik's queues and frameworks add to a dead letter: its original topic, and details of the error.

// conventions lists [header prefix, header with the topic] for Spring, Kafka Connect, Kafka Streams, SmallRye, and
// two common custom forms.
const conventions = [
  ['kafka_dlt-', 'kafka_dlt-original-topic'],
  ['__connect.errors.', '__connect.errors.topic'],
  ['__streams.errors.', '__streams.errors.topic'],
  ['dead-letter-', 'dead-letter-topic'],
  ['x-original-', 'x-original-topic'],
  ['original-', 'original-topic'],
];

const headerValue = (/** @type {API.Record} */ record, /** @type {string} */ name) =>
  record.headers.findLast((h) => h.name.toLowerCase() === name && h.value)?.value;

const queuePrefix = 'chronik-dead-';

// queueOf returns the queue's name, which a node with --ascii-headers may have escaped.
function queueOf(/** @type {API.Header[]} */ headers) {
  const [name, encoding] = ['queue', 'encoding']
    .map((end) => headers.findLast((h) => h.name === queuePrefix + end)?.value);
  try {
    return name && encoding === 'json' ? String(JSON.parse(`"${name}"`)) : name;
  } catch {
    return name; // any producer can set these headers
  }
}

// deadInQueue returns the queue that wrote this dead letter, if one did. A record can fail in turn in a queue and in
// a framework. Each appends its headers, so the last header with a topic belongs to the latest failure.
export function deadInQueue(/** @type {{headers: API.Header[]}} */ {headers}) {
  const origin = headers.findLast((h) => h.value &&
    (h.name === queuePrefix + 'topic' || conventions.some(([, name]) => h.name.toLowerCase() === name)));
  return origin?.name === queuePrefix + 'topic'
    ? {topic: origin.value, queue: queueOf(headers)} : undefined;
}

// originalTopic returns undefined if no header names one.
export const originalTopic = (/** @type {API.Record} */ record) =>
  deadInQueue(record)?.topic ?? conventions.map(([, name]) => headerValue(record, name)).find(Boolean);

// withoutErrorHeaders returns the headers that the record had before it failed. A queue adds only its own headers,
// and has already removed chronik-deliver-at, so all others are the producer's.
export function withoutErrorHeaders(/** @type {API.Header[]} */ headers) {
  const prefixes = deadInQueue({headers}) ? [queuePrefix] : conventions.map(([prefix]) => prefix);
  return headers.filter((h) => !prefixes.some((prefix) => h.name.toLowerCase().startsWith(prefix)));
}
