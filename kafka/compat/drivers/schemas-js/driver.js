// Writes and reads orders with @confluentinc/schemaregistry or @kafkajs/confluent-schema-registry.
// KafkaJS carries the records of both. ../README.md describes the protocol.
const assert = require('node:assert/strict');
const fs = require('node:fs');
const protobuf = require('@bufbuild/protobuf');
const {FileDescriptorSetSchema, timestampFromMs} = require('@bufbuild/protobuf/wkt');
const confluent = require('@confluentinc/schemaregistry');
const {SchemaRegistry} = require('@kafkajs/confluent-schema-registry');
const avsc = require('avsc');
const {Kafka, logLevel} = require('kafkajs');

/**
 * @typedef {{name: string, type: 'AVRO' | 'JSON' | 'PROTOBUF', schema: string, reference: confluent.Reference}} Topic
 * @typedef {import('kafkajs').Message} Message
 * @typedef {object} Library
 * @property {(topic: Topic) => Promise<Message[]>} encode
 * @property {(topic: Topic, value: Buffer, headers: import('kafkajs').IHeaders) => Promise<object | undefined>} decode
 */

/**
 * @type {{client: string, url: string, broker: string, user: string, password: string, descriptors: string,
 *   topics: Topic[], records: number}}
 */
const job = JSON.parse(fs.readFileSync(0, 'utf8'));
const login = {username: job.user, password: job.password};
const kafka = new Kafka({brokers: [job.broker], ssl: true, sasl: {mechanism: 'scram-sha-512', ...login}, logLevel: logLevel.ERROR});
const files = protobuf.createFileRegistry(protobuf.fromBinary(FileDescriptorSetSchema, Buffer.from(job.descriptors, 'base64')));
const Order = files.getMessage('shop.Checkout.Order') ?? assert.fail('the descriptors have no Order');

const common = {customer: {name: 'Zoë'}, note: 'gift'};
const placed = '2026-01-31T12:00:00.123Z';
const unscaled = Buffer.from(1234567890123456789012n.toString(16), 'hex');
const orders = {
  AVRO: {id: 2n ** 53n + 1n, total: unscaled, placed: Date.parse(placed), ...common},
  JSON: {id: Number.MAX_SAFE_INTEGER, total: 19.99, placed, ...common},
  PROTOBUF: protobuf.create(Order, {
    id: 2n ** 53n + 1n, total: {currencyCode: 'EUR', units: 19n, nanos: 990e6}, placed: timestampFromMs(Date.parse(placed)), ...common,
  }),
};

// avsc rejects a long above 2^53 unless it is given a type for it.
const bigLong = avsc.types.LongType.__with({
  fromBuffer: (/** @type {Buffer} */ bytes) => bytes.readBigInt64LE(),
  toBuffer: (/** @type {bigint} */ n) => Buffer.from(BigInt64Array.of(n).buffer),
  fromJSON: BigInt,
  toJSON: Number,
  isValid: (/** @type {unknown} */ n) => typeof n === 'bigint',
  compare: (/** @type {bigint} */ a, /** @type {bigint} */ b) => Math.sign(Number(a - b)),
});
const avroOptions = {typeHook: (/** @type {unknown} */ schema) => (schema === 'long' ? bigLong : undefined)};

/** @returns {Library} */
function confluentLibrary() {
  const client = new confluent.SchemaRegistryClient({
    baseURLs: [`${job.url}/registry`],
    basicAuthCredentials: {credentialsSource: 'USER_INFO', userInfo: `${job.user}:${job.password}`},
  });
  const {VALUE} = confluent.SerdeType;
  const deserializers = {
    AVRO: new confluent.AvroDeserializer(client, VALUE, avroOptions),
    JSON: new confluent.JsonDeserializer(client, VALUE, {}),
    PROTOBUF: new confluent.ProtobufDeserializer(client, VALUE, {}),
  };

  /** @param {Topic} topic @param {confluent.SerializerConfig} config */
  async function serializer({name, type, schema, reference}, config) {
    if (type === 'PROTOBUF') {
      const registry = protobuf.createMutableRegistry(files);
      return new confluent.ProtobufSerializer(client, VALUE, {...config, autoRegisterSchemas: true, registry});
    }
    // These serializers take no schema: they use a registered one, or guess one from the value.
    await client.register(`${name}-value`, {schemaType: type, schema, references: [reference]});
    return type === 'AVRO'
      ? new confluent.AvroSerializer(client, VALUE, {...config, ...avroOptions, useLatestVersion: true})
      : new confluent.JsonSerializer(client, VALUE, {...config, useLatestVersion: true});
  }

  return {
    async encode(topic) {
      const withPrefix = await serializer(topic, {});
      const withHeader = await serializer(topic, {schemaIdSerializer: confluent.HeaderSchemaIdSerializer});
      /** @type {import('kafkajs').IHeaders} */
      const headers = {};
      return [
        {key: job.client, value: await withPrefix.serialize(topic.name, orders[topic.type])},
        {key: `${job.client}+guid`, value: await withHeader.serialize(topic.name, orders[topic.type], headers), headers},
      ];
    },
    decode: (topic, value, headers) => deserializers[topic.type].deserialize(topic.name, value, headers),
  };
}

/** @returns {Library} */
function kafkaJSLibrary() {
  const registry = new SchemaRegistry({host: `${job.url}/registry`, auth: login}, {AVRO: avroOptions});
  return {
    async encode({name, type, schema, reference}) {
      const {id} = await registry.register({type: /** @type {any} */ (type), schema, references: [reference]}, {subject: `${name}-value`});
      return [{key: job.client, value: await registry.encode(id, orders[type])}];
    },
    decode: async (_, value, headers) => (headers.__value_schema_id ? undefined : registry.decode(value)),
  };
}

/** @param {Library} library */
async function write(library) {
  const producer = kafka.producer();
  await producer.connect();
  for (const topic of job.topics) {
    await producer.send({topic: topic.name, messages: await library.encode(topic)});
  }
  await producer.disconnect();
}

/** @param {Library} library */
async function read(library) {
  const consumer = kafka.consumer({groupId: job.client, maxWaitTimeInMs: 100});
  await consumer.subscribe({topics: job.topics.map((topic) => topic.name), fromBeginning: true});
  /** @type {import('kafkajs').EachMessagePayload[]} */
  const received = [];
  await new Promise((resolve, reject) => {
    consumer.run({
      async eachMessage(payload) {
        if (received.push(payload) === job.records) resolve(undefined);
      },
    }).catch(reject);
  });
  await consumer.disconnect();
  for (const topic of job.topics) {
    for (const {message} of received.filter((payload) => payload.topic === topic.name)) {
      const order = await library.decode(topic, message.value ?? assert.fail('a tombstone'), message.headers ?? {});
      if (order !== undefined) {
        assert.deepEqual(structuredClone(order), structuredClone(orders[topic.type])); // without the libraries' classes
        console.log(`${topic.name} ${message.key}`);
      }
    }
  }
}

(process.argv[2] === 'write' ? write : read)(job.client === 'kafkajs' ? kafkaJSLibrary() : confluentLibrary());
