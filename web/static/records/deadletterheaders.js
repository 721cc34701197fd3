// The headers that frameworks add to a dead letter: its original topic, and details of the error.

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

// originalTopic returns undefined if no header names one.
export const originalTopic = (/** @type {API.Record} */ record) =>
  conventions.map(([, name]) => headerValue(record, name)).find(Boolean);

// withoutErrorHeaders returns the headers that the record had before it failed.
export const withoutErrorHeaders = (/** @type {API.Header[]} */ headers) =>
  headers.filter((h) => !conventions.some(([prefix]) => h.name.toLowerCase().startsWith(prefix)));
