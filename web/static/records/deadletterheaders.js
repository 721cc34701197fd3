// Where a record came from that was set aside because it could not be processed. What
// does that names the topic in a header, and adds others about the error.

// families are [what the names begin with, the one that names the topic]: of Spring,
// Kafka Connect, Kafka Streams, SmallRye, and what people choose themselves.
const families = [
  ['kafka_dlt-', 'kafka_dlt-original-topic'],
  ['__connect.errors.', '__connect.errors.topic'],
  ['__streams.errors.', '__streams.errors.topic'],
  ['dead-letter-', 'dead-letter-topic'],
  ['x-original-', 'x-original-topic'],
  ['original-', 'original-topic'],
];

const named = (record, name) => record.headers.findLast((h) => h.name.toLowerCase() === name && h.value)?.value;

// originOf is the topic, undefined of a record that names none.
export const originOf = (record) => families.map(([, name]) => named(record, name)).find(Boolean);

// withoutError are the headers that the record had before.
export const withoutError = (headers) =>
  headers.filter((h) => !families.some(([begin]) => h.name.toLowerCase().startsWith(begin)));
