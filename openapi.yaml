openapi: 3.1.0
info:
  title: Chronik
  version: 1.0.0
  summary: A distributed log service over HTTP.
  description: |
    Topics are divided into partitions; a partition is a log of records, each with an offset. Offsets are
    dense, final, and at most 2^53-1. "Next offset" is meant wherever an offset marks a place in the log.

    A record is answered when it is synced to disk on every in-sync replica (`acks=all`, the default).

    Every error is `application/problem+json` (schema Problem). Its `code` is one of ErrorCode; `retryable`
    says whether the same request can succeed later; `outcome` says whether anything was changed. A 429 or 503
    carries Retry-After. HEAD works wherever GET does; of a stream it gives the head. A path that lacks the method
    answers 405 with Allow. Headers above their limit are refused by the HTTP server itself with a plain 431, a
    malformed request with a plain 400.

    Request bodies may be compressed (`Content-Encoding: gzip` or `zstd`); answers are, when Accept-Encoding
    asks for it. Limits, unless configured otherwise (`GET /v1/cluster` tells): a record 1 MiB, a batch 10 MiB
    or 10,000 records, `limit` 1,000, `max_bytes` 10 MiB, `wait` 60 s, request headers 64 KiB.
  license: {name: Apache-2.0, identifier: Apache-2.0}
servers:
  - url: /
    description: The node that serves this description. Give a generated client the node's URL.
security:
  - bearerAuth: []
  - basicAuth: []
  - {}
tags:
  - name: topics
    description: Create, configure and delete topics.
  - name: partitions
    description: Leaders, replicas and offsets.
  - name: produce
    description: Write records.
  - name: consume
    description: Read records, once or live.
  - name: keys
    description: The latest record of each key of a compacted topic.
  - name: groups
    description: Consumer groups, of HTTP and Kafka members together.
  - name: transactions
    description: Several writes as one.
  - name: security
    description: >-
      Users, tokens and what they may do. A change waits up to five seconds for all live nodes. Its successful response
      has the header `Log-Unconfirmed-Nodes` (node ids, such as `2, 3`) if some nodes, alive or down, have not confirmed it.
      Those may still accept the old credentials and rules.
  - name: cluster
    description: The cluster and this node's health.

paths:
  /v1/topics:
    get:
      operationId: listTopics
      tags: [topics]
      summary: List topics by name
      parameters:
        - name: prefix
          in: query
          description: Only names that begin with this.
          schema: {type: string, maxLength: 249}
          example: order
        - name: limit
          in: query
          description: The most topics of one page.
          schema: {type: integer, format: int32, minimum: 1, maximum: 1000, default: 100}
        - name: page_token
          in: query
          description: next_page_token of the page before.
          schema: {type: string, maxLength: 512}
      responses:
        '200':
          description: A page of topics in the order of their names.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TopicList'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    post:
      operationId: createTopic
      tags: [topics]
      summary: Create a topic
      description: Answers once the topic is visible on this node and each partition has a leader.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/TopicSpec'}
            example: {name: orders, partitions: 3, configs: {retention.ms: '604800000'}}
      responses:
        '201':
          description: The topic as it was created.
          headers:
            Location: {$ref: '#/components/headers/Location'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Topic'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
  /v1/topics/{topic}:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
    get:
      operationId: describeTopic
      tags: [topics]
      summary: Describe a topic with the value of each config
      responses:
        '200':
          description: The topic.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Topic'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    put:
      operationId: ensureTopic
      tags: [topics]
      summary: Create the topic unless it exists
      description: >-
        What the body leaves out is not compared. When the topic exists with another partition count, replication
        factor or config value than the body states, the answer is 409 topic_exists and nothing is changed.
        Comparing configs needs DescribeConfigs or Create on the topic; only DescribeConfigs shows the differing value.
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/TopicSettings'}
            example: {partitions: 3}
      responses:
        '200':
          description: The topic existed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Topic'}
        '201':
          description: The topic was created.
          headers:
            Location: {$ref: '#/components/headers/Location'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Topic'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
    patch:
      operationId: alterTopic
      tags: [topics]
      summary: Change configs (JSON merge patch)
      description: >-
        A body of the type `application/json` is the same merge patch. It is not listed below, where generators would make
        two operations of it.
      requestBody:
        required: true
        content:
          application/merge-patch+json:
            schema: {$ref: '#/components/schemas/TopicPatch'}
            example: {configs: {retention.ms: '3600000', segment.bytes: null}}
      responses:
        '200':
          description: The topic after the change.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Topic'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
    delete:
      operationId: deleteTopic
      tags: [topics]
      summary: Delete the topic and its records
      responses:
        '204':
          description: The topic is gone.
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
  /v1/topics/{topic}/partitions:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
    get:
      operationId: listPartitions
      tags: [partitions]
      summary: List the topic's partitions
      responses:
        '200':
          description: Every partition in the order of its number.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/PartitionList'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    post:
      operationId: addPartitions
      tags: [partitions]
      summary: Raise the number of partitions
      description: >-
        Records stay where they are, but new records of a key may go to another partition than before. A compacted
        topic therefore refuses unless force is true.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/AddPartitions'}
            example: {count: 6}
      responses:
        '200':
          description: The topic with its new partition count.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Topic'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
  /v1/topics/{topic}/partitions/{partition}:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
      - {$ref: '#/components/parameters/PartitionPath'}
    get:
      operationId: describePartition
      tags: [partitions]
      summary: Describe a partition
      responses:
        '200':
          description: The partition.
          headers:
            Log-Start-Offset: {$ref: '#/components/headers/Log-Start-Offset'}
            Log-High-Watermark: {$ref: '#/components/headers/Log-High-Watermark'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Partition'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    head:
      operationId: headPartition
      tags: [partitions]
      summary: The partition's offsets as headers
      responses:
        '200':
          description: The partition exists.
          headers:
            Log-Start-Offset: {$ref: '#/components/headers/Log-Start-Offset'}
            Log-High-Watermark: {$ref: '#/components/headers/Log-High-Watermark'}
        '400': {description: The request is malformed.}
        '403': {description: The Host is not allowed.}
        '404': {description: No such topic or partition.}
        '429': {description: Too much is in flight.}
        '500': {description: The node failed.}
        '503': {description: Not now.}
        '504': {description: The answer did not arrive in time.}
  /v1/topics/{topic}/partitions/{partition}/offsets:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
      - {$ref: '#/components/parameters/PartitionPath'}
    get:
      operationId: getOffsets
      tags: [partitions]
      summary: A partition's offsets, or the offset at a time
      parameters:
        - name: timestamp
          in: query
          description: >-
            The answer's offset is that of the first record that is not older. Unix milliseconds, where ten digits are
            seconds and sixteen microseconds, seconds with a fraction (`1797465600.25`), or a time as in `from`.
          schema: {type: string, x-go-type: int64} # generators mishandle a union of integer and string
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Prefer'}
        - {$ref: '#/components/parameters/Linearizable'}
      responses:
        '200':
          description: The offsets.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Offsets'}
              example: {partition: 0, log_start_offset: 0, high_watermark: 50, last_stable_offset: 50, leader_epoch: 0,
                        offset: 42, timestamp: 1767225600000}
        '307': {$ref: '#/components/responses/Redirected'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/topics/{topic}/records:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
    get:
      operationId: readTopic
      tags: [consume]
      summary: Read all partitions of a topic
      description: >-
        Start with `from`, `timestamp` or `tail`; without any, at the earliest record. `until` is where the read ends.
        While `more` is true, ask again with the answer's `cursor`. `key` and `where` give only some records. `order`
        merges the partitions by time; those of a topic with more than 256 always are. Such a read covers what was there
        when it began: it can't follow, its `partitions` are empty, and its last `cursor` is, too.
      parameters:
        - {$ref: '#/components/parameters/From'}
        - {$ref: '#/components/parameters/Cursor'}
        - {$ref: '#/components/parameters/Timestamp'}
        - {$ref: '#/components/parameters/Tail'}
        - {$ref: '#/components/parameters/Until'}
        - {$ref: '#/components/parameters/KeyFilter'}
        - {$ref: '#/components/parameters/Where'}
        - {$ref: '#/components/parameters/Order'}
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/MaxBytes'}
        - {$ref: '#/components/parameters/MinBytes'}
        - {$ref: '#/components/parameters/Wait'}
        - {$ref: '#/components/parameters/Isolation'}
        - {$ref: '#/components/parameters/Clamp'}
        - {$ref: '#/components/parameters/Format'}
        - {$ref: '#/components/parameters/Follow'}
        - {$ref: '#/components/parameters/Value'}
        - {$ref: '#/components/parameters/TopicId'}
        - {$ref: '#/components/parameters/LastEventId'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Linearizable'}
        - {$ref: '#/components/parameters/Strict'}
      responses:
        '200':
          description: Records, none when `wait` ended without any.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
            Log-Cursor: {$ref: '#/components/headers/Log-Cursor'}
            Log-Missed: {$ref: '#/components/headers/Log-Missed'}
            Log-Missed-Omitted: {$ref: '#/components/headers/Log-Missed-Omitted'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TopicPage'}
            application/x-ndjson:
              schema: {$ref: '#/components/schemas/NdjsonStream'}
            text/event-stream:
              schema: {$ref: '#/components/schemas/EventStream'}
            application/octet-stream:
              schema: {$ref: '#/components/schemas/Bytes'}
        '204': {$ref: '#/components/responses/StreamOver'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '406': {$ref: '#/components/responses/Problem406'}
        '410': {$ref: '#/components/responses/Problem410'}
        '412': {$ref: '#/components/responses/Problem412'}
        '416': {$ref: '#/components/responses/Problem416'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    post:
      operationId: produceRecord
      tags: [produce]
      summary: Write one record; its value is the body
      description: >-
        Every Content-Type is taken as opaque bytes and is kept with the record. The partition is that of
        `partition`, else of the key, else of the Idempotency-Key, else the broker's choice. An unknown topic is
        created when the node allows it and the record can be stored there. `expect_offset`, `fence` and Producer-Seq
        need `partition`. A key is hashed as the topic config `chronik.partitioner` says: murmur2 (the default), crc32
        or fnv1a.
      parameters:
        - {$ref: '#/components/parameters/PartitionQuery'}
        - {$ref: '#/components/parameters/RecordKey'}
        - {$ref: '#/components/parameters/RecordTimestamp'}
        - {$ref: '#/components/parameters/Acks'}
        - {$ref: '#/components/parameters/ExpectOffset'}
        - {$ref: '#/components/parameters/FenceQuery'}
        - {$ref: '#/components/parameters/LogKey'}
        - {$ref: '#/components/parameters/LogHeader'}
        - {$ref: '#/components/parameters/IdempotencyKey'}
        - {$ref: '#/components/parameters/ProducerId'}
        - {$ref: '#/components/parameters/ProducerEpoch'}
        - {$ref: '#/components/parameters/ProducerSeq'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Prefer'}
        - {$ref: '#/components/parameters/RecordHeader'}
      requestBody: {$ref: '#/components/requestBodies/RecordBody'}
      responses:
        '200': {$ref: '#/components/responses/RecordRepeated'}
        '201': {$ref: '#/components/responses/RecordProduced'}
        '202': {$ref: '#/components/responses/RecordAccepted'}
        '307': {$ref: '#/components/responses/Redirected'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '412': {$ref: '#/components/responses/Problem412'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '422': {$ref: '#/components/responses/Problem422'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
  /v1/records:
    get:
      operationId: readTopics
      tags: [consume]
      summary: Read several topics as one
      description: >-
        As the read of one topic, with the same parameters. Records and `partitions` tell their `topic`, and one `cursor`
        belongs to all. The topics have at most 256 partitions together. Each needs the right to read it.
      parameters:
        - name: topics
          in: query
          required: true
          description: The names of 1 to 100 topics, with commas between them.
          schema: {type: string}
          example: greetings
        - {$ref: '#/components/parameters/From'}
        - {$ref: '#/components/parameters/Cursor'}
        - {$ref: '#/components/parameters/Timestamp'}
        - {$ref: '#/components/parameters/Tail'}
        - {$ref: '#/components/parameters/Until'}
        - {$ref: '#/components/parameters/KeyFilter'}
        - {$ref: '#/components/parameters/Where'}
        - {$ref: '#/components/parameters/Order'}
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/MaxBytes'}
        - {$ref: '#/components/parameters/MinBytes'}
        - {$ref: '#/components/parameters/Wait'}
        - {$ref: '#/components/parameters/Isolation'}
        - {$ref: '#/components/parameters/Clamp'}
        - {$ref: '#/components/parameters/Format'}
        - {$ref: '#/components/parameters/Follow'}
        - {$ref: '#/components/parameters/Value'}
        - {$ref: '#/components/parameters/LastEventId'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Linearizable'}
        - {$ref: '#/components/parameters/Strict'}
      responses:
        '200':
          description: Records, none when `wait` ended without any.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
            Log-Cursor: {$ref: '#/components/headers/Log-Cursor'}
            Log-Missed: {$ref: '#/components/headers/Log-Missed'}
            Log-Missed-Omitted: {$ref: '#/components/headers/Log-Missed-Omitted'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TopicPage'}
              example:
                records:
                  - {topic: greetings, partition: 0, offset: 0, timestamp: 1767225600000, key: null, value: hello,
                     encoding: utf8, headers: []}
                cursor: AQgAAQAAAAAAAAAAAAAAAAAAAAABARl0u4Y
                partitions:
                  - {topic: greetings, partition: 0, next_offset: 1, high_watermark: 1, log_start_offset: 0,
                     last_stable_offset: 1}
                more: false
            application/x-ndjson:
              schema: {$ref: '#/components/schemas/NdjsonStream'}
            text/event-stream:
              schema: {$ref: '#/components/schemas/EventStream'}
            application/octet-stream:
              schema: {$ref: '#/components/schemas/Bytes'}
        '204': {$ref: '#/components/responses/StreamOver'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '406': {$ref: '#/components/responses/Problem406'}
        '410': {$ref: '#/components/responses/Problem410'}
        '412': {$ref: '#/components/responses/Problem412'}
        '416': {$ref: '#/components/responses/Problem416'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/topics/{topic}/batches:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
    post:
      operationId: produceBatch
      tags: [produce]
      summary: Write many records
      description: |
        - `application/json`: all records of the body, one result for each, in order. Records of one partition
          stay in order; the request is not atomic.
        - `application/x-ndjson`: one BatchRecord per line; one BatchResultItem per line is answered, in order,
          while a chunked request is still sent, otherwise after the body. The client may send everything before it
          reads. The body has no size limit, a line has that of a record. It may be
          silent for an hour (`--lines-timeout`). What a read puts between its records, and its `end`, is passed over.
        - `text/plain`: each line is a record, an empty one too; its value is the line without the line feed. `key`,
          Log-Key and Log-Header hold for all of them. Size and silence are bounded as for NDJSON. The answer is the
          short one of `Prefer: return=minimal`.
        - `application/vnd.kafka.recordbatch.v2`: one or more record batches of Kafka's format, which needs
          `partition`. They are stored as they are; one result for each batch.
      parameters:
        - {$ref: '#/components/parameters/PartitionQuery'}
        - name: key
          in: query
          description: The key of each record as text; of `text/plain` only.
          schema: {type: string}
        - {$ref: '#/components/parameters/Acks'}
        - {$ref: '#/components/parameters/ExpectOffset'}
        - {$ref: '#/components/parameters/FenceQuery'}
        - {$ref: '#/components/parameters/LogKey'}
        - {$ref: '#/components/parameters/LogHeader'}
        - {$ref: '#/components/parameters/IdempotencyKey'}
        - {$ref: '#/components/parameters/ProducerId'}
        - {$ref: '#/components/parameters/ProducerEpoch'}
        - {$ref: '#/components/parameters/ProducerSeq'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Prefer'}
        - {$ref: '#/components/parameters/RecordHeader'}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Batch'}
            example: {records: [{key: u1, value: hello}, {key: u2, value: AAEC, encoding: base64}]}
          application/x-ndjson:
            schema: {$ref: '#/components/schemas/NdjsonStream'}
          text/plain:
            schema: {type: string}
          application/vnd.kafka.recordbatch.v2:
            schema: {$ref: '#/components/schemas/Bytes'}
      responses:
        '200':
          description: >-
            Every record was written. In an NDJSON answer, which begins with the first line that was written, each line
            has its own result or error. A body of which no line was written is answered with a problem that tells the
            `line`; where the refusals go on for more than a second, they are answered one by one.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/BatchResult'}
            application/x-ndjson:
              schema: {$ref: '#/components/schemas/NdjsonStream'}
        '202':
          description: acks=none, accepted into memory; offsets are not told.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/BatchResult'}
        '207':
          description: Some records were written, others not; each result tells.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/BatchResult'}
        '307': {$ref: '#/components/responses/Redirected'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '412': {$ref: '#/components/responses/Problem412'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '422': {$ref: '#/components/responses/Problem422'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
  /v1/topics/{topic}/partitions/{partition}/records:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
      - {$ref: '#/components/parameters/PartitionPath'}
    get:
      operationId: readPartition
      tags: [consume]
      summary: Read a partition from an offset
      description: >-
        Start with one of `offset`, `from`, `timestamp` and `tail`; without any, at the earliest record. While `more` is
        true, ask again with the answer's `cursor`. `key` and `where` give only some records. A range with explicit
        `offset` and `end` below the last stable offset never changes and carries an ETag, unless it is searched.
      parameters:
        - {$ref: '#/components/parameters/Cursor'}
        - name: offset
          in: query
          description: The first offset to read.
          schema: {$ref: '#/components/schemas/Offset'}
        - {$ref: '#/components/parameters/From'}
        - {$ref: '#/components/parameters/Timestamp'}
        - {$ref: '#/components/parameters/Tail'}
        - name: end
          in: query
          description: The offset to stop before. The answer, live streams included, ends there.
          schema: {$ref: '#/components/schemas/Offset'}
        - {$ref: '#/components/parameters/Until'}
        - {$ref: '#/components/parameters/KeyFilter'}
        - {$ref: '#/components/parameters/Where'}
        - {$ref: '#/components/parameters/Order'}
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/MaxBytes'}
        - {$ref: '#/components/parameters/MinBytes'}
        - {$ref: '#/components/parameters/Wait'}
        - {$ref: '#/components/parameters/Isolation'}
        - {$ref: '#/components/parameters/Clamp'}
        - {$ref: '#/components/parameters/Format'}
        - {$ref: '#/components/parameters/Follow'}
        - {$ref: '#/components/parameters/Value'}
        - {$ref: '#/components/parameters/TopicId'}
        - {$ref: '#/components/parameters/LastEventId'}
        - {$ref: '#/components/parameters/IfNoneMatch'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Prefer'}
        - {$ref: '#/components/parameters/Linearizable'}
        - {$ref: '#/components/parameters/Strict'}
      responses:
        '200':
          description: Records, none when `wait` ended without any.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
            ETag: {$ref: '#/components/headers/ETag'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
            Log-Next-Offset: {$ref: '#/components/headers/Log-Next-Offset'}
            Log-Start-Offset: {$ref: '#/components/headers/Log-Start-Offset'}
            Log-High-Watermark: {$ref: '#/components/headers/Log-High-Watermark'}
            Log-Missed: {$ref: '#/components/headers/Log-Missed'}
            Log-Missed-Omitted: {$ref: '#/components/headers/Log-Missed-Omitted'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RecordPage'}
              example:
                records:
                  - {partition: 0, offset: 0, timestamp: 1767225600000, key: null, value: hello, encoding: utf8,
                     headers: []}
                next_offset: 1
                high_watermark: 1
                log_start_offset: 0
                last_stable_offset: 1
                cursor: AQEAAAAAAAAAAAAAAAAAAAABAAEBGVYVfQ
                more: false
            application/x-ndjson:
              schema: {$ref: '#/components/schemas/NdjsonStream'}
            text/event-stream:
              schema: {$ref: '#/components/schemas/EventStream'}
            application/vnd.kafka.recordbatch.v2:
              schema: {$ref: '#/components/schemas/Bytes'}
            application/octet-stream:
              schema: {$ref: '#/components/schemas/Bytes'}
        '204': {$ref: '#/components/responses/StreamOver'}
        '304': {$ref: '#/components/responses/NotModified'}
        '307': {$ref: '#/components/responses/Redirected'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '406': {$ref: '#/components/responses/Problem406'}
        '410': {$ref: '#/components/responses/Problem410'}
        '412': {$ref: '#/components/responses/Problem412'}
        '416': {$ref: '#/components/responses/Problem416'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    post:
      operationId: produceToPartition
      tags: [produce]
      summary: Write one record to a partition; its value is the body
      parameters:
        - {$ref: '#/components/parameters/RecordKey'}
        - {$ref: '#/components/parameters/RecordTimestamp'}
        - {$ref: '#/components/parameters/Acks'}
        - {$ref: '#/components/parameters/ExpectOffset'}
        - {$ref: '#/components/parameters/FenceQuery'}
        - {$ref: '#/components/parameters/LogKey'}
        - {$ref: '#/components/parameters/LogHeader'}
        - {$ref: '#/components/parameters/IdempotencyKey'}
        - {$ref: '#/components/parameters/ProducerId'}
        - {$ref: '#/components/parameters/ProducerEpoch'}
        - {$ref: '#/components/parameters/ProducerSeq'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Prefer'}
        - {$ref: '#/components/parameters/RecordHeader'}
      requestBody: {$ref: '#/components/requestBodies/RecordBody'}
      responses:
        '200': {$ref: '#/components/responses/RecordRepeated'}
        '201': {$ref: '#/components/responses/RecordProduced'}
        '202': {$ref: '#/components/responses/RecordAccepted'}
        '307': {$ref: '#/components/responses/Redirected'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '412': {$ref: '#/components/responses/Problem412'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '422': {$ref: '#/components/responses/Problem422'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
    delete:
      operationId: trimPartition
      tags: [partitions]
      summary: Delete the records below an offset
      parameters:
        - name: before
          in: query
          required: true
          description: The offset that the log starts at afterwards. Above the high watermark is 416.
          schema: {$ref: '#/components/schemas/Offset'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Prefer'}
      responses:
        '204':
          description: The records are gone. A log that started there or later is left as it is.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
            Log-Start-Offset: {$ref: '#/components/headers/Log-Start-Offset'}
        '307': {$ref: '#/components/responses/Redirected'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '416': {$ref: '#/components/responses/Problem416'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
  /v1/topics/{topic}/partitions/{partition}/replicas:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
      - {$ref: '#/components/parameters/PartitionPath'}
    put:
      operationId: reassignPartition
      tags: [partitions]
      summary: Reassign the partition to other replicas
      description: >-
        The new replicas are added at once; the old ones leave when the new ones are in sync. Until then the
        partition shows `target`. Records are served all the time.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Reassignment'}
            example: {replicas: [1]}
      responses:
        '202':
          description: The reassignment is under way, or there was nothing to do.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Partition'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    delete:
      operationId: cancelReassignment
      tags: [partitions]
      summary: Cancel the reassignment
      description: >-
        The partition has its former replicas again, also those that are away. Until all of them are in sync, added ones
        that are in sync stay, too. Without a reassignment nothing changes.
      responses:
        '200':
          description: The partition.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Partition'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/topics/{topic}/partitions/{partition}/records/{offset}:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
      - {$ref: '#/components/parameters/PartitionPath'}
      - name: offset
        in: path
        required: true
        description: The record's offset.
        schema: {$ref: '#/components/schemas/Offset'}
        example: 0
    get:
      operationId: getRecord
      tags: [consume]
      summary: One record's exact bytes
      description: >-
        The body is the record's value with the Content-Type that it was written with. A tombstone is 204. Metadata
        are in Log-* headers, as far as those have room. With `format=json` the body is the whole record as
        `application/json`, schema Record; a tombstone is 200 then, its value null. 404 record_aborted says that the
        record's transaction was aborted; before it has ended, there is no record yet.
      parameters:
        - {$ref: '#/components/parameters/Isolation'}
        - {$ref: '#/components/parameters/RecordFormat'}
        - {$ref: '#/components/parameters/Value'}
        - {$ref: '#/components/parameters/TopicId'}
        - {$ref: '#/components/parameters/IfNoneMatch'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Prefer'}
        - {$ref: '#/components/parameters/Linearizable'}
      responses:
        '200':
          description: The value.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
            ETag: {$ref: '#/components/headers/ETag'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
            Log-Partition: {$ref: '#/components/headers/Log-Partition'}
            Log-Offset: {$ref: '#/components/headers/Log-Offset'}
            Log-Timestamp: {$ref: '#/components/headers/Log-Timestamp'}
            Log-Key: {$ref: '#/components/headers/Log-Key'}
            Log-Key-Omitted: {$ref: '#/components/headers/Log-Key-Omitted'}
            Log-Header: {$ref: '#/components/headers/Log-Header'}
            Log-Headers-Omitted: {$ref: '#/components/headers/Log-Headers-Omitted'}
          content:
            application/octet-stream:
              schema: {$ref: '#/components/schemas/Bytes'}
            '*/*':
              schema: {}
        '204':
          description: The record is a tombstone, its value is null.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
            Log-Partition: {$ref: '#/components/headers/Log-Partition'}
            Log-Offset: {$ref: '#/components/headers/Log-Offset'}
            Log-Timestamp: {$ref: '#/components/headers/Log-Timestamp'}
            Log-Key: {$ref: '#/components/headers/Log-Key'}
            Log-Key-Omitted: {$ref: '#/components/headers/Log-Key-Omitted'}
            Log-Header: {$ref: '#/components/headers/Log-Header'}
            Log-Headers-Omitted: {$ref: '#/components/headers/Log-Headers-Omitted'}
        '304': {$ref: '#/components/responses/NotModified'}
        '307': {$ref: '#/components/responses/Redirected'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '410': {$ref: '#/components/responses/Problem410'}
        '412': {$ref: '#/components/responses/Problem412'}
        '416': {$ref: '#/components/responses/Problem416'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    head:
      operationId: headRecord
      tags: [consume]
      summary: One record's metadata as headers
      parameters:
        - {$ref: '#/components/parameters/Isolation'}
        - {$ref: '#/components/parameters/RecordFormat'}
        - {$ref: '#/components/parameters/Value'}
        - {$ref: '#/components/parameters/TopicId'}
        - {$ref: '#/components/parameters/IfNoneMatch'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Prefer'}
        - {$ref: '#/components/parameters/Linearizable'}
      responses:
        '200':
          description: The record exists; Content-Length and Content-Type are those of GET.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
            ETag: {$ref: '#/components/headers/ETag'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
            Log-Partition: {$ref: '#/components/headers/Log-Partition'}
            Log-Offset: {$ref: '#/components/headers/Log-Offset'}
            Log-Timestamp: {$ref: '#/components/headers/Log-Timestamp'}
            Log-Key: {$ref: '#/components/headers/Log-Key'}
            Log-Key-Omitted: {$ref: '#/components/headers/Log-Key-Omitted'}
            Log-Header: {$ref: '#/components/headers/Log-Header'}
            Log-Headers-Omitted: {$ref: '#/components/headers/Log-Headers-Omitted'}
        '204': {description: The record is a tombstone.}
        '304': {$ref: '#/components/responses/NotModified'}
        '307': {$ref: '#/components/responses/Redirected'}
        '400': {description: The request is malformed.}
        '403': {description: The Host is not allowed.}
        '404': {description: 'No such topic, partition or record.'}
        '410': {description: The offset was trimmed.}
        '412': {description: The topic is another one.}
        '429': {description: Too much is in flight.}
        '500': {description: The node failed.}
        '503': {description: Not now.}
        '504': {description: The answer did not arrive in time.}
  /v1/topics/{topic}/partitions/{partition}/fence:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
      - {$ref: '#/components/parameters/PartitionPath'}
    put:
      operationId: setFence
      tags: [produce]
      summary: Set the partition's fence token
      description: >-
        Afterwards an append that states another `fence` is refused with 412. The change takes one offset in the
        log, which readers do not see.
      parameters:
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Prefer'}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Fence'}
            example: {token: writer-7}
      responses:
        '204':
          description: The token is set.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
            Log-Offset: {$ref: '#/components/headers/Log-Offset'}
        '307': {$ref: '#/components/responses/Redirected'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '412': {$ref: '#/components/responses/Problem412'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
  /v1/topics/{topic}/partitions/{partition}/backup:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
      - {$ref: '#/components/parameters/PartitionPath'}
    get:
      operationId: backupPoint
      tags: [cluster]
      summary: Where the partition ends now, and what its leader remembers
      description: >-
        For backups. The headers tell where the log starts and ends, committed, and in which leader epoch; the records
        between are read as record batches. The body is what the leader remembers at that end, opaque: producers'
        sequences, idempotency keys, the fence. It is empty if there is nothing.
      responses:
        '200':
          description: The state at the end of the log.
          headers:
            Log-Start-Offset: {$ref: '#/components/headers/Log-Start-Offset'}
            Log-High-Watermark: {$ref: '#/components/headers/Log-High-Watermark'}
            Log-Leader-Epoch:
              description: No batch of the log is of a later leader epoch.
              schema: {type: integer, format: int32}
          content:
            application/octet-stream:
              schema: {$ref: '#/components/schemas/Bytes'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/topics/{topic}/partitions/{partition}/copy:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
      - {$ref: '#/components/parameters/PartitionPath'}
    get:
      operationId: readCopy
      tags: [cluster]
      summary: The answering node's own copy of the partition
      description: >-
        Whoever leads, and also when nobody does: for a cluster that has lost its majority. The last records of a copy
        may never have been acknowledged, and others may be missing. `chronik cluster backup --copies` uses it.
      parameters:
        - name: offset
          in: query
          description: Where to read from; without it the answer has no records, only the headers.
          schema: {$ref: '#/components/schemas/Offset'}
      responses:
        '200':
          description: Record batches as they are stored, some megabytes at most; the first may begin before the offset.
          headers:
            Log-Start-Offset: {$ref: '#/components/headers/Log-Start-Offset'}
            Log-End-Offset:
              description: The offset after the last record of the copy.
              schema: {$ref: '#/components/schemas/Offset'}
            Log-Leader-Epoch:
              description: That of the last batch.
              schema: {type: integer, format: int32}
          content:
            application/vnd.kafka.recordbatch.v2:
              schema: {$ref: '#/components/schemas/Bytes'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '410': {$ref: '#/components/responses/Problem410'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/topics/{topic}/partitions/{partition}/restore:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
      - {$ref: '#/components/parameters/PartitionPath'}
    put:
      operationId: beginPartitionRestore
      tags: [cluster]
      summary: Prepare a partition of a restored topic for its records
      description: >-
        The body is the state that GET of its backup gave. A repeat changes nothing and tells where an interrupted
        restoration goes on. 409 not_restoring if the partition has a leader.
      parameters:
        - name: start
          in: query
          required: true
          description: Where the first batch begins, or the log, if there is none.
          schema: {$ref: '#/components/schemas/Offset'}
      requestBody:
        required: false
        content:
          application/octet-stream:
            schema: {$ref: '#/components/schemas/Bytes'}
      responses:
        '204':
          description: Batches are to follow from Log-Next-Offset on.
          headers:
            Log-Next-Offset: {$ref: '#/components/headers/Log-Next-Offset'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '412': {$ref: '#/components/responses/Problem412'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
    post:
      operationId: restoreBatches
      tags: [cluster]
      summary: Append batches of a backup as they are
      description: >-
        Offsets, timestamps, producers and leader epochs are kept. The batches follow the end of the log (412
        offset_conflict else) and each other without a gap; those that the log has are passed over.
      requestBody:
        required: true
        content:
          application/vnd.kafka.recordbatch.v2:
            schema: {$ref: '#/components/schemas/Bytes'}
      responses:
        '204':
          description: The batches are on disk.
          headers:
            Log-Next-Offset: {$ref: '#/components/headers/Log-Next-Offset'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '412': {$ref: '#/components/responses/Problem412'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
    delete:
      operationId: endPartitionRestore
      tags: [cluster]
      summary: Have the partition led, and copied to its other replicas
      parameters:
        - name: end
          in: query
          required: true
          description: Where the log must end, else 412 offset_conflict.
          schema: {$ref: '#/components/schemas/Offset'}
      responses:
        '204':
          description: The partition has a leader.
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '412': {$ref: '#/components/responses/Problem412'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
  /v1/topics/{topic}/keys:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
    get:
      operationId: listKeys
      tags: [keys]
      summary: The latest record of each key
      description: >-
        Of a compacted topic, partition by partition, in the order written unless writers outpace the listing, without
        deleted keys. While `more` is true,
        ask again with the answer's `cursor`. A key that is written meanwhile may come again, newer. The last cursor
        goes on in `/v1/topics/{topic}/records?follow&cursor=…`: a table, then its changes since it was begun, without a
        gap. Above 256 partitions `partitions` is empty, and so is the last cursor.
      parameters:
        - name: prefix
          in: query
          description: Only keys that begin with this; any bytes, percent-encoded.
          schema: {type: string}
          example: user-
        - {$ref: '#/components/parameters/Where'}
        - {$ref: '#/components/parameters/Cursor'}
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/MaxBytes'}
        - name: format
          in: query
          description: The form of the answer, before Accept. ndjson has no pages.
          schema: {type: string, enum: [json, ndjson]}
        - {$ref: '#/components/parameters/Value'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Linearizable'}
        - {$ref: '#/components/parameters/Strict'}
      responses:
        '200':
          description: Records.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TopicPage'}
              example:
                records:
                  - {partition: 0, offset: 3, timestamp: 1767225600000, key: user-1, key_encoding: utf8, value: '{"a":1}',
                     encoding: utf8, headers: []}
                cursor: AQAAAAAAAAAAAAAAAAAAAAAAAAEENhqPBQ
                partitions:
                  - {partition: 0, next_offset: 4, high_watermark: 4, log_start_offset: 0, last_stable_offset: 4}
                more: false
                search: {scanned_records: 4, scanned_bytes: 420, left_records: 0, failed: 0}
            application/x-ndjson:
              schema: {$ref: '#/components/schemas/NdjsonStream'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '406': {$ref: '#/components/responses/Problem406'}
        '409': {$ref: '#/components/responses/Problem409'}
        '410': {$ref: '#/components/responses/Problem410'}
        '412': {$ref: '#/components/responses/Problem412'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/topics/{topic}/keys/{key}:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
      - name: key
        in: path
        required: true
        description: The record key, percent-encoded; any bytes.
        schema: {type: string, minLength: 1}
        example: u1
    get:
      operationId: getKey
      tags: [keys]
      summary: The latest value of a key
      description: With `format=json` the body is the whole record as `application/json`, schema Record.
      parameters:
        - {$ref: '#/components/parameters/RecordFormat'}
        - {$ref: '#/components/parameters/Value'}
        - {$ref: '#/components/parameters/IfNoneMatch'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Prefer'}
        - {$ref: '#/components/parameters/Linearizable'}
      responses:
        '200':
          description: The value, with the Content-Type that it was written with.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
            ETag: {$ref: '#/components/headers/ETag'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
            Log-Partition: {$ref: '#/components/headers/Log-Partition'}
            Log-Offset: {$ref: '#/components/headers/Log-Offset'}
            Log-Timestamp: {$ref: '#/components/headers/Log-Timestamp'}
            Log-Key: {$ref: '#/components/headers/Log-Key'}
            Log-Key-Omitted: {$ref: '#/components/headers/Log-Key-Omitted'}
            Log-Header: {$ref: '#/components/headers/Log-Header'}
            Log-Headers-Omitted: {$ref: '#/components/headers/Log-Headers-Omitted'}
          content:
            application/octet-stream:
              schema: {$ref: '#/components/schemas/Bytes'}
            '*/*':
              schema: {}
        '304': {$ref: '#/components/responses/NotModified'}
        '307': {$ref: '#/components/responses/Redirected'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    head:
      operationId: headKey
      tags: [keys]
      summary: A key's metadata as headers
      parameters:
        - {$ref: '#/components/parameters/RecordFormat'}
        - {$ref: '#/components/parameters/Value'}
        - {$ref: '#/components/parameters/IfNoneMatch'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Prefer'}
        - {$ref: '#/components/parameters/Linearizable'}
      responses:
        '200':
          description: The key has a value; its ETag is the offset.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
            ETag: {$ref: '#/components/headers/ETag'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
            Log-Partition: {$ref: '#/components/headers/Log-Partition'}
            Log-Offset: {$ref: '#/components/headers/Log-Offset'}
            Log-Timestamp: {$ref: '#/components/headers/Log-Timestamp'}
            Log-Key: {$ref: '#/components/headers/Log-Key'}
            Log-Key-Omitted: {$ref: '#/components/headers/Log-Key-Omitted'}
            Log-Header: {$ref: '#/components/headers/Log-Header'}
            Log-Headers-Omitted: {$ref: '#/components/headers/Log-Headers-Omitted'}
        '304': {$ref: '#/components/responses/NotModified'}
        '307': {$ref: '#/components/responses/Redirected'}
        '400': {description: The request is malformed.}
        '403': {description: The Host is not allowed.}
        '404': {description: No such topic or key.}
        '409': {description: The topic is not compacted.}
        '429': {description: Too much is in flight.}
        '500': {description: The node failed.}
        '503': {description: Not now.}
        '504': {description: The answer did not arrive in time.}
    put:
      operationId: putKey
      tags: [keys]
      summary: Write a key's value
      description: >-
        An unknown topic is created compacted when the node allows it; with If-Match it is refused.
      parameters:
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/IfNoneMatch'}
        - {$ref: '#/components/parameters/Acks'}
        - {$ref: '#/components/parameters/LogHeader'}
        - {$ref: '#/components/parameters/IdempotencyKey'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Prefer'}
        - {$ref: '#/components/parameters/RecordHeader'}
      requestBody: {$ref: '#/components/requestBodies/RecordBody'}
      responses:
        '200':
          description: The key had a value, or the request is a repeat.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
            ETag: {$ref: '#/components/headers/ETag'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Produced'}
        '201':
          description: The key had no value.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
            ETag: {$ref: '#/components/headers/ETag'}
            Location: {$ref: '#/components/headers/Location'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Produced'}
        '202': {$ref: '#/components/responses/RecordAccepted'}
        '307': {$ref: '#/components/responses/Redirected'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '412': {$ref: '#/components/responses/Problem412'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '422': {$ref: '#/components/responses/Problem422'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
    delete:
      operationId: deleteKey
      tags: [keys]
      summary: Delete a key (writes a tombstone)
      parameters:
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Prefer'}
      responses:
        '204':
          description: The key has no value now.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
            Log-Offset: {$ref: '#/components/headers/Log-Offset'}
        '307': {$ref: '#/components/responses/Redirected'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '412': {$ref: '#/components/responses/Problem412'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
  /v1/groups:
    get:
      operationId: listGroups
      tags: [groups]
      summary: List consumer groups by name
      description: Groups of Kafka consumers, of HTTP members, and of both.
      parameters:
        - name: prefix
          in: query
          description: Only names that begin with this.
          schema: {type: string, maxLength: 249}
          example: work
        - name: limit
          in: query
          description: The most groups of one page.
          schema: {type: integer, format: int32, minimum: 1, maximum: 1000, default: 100}
        - name: page_token
          in: query
          description: next_page_token of the page before.
          schema: {type: string, maxLength: 512}
        - name: lag
          in: query
          description: >-
            Also tell `members`, `topics` and `lag` of each group. It costs a question to the leader of each partition
            that one of them reads.
          schema: {type: boolean, default: false}
      responses:
        '200':
          description: A page of groups in the order of their names.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/GroupList'}
              example:
                groups:
                  - {group: workers, type: classic, state: Stable, protocol_type: consumer, members: 2,
                     topics: [greetings], lag: 12}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/groups/{group}:
    parameters:
      - {$ref: '#/components/parameters/GroupName'}
    get:
      operationId: describeGroup
      tags: [groups]
      summary: A group's state, members, offsets and lag
      responses:
        '200':
          description: The group.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Group'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    delete:
      operationId: deleteGroup
      tags: [groups]
      summary: Delete a group with its committed offsets
      description: 409 group_not_empty while it has members.
      responses:
        '204':
          description: The group is gone.
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/groups/{group}/poll:
    parameters:
      - {$ref: '#/components/parameters/GroupName'}
    post:
      operationId: pollGroup
      tags: [groups]
      summary: Read as a member of a group
      description: >-
        One request joins the group, keeps the member alive, commits what the poll before gave, and reads on. Any node
        answers; a member may send each poll to another one. The answer's `member` goes into the next poll, and its
        `ack` once the records are dealt with. A poll without `ack` serves the same records again, so that nothing is
        lost with an answer. The partitions of the topics are split among all members, Kafka consumers with the same
        group id included. A member that does not poll for `session_ms` leaves the group and its partitions go to
        others. While the group rebalances, and when there is nothing to read, the poll waits up to `wait_ms`; an
        answer without `generation` is that of a member which has no partitions yet.


        409 fenced_generation answers an ack that comes too late: the group has given the partitions out anew. Poll
        without `ack`; what was not acknowledged is served again, to whoever has the partition now.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/GroupPoll'}
            example:
              {topics: [greetings], member: http.5f3c1c76-8f0e-4a27-9f0b-6f1f9a1f4c55, wait_ms: 1000}
      responses:
        '200':
          description: The member, its partitions, and records of them.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/GroupPage'}
              example:
                {member: http.5f3c1c76-8f0e-4a27-9f0b-6f1f9a1f4c55, generation: 1,
                 assignment: [{topic: greetings, partition: 0, offset: 0}],
                 records: [{topic: greetings, partition: 0, offset: 0, timestamp: 1767225600000, key: null,
                            value: hello, encoding: utf8, headers: []}],
                 ack: AQd3b3JrZXJz}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/transactions:
    get:
      operationId: listTransactions
      tags: [transactions]
      summary: List transactional ids by name
      description: Those of Kafka producers, and of requests to this path, which begin with `http.`.
      parameters:
        - name: owner
          in: query
          description: >-
            Lists this user's HTTP transactions by their `id` instead, each with `request` but without its records. The value
            is a user name or a principal; `ANONYMOUS` selects those without an owner. Users see all of their own. Of another
            user's they see those whose id they may describe.
          schema: {type: string, minLength: 1, maxLength: 4096}
        - name: prefix
          in: query
          description: Only ids that begin with this.
          schema: {type: string, maxLength: 249}
          example: bill
        - name: open
          in: query
          description: Only ids with a transaction that is open, or is being ended.
          schema: {type: boolean, default: false}
        - name: limit
          in: query
          description: The most ids of one page.
          schema: {type: integer, format: int32, minimum: 1, maximum: 1000, default: 100}
        - name: page_token
          in: query
          description: next_page_token of the page before.
          schema: {type: string, maxLength: 512}
      responses:
        '200':
          description: A page of transactional ids in the order of their names.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TransactionList'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    post:
      operationId: runTransaction
      tags: [transactions]
      summary: Write to several topics, and acknowledge, as a whole
      description: >-
        All records are there and the group has moved on, or nothing has happened. Send the same request again until it is
        answered, to any node: an `id` is carried out once, and a repeat within a day gets the first answer, with
        `duplicate`. With the `ack` of a poll, records move from topic to topic exactly once: poll, then this.
        A retry may differ in whitespace, field order and string escapes. Each user has their own ids.


        Readers of committed records see everything at once. 409 acknowledged says that somebody has acknowledged the same
        records meanwhile, 409 fenced_generation that the group has given the partitions out anew: poll again, without
        `ack`.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/TransactionRequest'}
            example: {id: order-4711, produce: [{topic: greetings, key: '4711', value: '19.90'}]}
      responses:
        '200':
          description: Everything is committed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TransactionResult'}
              example: {id: order-4711, duplicate: false, visible: true, records: [{topic: greetings, partition: 0, offset: 1}]}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '422': {$ref: '#/components/responses/Problem422'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
  /v1/transactions/{id}:
    parameters:
      - name: id
        in: path
        required: true
        description: A transactional id, or that of a request.
        schema: {type: string, minLength: 1, maxLength: 4096}
        example: billing-1
      - name: owner
        in: query
        description: >-
          Selects this user's HTTP transaction and nothing else. The value is a user name or a principal; `ANONYMOUS` selects
          one without an owner. By default the caller's own is selected. If there is none, a caller with an ACL for the
          transactional id gets another user's: one in progress, else the newest. Users need no ACL for their own.
        schema: {type: string, minLength: 1, maxLength: 4096}
    get:
      operationId: describeTransaction
      tags: [transactions]
      summary: Where a producer's transaction stands, or a request
      description: >-
        Who has lost the answer to `POST /v1/transactions` finds in `request` whether it was committed, and where its records
        are: those of topics that one may describe. If a Kafka producer has the same transactional id, the other members are
        the producer's.
      responses:
        '200':
          description: What has the id.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Transaction'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    delete:
      operationId: abortTransaction
      tags: [transactions]
      summary: Abort what a producer has open
      description: >-
        The producer is fenced, so that it can't commit the rest. A request that is in progress is aborted, too. Without an
        open transaction nothing happens.
      responses:
        '204':
          description: Nothing is open.
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/groups/{group}/lag:
    parameters:
      - {$ref: '#/components/parameters/GroupName'}
    get:
      operationId: groupLag
      tags: [groups]
      summary: How far the group is behind
      responses:
        '200':
          description: The lag of each partition that the group reads or has committed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/GroupLag'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/groups/{group}/offsets:
    parameters:
      - {$ref: '#/components/parameters/GroupName'}
    get:
      operationId: groupOffsets
      tags: [groups]
      summary: The committed offsets
      responses:
        '200':
          description: What the group has committed, by topic and partition.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/GroupOffsets'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    put:
      operationId: resetGroup
      tags: [groups]
      summary: Move the committed offsets of a topic
      description: >-
        The group goes on from there. 409 group_not_empty while it has members, unless it is a `dry_run`. A group that
        does not exist is made.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/OffsetReset'}
            example: {topic: greetings, to: earliest}
      responses:
        '200':
          description: What was committed before and is now; of a dry run what would be.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/OffsetsReset'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/groups/{group}/members/{member}:
    parameters:
      - {$ref: '#/components/parameters/GroupName'}
      - {$ref: '#/components/parameters/MemberPath'}
    delete:
      operationId: removeMember
      tags: [groups]
      summary: Leave a group
      description: >-
        The member's partitions go to others at once. Any member can be removed; one that still polls, or a Kafka
        consumer that still runs, joins again.
      responses:
        '204':
          description: The member has left.
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/cluster:
    get:
      operationId: describeCluster
      tags: [cluster]
      summary: Nodes, controller, partition health, limits
      description: >-
        Without Describe on the cluster, the counts of topics, partitions, leaders and replicas include only the topics
        that the caller may describe. Offline and under-replicated partitions are always counted for the whole cluster.
      responses:
        '200':
          description: The cluster as this node knows it.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Cluster'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/cluster/load:
    get:
      operationId: describeLoad
      tags: [cluster]
      summary: What each node has done, for rates, and its disk
      description: >-
        Counters of every node that the metadata lists. They grow from 0 as long as a node's process lives: the
        difference of two answers is what was done between them. A node that does not answer within a second is listed
        without any. `/metrics` has these and many more, of one node.
      responses:
        '200':
          description: The counters.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ClusterLoad'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/cluster/backup:
    get:
      operationId: backupCluster
      tags: [cluster]
      summary: What a backup keeps of the cluster beside records and groups
      description: >-
        Topics without internal ones, the cluster's configs and other settings, producer ids. "chronik cluster backup"
        uses it.
      responses:
        '200':
          description: The metadata at one moment; whatever was acknowledged before is in it.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ClusterBackup'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/cluster/backup/known:
    get:
      operationId: knownCluster
      tags: [cluster]
      summary: The same, as far as this node knows
      description: >-
        The controller is not asked: for a cluster that has lost its majority. "chronik cluster backup --copies" uses it.
        A restarted node responds while it still waits for a controller, and checks permissions against its own metadata.
      responses:
        '200':
          description: The metadata that this node has; the newest may be missing.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ClusterBackup'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/cluster/restore:
    post:
      operationId: beginRestore
      tags: [cluster]
      summary: Begin to restore a backup into an empty cluster
      description: >-
        409 cluster_not_empty if there are topics, unless the same backup's restoration was interrupted: it goes on.
        Topics and their records follow, then DELETE ends it.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ClusterRestore'}
      responses:
        '200':
          description: The cluster takes topics of the backup now.
          content:
            application/json:
              schema:
                type: object
                required: [resumed]
                properties:
                  resumed: {type: boolean, description: An interrupted restoration goes on.}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
    delete:
      operationId: endRestore
      tags: [cluster]
      summary: End the restoration
      responses:
        '204':
          description: The cluster is like any other.
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/cluster/restore/topics:
    post:
      operationId: restoreTopic
      tags: [cluster]
      summary: Make a topic of the backup, without records
      description: >-
        Its partitions have no leader until they were given their records. A topic that has the id already is left as
        it is. The only internal topic that can be restored is __transaction_state.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/TopicBackup'}
      responses:
        '201':
          description: The topic.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Topic'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
  /v1/cluster/nodes/{node}:
    parameters:
      - {$ref: '#/components/parameters/NodePath'}
    get:
      operationId: describeNode
      tags: [cluster]
      summary: One node, and what it still has
      responses:
        '200':
          description: The node as the answering one knows it.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Node'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    delete:
      operationId: removeNode
      tags: [cluster]
      summary: Remove a stopped node from the cluster
      description: >-
        The node leaves the cluster's metadata. It must be stopped and hold no replica (409 node_state else): drain it
        with its replicas, stop it, remove it. A node that is lost for good is drained and removed in the same way.
      responses:
        '204':
          description: The node is no member any more.
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/cluster/nodes/{node}/drain:
    parameters:
      - {$ref: '#/components/parameters/NodePath'}
    post:
      operationId: drainNode
      tags: [cluster]
      summary: Move leadership, and replicas, away from a node
      description: >-
        Leaders move at once to other in-sync replicas, and none comes back until the draining is ended. With
        `replicas`, each replica is reassigned to another live node; 503 not_enough_brokers, with nothing changed,
        when one has no place to go. GET of the node shows what is left. A repeat goes on where a failure stopped.
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Drain'}
            example: {replicas: false}
      responses:
        '202':
          description: Draining; the node with what is left.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Node'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    delete:
      operationId: endDrain
      tags: [cluster]
      summary: End the draining
      description: The node may lead again. Replicas that are on their way go on moving.
      responses:
        '200':
          description: The node.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Node'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/cluster/controller:
    post:
      operationId: moveController
      tags: [cluster]
      summary: Make another node the controller
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ControllerMove'}
            example: {node: 1}
      responses:
        '200':
          description: The node is the controller.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Controller'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/cluster/elections:
    post:
      operationId: electLeaders
      tags: [cluster]
      summary: Give leadership back to preferred replicas, or force a leader
      description: >-
        The first replica of each partition leads again where it is live, in sync and not draining. The controller
        does this by itself every now and then.


        With "unclean" a live replica is made to lead one partition that has no leader, whatever its log lacks:
        acknowledged records may be lost. It is the last resort when the in-sync and eligible replicas are gone for
        good. With "dry_run" nothing changes, and the response shows what would be lost.
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Election'}
            example: {topic: greetings}
      responses:
        '200':
          description: The elections took place.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Elected'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/login:
    get:
      operationId: whoAmI
      tags: [security]
      summary: Who sends this request
      description: >-
        It tells what the node has made of the credentials.
      responses:
        '200':
          description: Who it is.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Login'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    post:
      operationId: logIn
      tags: [security]
      summary: Log in for twelve hours
      description: >-
        The token is sent as `Authorization: Bearer` in place of the password. A new password ends it.
      responses:
        '201':
          description: The login.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/IssuedLogin'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    delete:
      operationId: logOutEverywhere
      tags: [security]
      summary: End all logins of whoever asks
      description: >-
        This includes the console sessions of an identity provider's user, but not that provider's JWTs.
      responses:
        '204':
          description: They have ended.
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/logins/{user}:
    delete:
      operationId: logOutUser
      tags: [security]
      summary: End all logins of a user
      description: >-
        Requires the `admin` role. Passwords, API tokens and an identity provider's JWTs stay valid.
      parameters:
        - name: user
          in: path
          required: true
          description: The user's name; `oidc:NAME` for a user of the identity provider.
          schema: {type: string, minLength: 1, maxLength: 261}
          example: oidc:carol
      responses:
        '204':
          description: They have ended.
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/login/oidc:
    get:
      operationId: describeOIDCLogin
      tags: [security]
      security: []
      summary: Where users of the identity provider log in
      description: >-
        A web page sends its user to `authorization_endpoint` with `response_type=code`, a `state` and a PKCE challenge
        (S256) that it has made, and exchanges the code that comes back by a POST. Whoever has a JWT of the identity
        provider sends it as `Authorization: Bearer`, and needs none of this.
      responses:
        '200':
          description: What the page needs.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/OIDCLogin'}
        '400': {$ref: '#/components/responses/Problem400'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    post:
      operationId: exchangeOIDCCode
      tags: [security]
      security: []
      summary: Log in by a code of the identity provider, for an hour
      description: >-
        Any node takes the code, once. The token is sent as `Authorization: Bearer`.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/OIDCCode'}
      responses:
        '201':
          description: The login.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/IssuedLogin'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/users:
    get:
      operationId: listUsers
      tags: [security]
      summary: All users
      responses:
        '200':
          description: The users, by name.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/UserList'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/users/{user}:
    parameters:
      - {$ref: '#/components/parameters/UserName'}
    get:
      operationId: describeUser
      tags: [security]
      summary: One user
      responses:
        '200':
          description: The user.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/User'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    put:
      operationId: createUser
      tags: [security]
      summary: Create a user
      description: >-
        Without a password a strong one is made. It is shown this once.
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/UserSpec'}
            example: {roles: [admin]}
      responses:
        '201':
          description: The user is there.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/CreatedUser'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    patch:
      operationId: alterUser
      tags: [security]
      summary: Give a user other roles
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/UserPatch'}
            example: {roles: []}
      responses:
        '200':
          description: The user.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/User'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    delete:
      operationId: deleteUser
      tags: [security]
      summary: Delete a user with the tokens
      description: >-
        Requests, streams and connections of the user end.
      responses:
        '204':
          description: The user is gone.
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/users/{user}/password:
    parameters:
      - {$ref: '#/components/parameters/UserName'}
    put:
      operationId: setPassword
      tags: [security]
      summary: Give a user another password
      description: >-
        Users change their own with the old one. Without a password a strong one is made. Logins by the old one end.
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/PasswordChange'}
            example: {}
      responses:
        '200':
          description: The password holds.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/NewPassword'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/tokens:
    get:
      operationId: listTokens
      tags: [security]
      summary: Tokens of programs
      description: >-
        Administrators see all, others their own.
      responses:
        '200':
          description: The tokens, without what proves them.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TokenList'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    post:
      operationId: createToken
      tags: [security]
      summary: Make a token
      description: >-
        It comes as its owner, within its scope, and is shown this once.
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/TokenSpec'}
            example: {note: billing}
      responses:
        '201':
          description: The token.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/IssuedToken'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/tokens/{token}:
    parameters:
      - {$ref: '#/components/parameters/TokenID'}
    delete:
      operationId: deleteToken
      tags: [security]
      summary: End a token
      responses:
        '204':
          description: The token is gone.
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/acls:
    get:
      operationId: listACLs
      tags: [security]
      summary: The rules of who may do what
      parameters:
        - name: principal
          in: query
          description: Only rules for this user or role.
          schema: {type: string, maxLength: 249}
          example: User:alice
        - name: operation
          in: query
          description: Only rules for this operation.
          schema: {type: string, maxLength: 32}
          example: Read
        - name: type
          in: query
          description: Only rules about this type of resource.
          schema: {type: string, maxLength: 32}
          example: Topic
        - name: name
          in: query
          description: Only rules with this name or prefix.
          schema: {type: string, maxLength: 249}
          example: orders
        - name: pattern
          in: query
          description: Only rules whose name is meant so.
          schema: {$ref: '#/components/schemas/PatternType'}
          example: literal
        - name: host
          in: query
          description: Only rules that are bound to this address; * for those that hold for every one.
          schema: {type: string, maxLength: 64}
          example: '*'
        - name: deny
          in: query
          description: Only denials, or only permissions.
          schema: {type: boolean}
          example: false
      responses:
        '200':
          description: The rules.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ACLList'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    post:
      operationId: createACL
      tags: [security]
      summary: Add a rule
      description: >-
        A rule that is there already stays.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ACL'}
            example: {principal: "User:alice", operation: Read, type: Topic, name: orders}
      responses:
        '201':
          description: The rule holds.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ACL'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    delete:
      operationId: deleteACLs
      tags: [security]
      summary: Delete rules
      description: >-
        The query names at least one property.
      parameters:
        - name: principal
          in: query
          description: Only rules for this user or role.
          schema: {type: string, maxLength: 249}
          example: User:alice
        - name: operation
          in: query
          description: Only rules for this operation.
          schema: {type: string, maxLength: 32}
          example: Read
        - name: type
          in: query
          description: Only rules about this type of resource.
          schema: {type: string, maxLength: 32}
          example: Topic
        - name: name
          in: query
          description: Only rules with this name or prefix.
          schema: {type: string, maxLength: 249}
          example: orders
        - name: pattern
          in: query
          description: Only rules whose name is meant so.
          schema: {$ref: '#/components/schemas/PatternType'}
          example: literal
        - name: host
          in: query
          description: Only rules that are bound to this address; * for those that hold for every one.
          schema: {type: string, maxLength: 64}
          example: '*'
        - name: deny
          in: query
          description: Only denials, or only permissions.
          schema: {type: boolean}
          example: false
      responses:
        '200':
          description: The rules that were deleted.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ACLList'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/acls/check:
    post:
      operationId: checkACL
      tags: [security]
      summary: May somebody do something?
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ACLQuestion'}
            example: {principal: "User:alice", operation: Read, type: Topic, name: orders}
      responses:
        '200':
          description: The answer.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ACLAnswer'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/quotas:
    get:
      operationId: listQuotas
      tags: [security]
      summary: What users and clients may use in a second
      responses:
        '200':
          description: The quotas.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QuotaList'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    patch:
      operationId: alterQuota
      tags: [security]
      summary: Change what a user or a client may use in a second
      description: >-
        Limits that are null are taken away, others stay as they are. Each node counts for itself, over HTTP and Kafka together.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/QuotaChange'}
            example: {client_id: loader, limits: {producer_byte_rate: 1048576}}
      responses:
        '200':
          description: The quotas.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QuotaList'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/security:
    get:
      operationId: describeSecurity
      tags: [security]
      summary: Whether the cluster is closed to those who have not logged in
      description: >-
        It also lists what this node has refused since it started, or would refuse if the cluster were enforced.
        What has been granted since is left out.
      responses:
        '200':
          description: The state.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SecurityState'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    put:
      operationId: changeSecurity
      tags: [security]
      summary: Close the cluster to those who have not logged in, or open it
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/SecurityChange'}
            example: {enforced: true}
      responses:
        '200':
          description: The state.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SecurityState'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /livez:
    get:
      operationId: livez
      tags: [cluster]
      security: []
      summary: Is the process alive
      responses:
        '200':
          description: It is.
          content:
            text/plain:
              schema: {type: string}
              example: "ok\n"
    head:
      operationId: headLivez
      tags: [cluster]
      security: []
      summary: Is the process alive, without a body
      responses:
        '200': {description: It is.}
  /readyz:
    get:
      operationId: readyz
      tags: [cluster]
      summary: Can the node serve
      parameters:
        - name: verbose
          in: query
          description: List each check. In an enforced cluster that takes Describe on the cluster, but not at `--ops`.
          allowEmptyValue: true
          schema: {type: string}
      responses:
        '200':
          description: It can.
          content:
            text/plain:
              schema: {type: string}
              example: "ok\n"
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '503': {$ref: '#/components/responses/Problem503'}
    head:
      operationId: headReadyz
      tags: [cluster]
      summary: Can the node serve, without a body
      responses:
        '200': {description: It can.}
        '503': {description: It can't.}
  /metrics:
    get:
      operationId: metrics
      tags: [cluster]
      summary: Metrics in Prometheus' formats
      responses:
        '200':
          description: All metrics.
          content:
            text/plain:
              schema: {type: string}
            application/openmetrics-text:
              schema: {type: string}
        '500': {$ref: '#/components/responses/Problem500'}
        '503':
          description: Four scrapes are being answered already; this one is to come again.
          content:
            text/plain:
              schema: {type: string}
  /openapi.json:
    get:
      operationId: openapi
      tags: [cluster]
      security: []
      summary: This description
      responses:
        '200':
          description: OpenAPI 3.1 as JSON.
          headers:
            ETag: {$ref: '#/components/headers/ETag'}
          content:
            application/json:
              schema: {type: object}
        '304': {$ref: '#/components/responses/NotModified'}

components:
  securitySchemes:
    bearerAuth:
      type: http
      scheme: bearer
      description: >-
        A token from `POST /v1/login` or `POST /v1/tokens`, or a JWT from the identity provider. A cluster that does not
        enforce security also accepts requests without credentials.
    basicAuth:
      type: http
      scheme: basic
      description: A user name and password.
  parameters:
    TopicName:
      name: topic
      in: path
      required: true
      description: >-
        The topic's name: 1 to 249 of the characters a-z, A-Z, 0-9, ".", "_" and "-", but not "." or "..".
      schema: {type: string}
      example: greetings
    PartitionPath:
      name: partition
      in: path
      required: true
      description: The partition's number.
      schema: {type: integer, format: int32, minimum: 0, maximum: 2147483647}
      example: 0
    GroupName:
      name: group
      in: path
      required: true
      description: 'The group''s id, as Kafka consumers know it: 1 to 249 bytes of UTF-8 without control characters.'
      schema: {type: string}
      example: workers
    UserName:
      name: user
      in: path
      required: true
      description: The user's name.
      schema: {type: string, minLength: 1, maxLength: 64}
      example: alice
    TokenID:
      name: token
      in: path
      required: true
      description: The token's id, which is not the token.
      schema: {type: string, minLength: 1, maxLength: 64}
      example: k7d2mf4qz9
    MemberPath:
      name: member
      in: path
      required: true
      description: The member's id.
      schema: {type: string}
      example: http.5f3c1c76-8f0e-4a27-9f0b-6f1f9a1f4c55
    NodePath:
      name: node
      in: path
      required: true
      description: The node's id (--node-id).
      schema: {type: integer, format: int32, minimum: 1, maximum: 2147483647}
      example: 1
    PartitionQuery:
      name: partition
      in: query
      description: The partition to write to.
      schema: {type: integer, format: int32, minimum: 0, maximum: 2147483647}
    RecordKey:
      name: key
      in: query
      description: The record's key as text. Without it and Log-Key the key is null.
      schema: {type: string}
    RecordTimestamp:
      name: timestamp
      in: query
      description: >-
        The record's time in Unix milliseconds, where ten digits are seconds and sixteen microseconds, in seconds with a
        fraction (`1797465600.25`), or as in `from` of a read; without it the broker's clock. A record that is past
        retention.ms when it comes is kept for as long after its arrival.
      schema: {type: string, x-go-type: int64} # generators mishandle a union of integer and string
    Acks:
      name: acks
      in: query
      description: >-
        When to answer: synced on all in-sync replicas, synced on the leader, or at once (202).
      schema: {type: string, enum: [all, leader, none], default: all}
    ExpectOffset:
      name: expect_offset
      in: query
      description: The offset that the first record must get, else 412 offset_conflict. Needs a partition.
      schema: {$ref: '#/components/schemas/Offset'}
    FenceQuery:
      name: fence
      in: query
      description: The partition's fence token must be this, else 412 fenced. Needs a partition.
      schema: {type: string, maxLength: 255}
    LogKey:
      name: Log-Key
      in: header
      description: >-
        The record's key: base64 between colons for any bytes (`:AAEC:`), else the text itself. Excludes `key`.
      schema: {type: string}
    LogHeader:
      name: Log-Header
      in: header
      description: >-
        A record header, `Name=value` or `Name=:base64:`; repeatable, order and case are kept. A comma-separated list is split
        only if all of its values are `:base64:`. With clients that join repeated lines, such as `fetch`, use that form or `header`.
      schema: {type: string}
    RecordHeader:
      name: header
      in: query
      description: >-
        A record header, `name=value` or `name=:base64:`; repeatable. These come before those of Log-Header, and are never split
        at commas. For a batch, with `text/plain` only.
      style: form
      explode: true
      schema: {type: array, items: {type: string}}
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: >-
        A retry with the same key returns the first request's offset (200, duplicate); with another body, 422. On
        `…/batches` this applies to each record by its position in the body. A partition remembers keys for 24 hours at
        most: the last 100,000 of single records, and up to about 4 million records of batches. The metric
        `chronik_idempotency_window_seconds` shows the current window. Each user has their own keys, whichever credential
        they use.
      schema: {type: string, minLength: 1, maxLength: 255}
    ProducerId:
      name: Producer-Id
      in: header
      description: The name of an idempotent producer; each user has their own. Needs Producer-Epoch, Producer-Seq and a partition.
      schema: {type: string, minLength: 1, maxLength: 255}
    ProducerEpoch:
      name: Producer-Epoch
      in: header
      description: The producer's instance; a higher one fences the lower ones off (403 stale_producer_epoch).
      schema: {type: integer, format: int32, minimum: 0, maximum: 32767}
    ProducerSeq:
      name: Producer-Seq
      in: header
      description: >-
        The sequence number of the (first) record in its partition, from 0. A repeat is answered as a duplicate, a
        gap with 409 sequence_gap. So is a number that skips a first append which has just failed with a retryable error.
      schema: {type: integer, format: int32, minimum: 0, maximum: 2147483647}
    LogHop:
      name: Log-Hop
      in: header
      description: >-
        Set by whoever forwarded the request to the leader: it is not forwarded again, but answered 503 `not_leader`
        by a node that does not lead.
      schema: {type: string, enum: ['1']}
    Prefer:
      name: Prefer
      in: header
      description: >-
        `redirect`: where another node leads the partition, answer 307 with its address instead of forwarding the
        request. What goes to several partitions, or to one that nobody leads now, is forwarded all the same.
        `return=minimal`, of `…/batches`: the answer comes after the body, and tells how many records were written and
        the first 100 errors. Use it for more than a few million lines. Lines of text always have it. With an
        Idempotency-Key, a temporary failure of any line gives 504 instead of 207: send the request again.
        `respond-after-body`, of `…/batches`: the results of chunked NDJSON begin only after the body, for proxies that
        are not full-duplex.
      schema: {type: string}
    Linearizable:
      name: linearizable
      in: query
      description: >-
        See whatever was acknowledged before this request was sent: the leader confirms with the in-sync replicas
        that it still is the leader. While it can't, the answer is 503. Of a live stream this holds where it begins.
      allowEmptyValue: true
      schema: {type: boolean, default: false}
    From:
      name: from
      in: query
      description: >-
        Start at the first record (`earliest`), after the last one (`latest`), or at the first that is not older than a
        time: `2026-12-17`, `2026-12-17T10:00` or `2026-12-17 10:00:05.123`, in UTC unless a zone follows (`Z`,
        `+01:00`), or `-1h30m`, `-7d`, `-2w` before now.
      schema: {type: string, x-go-type: Start}
      example: earliest
    Timestamp:
      name: timestamp
      in: query
      description: >-
        Start at the first record that is not older. Unix milliseconds, where ten digits are seconds and sixteen
        microseconds, seconds with a fraction (`1797465600.25`), or a time as in `from`.
      schema: {type: string, x-go-type: int64} # generators mishandle a union of integer and string
    Until:
      name: until
      in: query
      description: >-
        Leave out what is not older than this time, written as in `from`. Each partition ends before its first such
        record, which is looked for when the request comes. A live stream ends there, too, and takes no time to come.
      schema: {type: string}
      example: '2026-12-17T12:00'
    Cursor:
      name: cursor
      in: query
      description: >-
        Where the read before ended; opaque. It goes before `from`, `timestamp`, `tail` and `offset`, so that the rest
        of the URL can stay as it was. Say what bounds and filters the read again.
      schema: {type: string, maxLength: 8192}
    KeyFilter:
      name: key
      in: query
      description: >-
        Only records with this key, in whichever partition they are. Any bytes, percent-encoded; without a value the
        empty key.
      allowEmptyValue: true
      schema: {type: string}
    Where:
      name: where
      in: query
      description: >-
        Only records for which this expression is true. It is CEL (https://cel.dev) over `topic`, `partition`, `offset`,
        `timestamp` (milliseconds), `key`, `value`, `json` (the value's document) and `headers`, such as
        `json.total > 6000 && headers.source == "web"`; 4 KiB at most. A record on which it fails, as for lack of a
        member, is left out and counted; `has(json.total)` asks first.
      schema: {type: string}
      example: json.total > 6000
    Order:
      name: order
      in: query
      description: >-
        `time`: the oldest first, over all partitions; `newest`: the newest first, from `until` or now back to the start;
        it never follows. A partition's own order is never broken: a record dated before its predecessor comes after
        it. Without `order` partitions take turns.
      schema: {type: string, enum: [time, newest]}
    Tail:
      name: tail
      in: query
      description: 'Start this many offsets before the end; of a topic, before the end of each partition. Later pages keep that start.'
      schema: {type: integer, format: int64, minimum: 0, maximum: 9007199254740991}
    Limit:
      name: limit
      in: query
      description: >-
        The most records of a page, at most 1,000; of a stream, the records after which it ends, without a bound. A
        search counts what it gives.
      schema: {type: integer, format: int64, minimum: 1, maximum: 9007199254740991}
    Follow:
      name: follow
      in: query
      description: >-
        Keeps the stream open: records are sent as they are written, until the client leaves. Without a `format`, and
        where Accept would choose a page, the answer is NDJSON. Event streams always follow.
      allowEmptyValue: true
      schema: {type: boolean, default: false}
    Strict:
      name: strict
      in: query
      description: >-
        If a stream ends early (an error, a shutdown, a slow reader), abort the connection after its last line, so that the
        HTTP client reports a failure. `format=value` and `format=recordbatch` always do.
      schema: {type: boolean} # no default: generated clients would send it, and older nodes reject unknown parameters
    MaxBytes:
      name: max_bytes
      in: query
      description: About the most bytes of the answer; one record is always returned if there is one.
      schema: {type: integer, format: int64, minimum: 1, maximum: 10485760}
    MinBytes:
      name: min_bytes
      in: query
      description: >-
        Hold a page until about that much is there, or `wait` is over. Needs `wait`, and a page.
      schema: {type: integer, format: int64, minimum: 1, maximum: 10485760}
    Wait:
      name: wait
      in: query
      description: >-
        How long to hold the request while there is nothing to read (long poll): seconds, or a duration such as
        500ms; at most 60 s.
      schema: {type: string, pattern: '^[0-9.]+(ns|us|µs|ms|s|m)?$', maxLength: 20}
      example: '30'
    Isolation:
      name: isolation
      in: query
      description: >-
        What to read: committed records, or those of open and aborted transactions too.
      schema: {type: string, enum: [read_committed, read_uncommitted], default: read_committed}
    Clamp:
      name: clamp
      in: query
      description: >-
        Move an offset outside of the log to its nearest end instead of answering 410 or 416. What was deleted before it
        was read is told in `missed`.
      allowEmptyValue: true
      schema: {type: boolean, default: false}
    Format:
      name: format
      in: query
      description: >-
        The form of the answer, before Accept: json (a page), ndjson (a record per line), sse (live events),
        messages (the same with an event for each record, for `onmessage` of EventSource), recordbatch (batches as
        stored; partitions only) or value (only the values, each followed by a newline). With value, the connection is aborted
        if the read fails or the node shuts down.
      schema: {type: string, enum: [json, ndjson, sse, recordbatch, value, messages]}
    RecordFormat:
      name: format
      in: query
      description: >-
        json: the whole record as JSON, however long its key and headers are. Accept does not choose it. The ETag is
        that of the value.
      schema: {type: string, enum: [json]}
    Value:
      name: value
      in: query
      description: >-
        json: a value that is a JSON document is embedded as the member `json` instead of `value` and `encoding`. Of a
        single record with `format=json` only.
      schema: {type: string, enum: [json]}
    TopicId:
      name: topic_id
      in: query
      description: >-
        The topic must have this id, else 412 topic_id_mismatch: a name can be deleted and created anew. Closed
        ranges of a pinned topic may be cached for ever.
      schema: {type: string, format: uuid}
    LastEventId:
      name: Last-Event-ID
      in: header
      description: >-
        Resumes an event stream after this event; goes before the query's starting point, and knows what is left of
        `limit`. What was deleted meanwhile is told in the `missed` of a first `heartbeat`. After an event `end` with
        the reason limit or end the answer is 204, and EventSource stays away.
      schema: {type: string, maxLength: 8192}
    IfNoneMatch:
      name: If-None-Match
      in: header
      description: ETags that the client holds (304), or `*` on a write that must create.
      schema: {type: string}
    IfMatch:
      name: If-Match
      in: header
      description: >-
        The ETag that the key must have, as the server gave it, else 412 key_precondition. A weak one never matches.
      schema: {type: string}
  headers:
    Location:
      description: Where to read what was written.
      schema: {type: string}
    Log-Leader:
      description: >-
        The node that leads the partition, `2;url="https://host:port"` (RFC 9651): requests that are sent there need
        not be forwarded. A hint; without the url where that is not known. A client that uses TLS, also to a proxy
        that says so, never gets an `http://` url.
      schema: {type: string, pattern: '^[0-9]+(;url="https?://[^"]+")?$'}
    Retry-After:
      description: Seconds after which a retry is worth while.
      required: true
      schema: {type: integer, minimum: 1}
    ETag:
      description: The version of the answer; of a key, its record's offset.
      schema: {type: string}
    Cache-Control:
      description: How long the answer may be kept.
      schema: {type: string}
    Log-Partition:
      description: The record's partition.
      schema: {type: integer}
    Log-Offset:
      description: The record's offset.
      schema: {type: integer}
    Log-Timestamp:
      description: The record's time in Unix milliseconds.
      schema: {type: integer}
    Log-Key:
      description: >-
        The record's key as base64 between colons; absent when null. It and all Log-Header take at most 12 KiB and 80
        lines, the key first. Over HTTP/1.0, which nginx uses by default, all response headers together take at most 4 KiB.
      schema: {type: string}
    Log-Header:
      description: A record header as `Name=:base64:`; repeated.
      schema: {type: string}
    Log-Key-Omitted:
      description: How many bytes the key has, if it found no room in the answer's headers. `format=json` gives it.
      schema: {type: integer}
    Log-Headers-Omitted:
      description: How many record headers found no room in the answer's; absent when all did. `format=json` gives them.
      schema: {type: integer}
    Log-Start-Offset:
      description: The first offset of the log.
      schema: {type: integer}
    Log-High-Watermark:
      description: The offset after the last committed record.
      schema: {type: integer}
    Log-Next-Offset:
      description: >-
        The offset to continue at. A long response has it only as a trailer, which proxies may drop; record batches also state
        their own offsets.
      schema: {type: integer}
    Log-Cursor:
      description: >-
        The cursor to continue with. A long response has it only as a trailer, which proxies may drop; NDJSON has it in its last line.
      schema: {type: string}
    Log-Missed:
      description: >-
        With `clamp`, where the body has no room for `missed`: an element of it as JSON, in a line for each partition.
        What a long answer finds late comes in its trailer.
      schema: {type: string}
      example: '{"partition":0,"offset":100,"log_start_offset":250}'
    Log-Missed-Omitted:
      description: How many more partitions there are of which records were missed; absent when Log-Missed tells all.
      schema: {type: integer}
  requestBodies:
    RecordBody:
      description: The record's value. May be empty.
      required: false
      content:
        application/octet-stream:
          schema: {$ref: '#/components/schemas/Bytes'}
        '*/*':
          schema: {}
  responses:
    Redirected:
      description: 'The request said `Prefer: redirect`, and another node leads the partition.'
      headers:
        Location:
          description: The same path and query at the leader's address.
          required: true
          schema: {type: string}
        Preference-Applied:
          description: Tells that Prefer was heeded (RFC 7240).
          required: true
          schema: {type: string, const: redirect}
        Log-Leader: {$ref: '#/components/headers/Log-Leader'}
    RecordProduced:
      description: The record is stored as `acks` asked.
      headers:
        Log-Leader: {$ref: '#/components/headers/Log-Leader'}
        Location: {$ref: '#/components/headers/Location'}
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Produced'}
          example: {partition: 0, offset: 42, timestamp: 1767225600000, duplicate: false}
    RecordRepeated:
      description: A repeat; the answer is that of the first request.
      headers:
        Log-Leader: {$ref: '#/components/headers/Log-Leader'}
        Location: {$ref: '#/components/headers/Location'}
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Produced'}
          example: {partition: 0, offset: 42, timestamp: 1767225600000, duplicate: true}
    RecordAccepted:
      description: acks=none, accepted into memory; the offset is not told.
      headers:
        Log-Leader: {$ref: '#/components/headers/Log-Leader'}
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Accepted'}
          example: {partition: 0}
    StreamOver:
      description: >-
        The event stream that Last-Event-ID names had ended, by `limit`, `end` or `until`: don't come back. `cursor` with
        that id reads on.
    NotModified:
      description: The client's copy is current.
      headers:
        Log-Leader: {$ref: '#/components/headers/Log-Leader'}
        ETag: {$ref: '#/components/headers/ETag'}
    Problem400:
      description: 'The request is malformed; the detail says which part.'
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem401:
      description: 'The credentials are missing, wrong or have expired.'
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem403:
      description: 'Refused: a right that is lacking, a reserved name, a foreign web page, an unknown Host or a stale producer epoch.'
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem404:
      description: 'No such topic, partition, key or record.'
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem408:
      description: 'The body did not arrive in time.'
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem409:
      description: 'The request contradicts what exists.'
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem410:
      description: 'The offset was trimmed; log_start_offset is the first that remains.'
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem412:
      description: 'A precondition does not hold; current_offset tells what does.'
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem406:
      description: 'None of the accepted media types is available.'
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem413:
      description: 'The body, before or after decompression, is above the limit.'
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem415:
      description: 'The Content-Type or Content-Encoding is not supported.'
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem416:
      description: 'The offset is beyond the end of the log.'
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem422:
      description: 'The Idempotency-Key was used with another body.'
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem429:
      description: 'Too much is in flight.'
      headers:
        Retry-After: {$ref: '#/components/headers/Retry-After'}
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem500:
      description: 'The node failed.'
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem503:
      description: 'Not now: no leader, too few replicas in sync, no controller, or the node is stopping.'
      headers:
        Retry-After: {$ref: '#/components/headers/Retry-After'}
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem504:
      description: 'The answer did not arrive in time: the outcome is unknown.'
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem507:
      description: 'The disk is full. Reads go on.'
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
  schemas:
    Offset:
      type: integer
      format: int64
      minimum: 0
      maximum: 9007199254740991
    Bytes:
      type: string
      format: binary
      description: Opaque bytes.
    NdjsonStream:
      type: string
      description: >-
        One JSON object per line. Reads: Record objects and, live, `{"heartbeat":{…}}` after at most 15 s of
        silence, and each second of a search, also of one that is not live; the last line is `{"end":{…}}` (with `reason`: tail, end, limit, shutdown or slow_reader, and the
        place to go on from) or `{"error":Problem}`: a stream without either was cut. Batches: BatchRecord objects;
        the answer has one BatchResultItem for each, errors with the number of their `line`, and, last, an
        `{"error":Problem}` without `line` when the rest was not read.
    EventStream:
      type: string
      description: >-
        Server-sent events. `records` (data: a RecordPage or TopicPage with an array of records; `partitions` holds
        only the one that they are of), `heartbeat` (data: the same without records, after at most 15 s of silence),
        `end` (data: likewise, with `reason`: end, limit, shutdown or slow_reader; after the last two reconnect to go on)
        and `error` (data: Problem; also for retryable failures at the start). `id` is where to resume. With
        `format=messages` each record is an event without a name, its data a Record, in place of `records`.
    TopicSpec:
      type: object
      additionalProperties: false
      required: [name]
      properties:
        name:
          type: string
          description: 1 to 249 of a-z, A-Z, 0-9, ".", "_" and "-"; not "." or ".."; not `__consumer_offsets`, `__transaction_state`, `__share_group_state` or `__cluster_metadata`, which belong to the broker.
          examples: [orders]
        partitions:
          type: integer
          format: int32
          minimum: 1
          description: Without it the node's --default-partitions.
        replication_factor:
          type: integer
          format: int32
          minimum: 1
          maximum: 32767
          description: Without it the cluster's default, which grows with the number of nodes up to 3.
        configs: {$ref: '#/components/schemas/Configs'}
    TopicSettings:
      type: object
      additionalProperties: false
      properties:
        partitions: {type: integer, format: int32, minimum: 1}
        replication_factor: {type: integer, format: int32, minimum: 1, maximum: 32767}
        configs: {$ref: '#/components/schemas/Configs'}
    TopicPatch:
      type: object
      additionalProperties: false
      required: [configs]
      properties:
        configs:
          type: object
          description: Values to set; null returns a config to its default.
          additionalProperties: {type: [string, 'null']}
    Configs:
      type: object
      description: Topic configs by Kafka's names; values are strings.
      additionalProperties: {type: string}
      examples: [{retention.ms: '604800000', cleanup.policy: compact}]
    Topic:
      type: object
      required: [id, name, partitions, replication_factor, configs, internal, created_at]
      properties:
        id: {type: string, format: uuid, description: Stays the same for the topic's life.}
        name: {type: string}
        partitions: {type: integer, format: int32}
        replication_factor: {type: integer, format: int32}
        configs:
          type: object
          description: The configs that were set.
          additionalProperties: {type: string}
        internal: {type: boolean, description: The topic belongs to the broker.}
        created_at: {type: string, format: date-time}
        effective_configs:
          type: array
          description: Every config with its value; only when one topic is described.
          items: {$ref: '#/components/schemas/ConfigEntry'}
        write_rules: {$ref: '#/components/schemas/WriteRules'}
    WriteRules:
      type: object
      description: Replaces effective_configs for a caller who has Write on the topic, but not DescribeConfigs.
      required: [partitioner, max_message_bytes, compacted]
      properties:
        partitioner: {type: string, description: The value of chronik.partitioner.}
        max_message_bytes: {type: integer, format: int64, description: The size limit of a record batch.}
        compacted: {type: boolean, description: Every record needs a key.}
    ConfigEntry:
      type: object
      required: [name, value, default, is_default]
      properties:
        name: {type: string}
        value: {type: string}
        default: {type: string}
        is_default: {type: boolean}
    TopicList:
      type: object
      required: [topics]
      properties:
        topics:
          type: array
          items: {$ref: '#/components/schemas/Topic'}
        next_page_token: {type: string, description: Absent on the last page.}
    AddPartitions:
      type: object
      additionalProperties: false
      required: [count]
      properties:
        count: {type: integer, format: int32, minimum: 1, description: The total that the topic shall have.}
        force: {type: boolean, default: false, description: Also when keys of a compacted topic move.}
    Partition:
      type: object
      required: [partition, leader, leader_epoch, replicas, isr]
      properties:
        partition: {type: integer, format: int32}
        leader: {type: integer, format: int32, description: The node that leads; 0 when none does.}
        leader_epoch: {type: integer, format: int32}
        partition_epoch: {type: integer, format: int32}
        replicas: {type: array, items: {type: integer, format: int32}}
        isr: {type: array, items: {type: integer, format: int32}, description: The replicas in sync.}
        eligible:
          type: array
          items: {type: integer, format: int32}
          description: >-
            Replicas that are not in sync, but have all acknowledged records and can be elected; absent when there are none.
        target:
          type: array
          items: {type: integer, format: int32}
          description: What a reassignment leads to; absent when none is under way.
        log_start_offset: {$ref: '#/components/schemas/Offset'}
        high_watermark: {$ref: '#/components/schemas/Offset'}
        last_stable_offset: {$ref: '#/components/schemas/Offset'}
        bytes: {type: integer, format: int64, description: On this node's disk.}
    PartitionList:
      type: object
      required: [partitions]
      properties:
        partitions:
          type: array
          items: {$ref: '#/components/schemas/Partition'}
    Offsets:
      type: object
      required: [partition, log_start_offset, high_watermark, last_stable_offset, leader_epoch]
      properties:
        partition: {type: integer, format: int32}
        log_start_offset: {$ref: '#/components/schemas/Offset'}
        high_watermark: {$ref: '#/components/schemas/Offset'}
        last_stable_offset: {$ref: '#/components/schemas/Offset'}
        leader_epoch: {type: integer, format: int32}
        offset:
          type: integer
          format: int64
          description: >-
            With `timestamp`: where to read from; the high watermark when no record is that late.
        timestamp:
          type: integer
          format: int64
          description: The timestamp of the record at `offset`; absent when there is none.
    Encoding:
      type: string
      enum: [utf8, base64]
    Header:
      type: object
      required: [name, value]
      additionalProperties: false
      properties:
        name: {type: string}
        value: {type: [string, 'null']}
        encoding: {$ref: '#/components/schemas/Encoding'}
    Record:
      type: object
      required: [partition, offset, timestamp, key, headers]
      properties:
        topic: {type: string, description: Where several are read.}
        partition: {type: integer, format: int32}
        offset: {$ref: '#/components/schemas/Offset'}
        timestamp: {type: integer, format: int64, description: Unix milliseconds.}
        key: {type: [string, 'null']}
        key_encoding: {$ref: '#/components/schemas/Encoding'}
        value: {type: [string, 'null'], description: null is a tombstone.}
        encoding: {$ref: '#/components/schemas/Encoding'}
        json: {description: The value's document where the query said value=json.}
        headers:
          type: array
          items: {$ref: '#/components/schemas/Header'}
    Search:
      type: object
      description: What a search has looked at, since its request came.
      required: [scanned_records, scanned_bytes, left_records, failed]
      properties:
        scanned_records: {type: integer, format: int64}
        scanned_bytes: {type: integer, format: int64, description: 'Of the batches, as they are stored.'}
        left_records: {type: integer, format: int64, description: 'About how many are still to be looked at.'}
        failed: {type: integer, format: int64, description: 'Records that could not be judged, and were left out.'}
        first_failure: {type: string, description: 'The first of them, and why.'}
    Missed:
      type: array
      description: What was deleted before this read came to it; the read goes on behind that.
      items:
        type: object
        required: [partition, offset, log_start_offset]
        properties:
          topic: {type: string, description: Where several are read.}
          partition: {type: integer, format: int32}
          offset: {type: integer, format: int64, description: The first that is missing.}
          log_start_offset: {type: integer, format: int64, description: Where the read went on.}
    RecordPage:
      type: object
      required: [records, next_offset, high_watermark, log_start_offset]
      properties:
        records:
          type: array
          items: {$ref: '#/components/schemas/Record'}
        next_offset: {$ref: '#/components/schemas/Offset'}
        high_watermark: {$ref: '#/components/schemas/Offset'}
        log_start_offset: {$ref: '#/components/schemas/Offset'}
        last_stable_offset: {$ref: '#/components/schemas/Offset'}
        cursor: {type: string, description: Where to go on.}
        more: {type: boolean, description: 'There was something left to read when the page was made.'}
        search: {$ref: '#/components/schemas/Search'}
        missed: {$ref: '#/components/schemas/Missed'}
    PartitionPosition:
      type: object
      required: [partition, next_offset, high_watermark, log_start_offset]
      properties:
        topic: {type: string, description: Where several are read.}
        partition: {type: integer, format: int32}
        next_offset: {$ref: '#/components/schemas/Offset'}
        high_watermark: {$ref: '#/components/schemas/Offset'}
        log_start_offset: {$ref: '#/components/schemas/Offset'}
        last_stable_offset: {$ref: '#/components/schemas/Offset'}
    TopicPage:
      type: object
      required: [records, cursor, partitions]
      properties:
        records:
          type: array
          items: {$ref: '#/components/schemas/Record'}
        cursor: {type: string, description: Where to go on.}
        more: {type: boolean, description: 'There was something left to read when the page was made.'}
        search: {$ref: '#/components/schemas/Search'}
        missed: {$ref: '#/components/schemas/Missed'}
        partitions:
          type: array
          items: {$ref: '#/components/schemas/PartitionPosition'}
    BatchRecord:
      type: object
      description: >-
        What a read gives can be written. A record with `offset` was read somewhere: `topic`, `partition` and `offset`
        say where it came from, not where it goes, and its `timestamp` is kept exactly. A record has either `value` or
        `json`. If both are present, exactly one must be null, and that one is ignored.
      additionalProperties: false
      properties:
        key: {type: [string, 'null']}
        key_encoding: {$ref: '#/components/schemas/Encoding'}
        value:
          description: >-
            A string is text, or base64 by `encoding`; null is a tombstone; anything else is stored as its JSON text,
            without spaces between the tokens.
          x-go-type: '*string'
          x-go-type-skip-optional-pointer: true
          x-omitempty: false
        json:
          description: Any JSON document, including a string or null. It is stored as its JSON text.
          x-go-type-skip-optional-pointer: true
        encoding: {$ref: '#/components/schemas/Encoding'}
        headers:
          type: array
          items: {$ref: '#/components/schemas/Header'}
        timestamp:
          type: integer
          format: int64
          minimum: 0
          maximum: 9007199254740991
          description: Unix milliseconds; ten digits are seconds, sixteen microseconds. The server also accepts seconds with a fraction.
        partition: {type: integer, format: int32, minimum: 0, maximum: 2147483647}
        topic: {type: string, description: Where the record was read; only with `offset`.}
        offset: {$ref: '#/components/schemas/Offset'}
    BatchDocument:
      type: object
      description: A BatchRecord with `json`. Use BatchRecord in new code.
      deprecated: true
      x-deprecated-reason: Batch takes a BatchRecord, which has the same fields.
      additionalProperties: false
      required: [json]
      properties:
        key: {type: [string, 'null']}
        key_encoding: {$ref: '#/components/schemas/Encoding'}
        json: {description: The document.}
        headers:
          type: array
          items: {$ref: '#/components/schemas/Header'}
        timestamp: {type: integer, format: int64, minimum: 0, maximum: 9007199254740991}
        partition: {type: integer, format: int32, minimum: 0, maximum: 2147483647}
        topic: {type: string}
        offset: {$ref: '#/components/schemas/Offset'}
    Batch:
      type: object
      additionalProperties: false
      required: [records]
      properties:
        records:
          type: array
          minItems: 1
          maxItems: 10000
          items: {$ref: '#/components/schemas/BatchRecord'}
    BatchResult:
      type: object
      required: [results, failed]
      properties:
        results:
          type: array
          items: {$ref: '#/components/schemas/BatchResultItem'}
        failed: {type: integer, format: int32, description: How many results are errors.}
        written: {type: integer, format: int64, description: How many were written; in a short answer.}
    BatchResultItem:
      type: object
      description: Either where the record (or batch) is, or why not.
      properties:
        partition: {type: integer, format: int32}
        offset: {$ref: '#/components/schemas/Offset'}
        last_offset: {type: integer, format: int64, description: Of a whole record batch.}
        timestamp: {type: integer, format: int64}
        duplicate: {type: boolean}
        error: {$ref: '#/components/schemas/Problem'}
        line: {type: integer, format: int64, description: 'Of a body of lines, from 1; with error only.'}
        index: {type: integer, format: int32, description: 'Of an array, from 0; with error in a short answer only.'}
    Produced:
      type: object
      required: [partition, offset, timestamp, duplicate]
      properties:
        partition: {type: integer, format: int32}
        offset: {$ref: '#/components/schemas/Offset'}
        timestamp: {type: integer, format: int64, description: Unix milliseconds.}
        duplicate: {type: boolean, description: The record had been written before.}
    Accepted:
      type: object
      required: [partition]
      properties:
        partition: {type: integer, format: int32}
    Fence:
      type: object
      additionalProperties: false
      required: [token]
      properties:
        token: {type: string, maxLength: 255, description: Empty takes the fence away.}
        expect:
          type: [string, 'null']
          maxLength: 255
          description: The token that must be set now, else 412 fenced; "" when none is. Absent, any.
    TransactionRequest:
      type: object
      additionalProperties: false
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 249
          description: Makes a retry safe. Without it the request can't be retried. Each user has their own ids.
        produce:
          type: array
          minItems: 1
          items: {$ref: '#/components/schemas/TransactionRecord'}
        commit: {$ref: '#/components/schemas/TransactionCommit'}
    TransactionRecord:
      type: object
      description: A BatchRecord that says which topic it goes to.
      additionalProperties: false
      required: [topic]
      properties:
        topic: {type: string}
        key: {type: [string, 'null']}
        key_encoding: {$ref: '#/components/schemas/Encoding'}
        value: {description: As in BatchRecord.}
        json: {description: As in BatchRecord.}
        encoding: {$ref: '#/components/schemas/Encoding'}
        headers:
          type: array
          items: {$ref: '#/components/schemas/Header'}
        timestamp: {type: integer, format: int64, minimum: 0, maximum: 9007199254740991}
        partition: {type: integer, format: int32, minimum: 0, maximum: 2147483647}
    TransactionCommit:
      type: object
      description: The `ack` of a poll; or offsets of a group that has no members.
      additionalProperties: false
      properties:
        ack: {type: string}
        ack_records:
          type: integer
          format: int64
          minimum: 0
          description: Only the first so many records of the answer that `ack` belongs to.
        group: {type: string}
        offsets:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [topic, partition, offset]
            properties:
              topic: {type: string}
              partition: {type: integer, format: int32, minimum: 0}
              offset: {$ref: '#/components/schemas/Offset'}
    TransactionResult:
      type: object
      required: [id, duplicate, visible, records]
      properties:
        id: {type: string}
        duplicate: {type: boolean, description: The request was carried out before; this is where its records are.}
        visible:
          type: boolean
          description: >-
            Every partition knows of the commit; else it will, as soon as it can be reached. Readers see the records once older
            transactions in their partitions are decided, too.
        records:
          type: array
          description: Where the records are, in the order of the request.
          items: {$ref: '#/components/schemas/TransactionPlace'}
    TransactionStatus:
      type: object
      required: [state, changed]
      properties:
        state:
          type: string
          enum: [in_progress, committed]
          x-enum-varnames: [RequestInProgress, RequestCommitted]
        changed: {type: integer, format: int64, description: 'When it began, or was committed, Unix milliseconds.'}
        owner:
          type: string
          description: The principal that sent it. Absent if it was anonymous, or began before all nodes stored owners.
        records:
          type: array
          description: Where the records are, once it is committed, in the order of the request.
          items: {$ref: '#/components/schemas/TransactionPlace'}
    TransactionPlace:
      type: object
      required: [topic, partition, offset]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        offset: {$ref: '#/components/schemas/Offset'}
    TransactionList:
      type: object
      required: [transactions]
      properties:
        transactions:
          type: array
          items: {$ref: '#/components/schemas/Transaction'}
        next_page_token: {type: string, description: Absent on the last page.}
    Transaction:
      type: object
      required: [id, state, producer_id, producer_epoch, timeout_ms, changed, coordinator]
      properties:
        id: {type: string}
        state:
          type: string
          enum: [Empty, Ongoing, PrepareCommit, PrepareAbort, CompleteCommit, CompleteAbort, Dead]
          x-enum-varnames:
            - TransactionEmpty
            - TransactionOngoing
            - TransactionPrepareCommit
            - TransactionPrepareAbort
            - TransactionCompleteCommit
            - TransactionCompleteAbort
            - TransactionDead
        producer_id: {type: integer, format: int64}
        producer_epoch: {type: integer, format: int32}
        timeout_ms: {type: integer, format: int64, description: An open transaction is aborted after this time.}
        started: {type: integer, format: int64, description: 'When the open transaction began, Unix milliseconds.'}
        changed: {type: integer, format: int64, description: 'When the id was last used, Unix milliseconds.'}
        coordinator: {type: integer, format: int32, description: The node that coordinates it.}
        partitions:
          type: array
          description: Those of the open transaction; not in lists.
          items:
            type: object
            required: [topic, partition]
            properties:
              topic: {type: string}
              partition: {type: integer, format: int32}
        request: {$ref: '#/components/schemas/TransactionStatus'}
    GroupList:
      type: object
      required: [groups]
      properties:
        groups:
          type: array
          items: {$ref: '#/components/schemas/GroupSummary'}
        next_page_token: {type: string, description: Absent on the last page.}
    Login:
      type: object
      required: [principal, roles, enforced, accounts]
      properties:
        principal: {type: string, description: 'User:NAME, Root:file, or User:ANONYMOUS for who has not logged in.'}
        roles: {type: array, items: {type: string}}
        token: {type: string, description: The id of the token that the request came with.}
        expires_at: {type: string, format: date-time}
        enforced: {type: boolean, description: This node requires a login and applies ACLs.}
        accounts: {type: boolean, description: There are users as whom one can log in.}
    # In Go, openapi-generator names the constructor of Login NewLogin, so no schema can have that name. `title` and
    # `x-go-name` keep the released type names in other generators. The same goes for CreatedUser and IssuedToken.
    IssuedLogin:
      title: NewLogin
      x-go-name: NewLogin
      type: object
      required: [token, expires_at]
      properties:
        token: {type: string}
        expires_at: {type: string, format: date-time}
    OIDCLogin:
      type: object
      required: [authorization_endpoint, client_id, scope]
      properties:
        authorization_endpoint: {type: string, description: The identity provider's page.}
        client_id: {type: string}
        scope: {type: string, example: openid profile email}
    OIDCCode:
      type: object
      additionalProperties: false
      required: [code, code_verifier, redirect_uri]
      properties:
        code: {type: string, minLength: 1, maxLength: 8192}
        code_verifier: {type: string, minLength: 43, maxLength: 128, description: That of the challenge.}
        redirect_uri: {type: string, minLength: 1, maxLength: 2048, description: The page's own address as it was sent with the challenge.}
    User:
      type: object
      required: [name, roles, password, created_at]
      properties:
        name: {type: string}
        roles: {type: array, items: {type: string}}
        password: {$ref: '#/components/schemas/PasswordKind'}
        created_at: {type: string, format: date-time}
        password_changed_at: {type: string, format: date-time}
    PasswordKind:
      type: string
      description: >-
        Where the password comes from: made here, chosen by a person, who may have chosen one that can be guessed
        from a stolen backup, or none.
      enum: [made, chosen, none]
    UserList:
      type: object
      required: [users]
      properties:
        users: {type: array, items: {$ref: '#/components/schemas/User'}}
    UserSpec:
      type: object
      additionalProperties: false
      properties:
        roles: {type: array, maxItems: 64, items: {type: string, minLength: 1, maxLength: 64}}
        password: {type: string, maxLength: 256, description: Twelve characters at least.}
        no_password: {type: boolean, description: The user comes by tokens alone.}
    UserPatch:
      type: object
      additionalProperties: false
      required: [roles]
      properties:
        roles: {type: array, maxItems: 64, items: {type: string, minLength: 1, maxLength: 64}}
    CreatedUser:
      title: NewUser
      x-go-name: NewUser
      type: object
      required: [name, roles]
      properties:
        name: {type: string}
        roles: {type: array, items: {type: string}}
        password: {type: string, description: The password that was made. It can't be shown again.}
    PasswordChange:
      type: object
      additionalProperties: false
      properties:
        old_password: {type: string, maxLength: 256, description: 'The present one, of users who change their own.'}
        password: {type: string, maxLength: 256}
    NewPassword:
      type: object
      properties:
        password: {type: string, description: The password that was made. It can't be shown again.}
    Grant:
      type: object
      additionalProperties: false
      required: [operations, type, name]
      properties:
        operations: {type: array, minItems: 1, maxItems: 16, items: {type: string}}
        type: {type: string, description: 'Topic, Group, Cluster, TransactionalId.'}
        name: {type: string, minLength: 1, maxLength: 249}
        pattern: {$ref: '#/components/schemas/PatternType'}
    Token:
      type: object
      required: [id, owner, created_at]
      properties:
        id: {type: string}
        owner: {type: string}
        note: {type: string}
        scope: {type: array, items: {$ref: '#/components/schemas/Grant'}}
        created_at: {type: string, format: date-time}
        expires_at: {type: string, format: date-time, description: Absent if it never ends.}
    TokenList:
      type: object
      required: [tokens]
      properties:
        tokens: {type: array, items: {$ref: '#/components/schemas/Token'}}
    TokenSpec:
      type: object
      additionalProperties: false
      properties:
        owner: {type: string, maxLength: 64, description: Whoever asks unless an administrator names another.}
        note: {type: string, maxLength: 249}
        scope: {type: array, maxItems: 100, items: {$ref: '#/components/schemas/Grant'}, description: Without it the token may do all that its owner may.}
        expires_in_seconds: {type: integer, format: int64, minimum: 0, description: '0 is never; 90 days without it.'}
    IssuedToken:
      title: NewToken
      x-go-name: NewToken
      type: object
      required: [id, token]
      properties:
        id: {type: string}
        token: {type: string, description: It can't be shown again.}
        expires_at: {type: string, format: date-time}
    PatternType:
      type: string
      description: Whether a name means itself or all that begin with it. The literal name * is every one.
      enum: [literal, prefixed]
    ACL:
      type: object
      additionalProperties: false
      required: [principal, operation, type, name]
      properties:
        principal: {type: string, maxLength: 249, description: 'User:NAME, Role:NAME, or User:* for all who have logged in.'}
        operation: {type: string, description: 'Kafka''s names: All, Read, Write, Create, Delete, Alter, Describe, DescribeConfigs, AlterConfigs.'}
        type: {type: string, description: 'Topic, Group, Cluster, TransactionalId.'}
        name: {type: string, minLength: 1, maxLength: 249}
        pattern: {$ref: '#/components/schemas/PatternType'}
        host: {type: string, maxLength: 64, description: An address that the rule is bound to.}
        deny: {type: boolean, description: A denial wins over every permission.}
    ACLList:
      type: object
      required: [acls]
      properties:
        acls: {type: array, items: {$ref: '#/components/schemas/ACL'}}
    ACLQuestion:
      type: object
      additionalProperties: false
      required: [principal, operation, type, name]
      properties:
        principal: {type: string, maxLength: 249}
        operation: {type: string, maxLength: 32}
        type: {type: string, maxLength: 32}
        name: {type: string, minLength: 1, maxLength: 249}
        host:
          type: string
          maxLength: 64
          description: The IP address that the client calls from. Without it, rules for a single address are ignored.
        roles:
          type: array
          maxItems: 256
          items: {type: string, maxLength: 256}
          description: Roles in addition to the user's stored ones, such as `oidc:GROUP`.
    ACLAnswer:
      type: object
      required: [allowed]
      properties:
        allowed: {type: boolean, description: The decision of a node that applies ACLs.}
        reason: {type: string, description: 'Why it is not allowed: `login`, `acl`, `deny_acl` or `scope`.'}
    SecurityChange:
      type: object
      additionalProperties: false
      required: [enforced]
      properties:
        enforced: {type: boolean}
    SecurityState:
      type: object
      required: [enforced, users, administrators, refusals]
      properties:
        enforced: {type: boolean}
        users: {type: integer, format: int32}
        administrators: {type: array, items: {type: string}}
        refusals: {type: array, items: {$ref: '#/components/schemas/Refusal'}}
        refusals_dropped: {type: integer, format: int64, description: Entries of `refusals` that were dropped for lack of room.}
        node_id: {type: integer, format: int32, description: The node whose refusals these are.}
        warnings: {type: array, items: {type: string}, description: 'Problems that need an administrator, each with its remedy.'}
    Refusal:
      type: object
      required: [principal, operation, type, name, host, last_at, count]
      properties:
        principal: {type: string}
        operation: {type: string, description: 'With `type` and `name`, the missing permission. All three are empty if there is none.'}
        type: {type: string}
        name: {type: string}
        host: {type: string}
        last_at: {type: string, format: date-time}
        count: {type: integer, format: int64}
        reason:
          type: string
          description: '`login`, `credentials`, `revoked`, `acl`, `deny_acl`, `scope`, `admin`, `filtered` or `other`.'
        token: {type: string, description: The ID of the client's token.}
        protocol: {type: string, description: '`http` or `kafka`.'}
        request: {type: string, description: 'The route or Kafka API of the latest occurrence, if known.'}
        served: {type: boolean, description: 'The node served the request, but only because it is open.'}
        advice: {type: string, description: 'What makes the request succeed. It ends with a command, if there is one.'}
    Quota:
      type: object
      required: [limits]
      properties:
        user: {type: string, description: 'Absent if it is not about a user; <default> for all who have none of their own.'}
        client_id: {type: string, description: 'The client.id of Kafka clients, Log-Client-Id over HTTP.'}
        limits:
          type: object
          description: producer_byte_rate, consumer_byte_rate, controller_mutation_rate and request_rate, each in a second.
          additionalProperties: {type: number, format: double}
    QuotaList:
      type: object
      required: [quotas]
      properties:
        quotas: {type: array, items: {$ref: '#/components/schemas/Quota'}}
    QuotaChange:
      type: object
      additionalProperties: false
      required: [limits]
      properties:
        user: {type: string, maxLength: 64}
        client_id: {type: string, maxLength: 249}
        limits:
          type: object
          maxProperties: 16
          additionalProperties: {type: [number, 'null'], format: double}
    GroupSummary:
      type: object
      required: [group, type, state, protocol_type]
      properties:
        group: {type: string}
        type: {$ref: '#/components/schemas/GroupType'}
        state: {$ref: '#/components/schemas/GroupState'}
        protocol_type: {type: string, description: 'consumer where topics are read; empty before the first member.'}
        members: {type: integer, format: int32, description: 'How many there are. This and what follows: with `lag=true`.'}
        topics:
          type: array
          items: {type: string}
          description: What the group has committed offsets of, or its members read.
        lag: {type: integer, format: int64, description: 'Records that are still to be read, over all partitions.'}
        committed:
          type: integer
          format: int64
          description: The sum of the offsets that the group has committed; how it grows is its pace. Missing if there are none.
        error: {type: string, description: 'Why `lag` lacks some partitions, whose end is not known; a code.'}
    GroupType:
      type: string
      description: >-
        The protocol of the group's members: classic, where one of them shares partitions out, or consumer (KIP-848),
        where the coordinator does. HTTP members are in classic groups.
      enum: [classic, consumer]
    GroupState:
      type: string
      description: >-
        Kafka's: a group without members is Empty, one that gathers them PreparingRebalance, one that shares
        partitions out CompletingRebalance, one whose members read Stable. A consumer group that is to be shared out
        anew is Assigning, one whose members have not all taken over what they are to read Reconciling.
      enum: [Empty, PreparingRebalance, CompletingRebalance, Stable, Assigning, Reconciling]
    Group:
      type: object
      required: [group, type, state, generation, protocol_type, protocol, coordinator, members, partitions, lag]
      properties:
        group: {type: string}
        type: {$ref: '#/components/schemas/GroupType'}
        state: {$ref: '#/components/schemas/GroupState'}
        generation: {type: integer, format: int32, description: Grows with each rebalance; a consumer group's epoch.}
        protocol_type: {type: string}
        protocol: {type: string, description: How partitions are shared out.}
        coordinator: {type: integer, format: int32, description: The node that coordinates the group.}
        members:
          type: array
          items: {$ref: '#/components/schemas/GroupMember'}
        partitions:
          type: array
          items: {$ref: '#/components/schemas/GroupPartition'}
        lag: {type: integer, format: int64, description: The sum over the partitions.}
    GroupMember:
      type: object
      required: [member, protocol, client_id, host, leader, session_ms, topics, assignment]
      properties:
        member: {type: string}
        protocol: {type: string, enum: [http, kafka]}
        instance: {type: string, description: Of a static member.}
        client_id: {type: string, description: What the client calls itself.}
        host: {type: string}
        leader: {type: boolean}
        session_ms: {type: integer, format: int64}
        topics:
          type: array
          items: {type: string}
          description: What it is subscribed to.
        assignment:
          type: array
          items: {$ref: '#/components/schemas/TopicPartition'}
    TopicPartition:
      type: object
      required: [topic, partition]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
    GroupPartition:
      type: object
      required: [topic, partition]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        committed: {type: integer, format: int64, description: The next offset to read; absent if none is committed.}
        log_start_offset: {type: integer, format: int64}
        end: {type: integer, format: int64, description: The next offset of the partition's committed records.}
        lag: {type: integer, format: int64, description: Records between; from the log's start if none is committed.}
        member: {type: string, description: Who reads the partition.}
        error: {type: string, description: Why the partition's offsets are not known; a code.}
    GroupLag:
      type: object
      required: [group, lag, partitions]
      properties:
        group: {type: string}
        lag: {type: integer, format: int64}
        partitions:
          type: array
          items: {$ref: '#/components/schemas/GroupPartition'}
    GroupOffsets:
      type: object
      required: [group, offsets]
      properties:
        group: {type: string}
        offsets:
          type: array
          items: {$ref: '#/components/schemas/GroupOffset'}
    GroupOffset:
      type: object
      required: [topic, partition, offset, metadata, committed_at]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        offset: {type: integer, format: int64}
        metadata: {type: string, description: What the client keeps beside the offset.}
        committed_at: {type: string, format: date-time}
    ClusterBackup:
      type: object
      required: [cluster_id, topics, configs, entries, producers, next_producer_id]
      properties:
        cluster_id: {type: string}
        topics:
          type: array
          items: {$ref: '#/components/schemas/TopicBackup'}
        configs:
          type: object
          description: The cluster's configs that were set.
          additionalProperties: {type: string}
        entries:
          type: array
          items: {$ref: '#/components/schemas/EntryBackup'}
        producers:
          type: array
          items: {$ref: '#/components/schemas/ProducerBackup'}
        next_producer_id: {type: integer, format: int64, description: No producer has this id or a higher one.}
        applied_index:
          type: integer
          format: int64
          description: Only in /v1/cluster/backup/known. The last entry of the metadata log that the node has applied.
        internal_topics:
          type: array
          description: Only in /v1/cluster/backup/known. Their logs hold group offsets and the outcomes of transactions.
          items: {$ref: '#/components/schemas/TopicBackup'}
    ClusterRestore:
      type: object
      additionalProperties: false
      required: [backup_id, configs, entries, producers, next_producer_id]
      properties:
        backup_id: {type: string, minLength: 1, maxLength: 128}
        configs:
          type: object
          additionalProperties: {type: string}
        entries:
          type: array
          items: {$ref: '#/components/schemas/EntryBackup'}
        producers:
          type: array
          items: {$ref: '#/components/schemas/ProducerBackup'}
        next_producer_id: {type: integer, format: int64, minimum: 0}
    TopicBackup:
      type: object
      additionalProperties: false
      required: [id, name, partitions, configs, created_at, born]
      properties:
        id: {type: string, format: uuid}
        name: {type: string}
        partitions: {type: integer, format: int32, minimum: 1, maximum: 10000}
        replication_factor: {type: integer, format: int32, minimum: 1, description: Absent if none was chosen.}
        configs:
          type: object
          description: The configs that were set.
          additionalProperties: {type: string}
        created_at: {type: string, format: date-time}
        born: {type: integer, format: int32, description: How many partitions it was created with.}
        leader_epochs:
          type: array
          maxItems: 10000
          items: {type: integer, format: int32, minimum: 0}
          description: >-
            To restore: the leader epoch that each partition begins in, above that of its batches.
    EntryBackup:
      type: object
      additionalProperties: false
      required: [space, key, value]
      properties:
        space: {type: string}
        key: {type: string}
        value: {type: string, contentEncoding: base64}
    ProducerBackup:
      type: object
      additionalProperties: false
      required: [name, id, expires_at]
      properties:
        name: {type: string}
        id: {type: integer, format: int64}
        expires_at: {type: string, format: date-time}
    OffsetReset:
      type: object
      additionalProperties: false
      required: [topic, to]
      properties:
        topic: {type: string}
        partitions:
          type: array
          maxItems: 10000
          items: {type: integer, format: int32}
          description: Without it, every partition.
        to:
          type: string
          x-go-type: OffsetResetTo
          description: >-
            earliest; latest, the end now; offset, the offset given, or the nearest that the log has; timestamp, the
            first record that is not older, or the end; or a time as in `from` of a read, for the same.
          examples: [earliest, latest, offset, timestamp, '2026-12-17T10:00']
        offset: {type: integer, format: int64, minimum: 0, maximum: 9007199254740991}
        timestamp:
          type: integer
          format: int64
          minimum: 0
          maximum: 9007199254740991
          description: Unix milliseconds; ten digits are seconds, sixteen microseconds.
        metadata: {type: string, maxLength: 4096, description: Kept with the offsets; consumers may read it.}
        dry_run: {type: boolean, default: false, description: Only tell what would be done.}
    OffsetsReset:
      type: object
      required: [group, dry_run, offsets]
      properties:
        group: {type: string}
        dry_run: {type: boolean}
        offsets:
          type: array
          items: {$ref: '#/components/schemas/OffsetMove'}
    OffsetMove:
      type: object
      required: [topic, partition, to]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        from: {type: integer, format: int64, description: Absent if none was committed.}
        to: {type: integer, format: int64}
    GroupPoll:
      type: object
      additionalProperties: false
      required: [topics]
      properties:
        topics:
          type: array
          minItems: 1
          maxItems: 100
          items: {type: string}
          description: >-
            What the member reads. A topic that does not exist is created where that is allowed, as by a produce.
        member:
          type: string
          pattern: '^http\.[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$'
          description: >-
            The id that the first poll's answer gave, or one of the same form that the client has made, so that the
            first poll can be repeated too. Without it the poll is that of a new member.
        instance:
          type: string
          minLength: 1
          maxLength: 249
          description: >-
            Makes the member a static one: a new process that polls without `member` but with the same instance takes
            its place, and its partitions, over without a rebalance.
        ack:
          type: string
          maxLength: 65536
          description: The answer's `ack`, once its records are dealt with.
        ack_records:
          type: integer
          format: int64
          minimum: 0
          maximum: 1000
          description: >-
            Only the first so many records of the answer that `ack` belongs to are dealt with; the others come again,
            before what follows. Without it all are.
        from:
          type: string
          x-go-type: Start
          default: earliest
          description: >-
            Where to begin in partitions of which the group has committed nothing: earliest, latest, or a time as in
            `from` of a read. The first poll that has a partition decides.
        limit: {type: integer, format: int32, minimum: 1, maximum: 1000, default: 1000, description: The most records.}
        max_bytes:
          type: integer
          format: int64
          minimum: 1
          maximum: 10485760
          default: 1048576
          description: About how much the records may take; one always fits.
        min_bytes:
          type: integer
          format: int64
          minimum: 1
          maximum: 10485760
          description: Wait until about that much is there, at most for `wait_ms`.
        value:
          type: string
          enum: [json]
          description: 'json: values that are JSON documents come as the member `json`.'
        wait_ms: {type: integer, format: int64, minimum: 0, maximum: 60000, default: 5000}
        session_ms:
          type: integer
          format: int64
          minimum: 6000
          maximum: 1800000
          default: 30000
          description: How long the member may take from one poll's answer to the next poll.
    GroupPage:
      type: object
      required: [member, assignment, records]
      properties:
        member: {type: string, description: For the next poll.}
        generation: {type: integer, format: int32, description: 'Of the group; absent while the member has no partitions.'}
        assignment:
          type: array
          items: {$ref: '#/components/schemas/Assigned'}
          description: What the member reads.
        records:
          type: array
          items: {$ref: '#/components/schemas/GroupRecord'}
        ack: {type: string, description: 'For the next poll, once the records are dealt with; absent without records.'}
        retry_after_ms:
          type: integer
          format: int64
          description: >-
            Present if nothing was read because `consumer_byte_rate` is overdrawn: for how much longer. Records may be waiting.
            The next poll may be sent immediately, and waits for the quota.
    Assigned:
      type: object
      required: [topic, partition]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        offset: {type: integer, format: int64, description: The committed offset; absent if there is none.}
    GroupRecord:
      type: object
      required: [topic, partition, offset, timestamp, key, headers]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        offset: {$ref: '#/components/schemas/Offset'}
        timestamp: {type: integer, format: int64, description: Unix milliseconds.}
        key: {type: [string, 'null']}
        key_encoding: {$ref: '#/components/schemas/Encoding'}
        value: {type: [string, 'null'], description: null is a tombstone.}
        encoding: {$ref: '#/components/schemas/Encoding'}
        json: {description: 'The value''s document where the poll said `"value":"json"`.'}
        headers:
          type: array
          items: {$ref: '#/components/schemas/Header'}
    Cluster:
      type: object
      required:
        [cluster_id, node_id, controller, nodes, offline_partitions, under_replicated_partitions, raft, limits]
      properties:
        cluster_id: {type: string}
        node_id: {type: integer, format: int32, description: The node that answers.}
        controller: {type: integer, format: int32, description: 0 when none is known.}
        as_of:
          type: string
          format: date-time
          description: >-
            When the answering node lost sight of the last controller. What the answer says of other nodes and of
            partitions was true then, and is unknown now. Absent while there is a controller.
        version: {type: string, description: Of the answering node.}
        trace_url:
          type: string
          description: >-
            Where people look at traces, as the node was told: an address in which `{trace_id}` stands for the trace's
            id. Absent if none is known.
        nodes:
          type: array
          items: {$ref: '#/components/schemas/Node'}
        topics: {type: integer, format: int32}
        partitions: {type: integer, format: int32}
        offline_partitions: {type: integer, format: int32}
        under_replicated_partitions: {type: integer, format: int32}
        raft: {$ref: '#/components/schemas/Raft'}
        limits: {$ref: '#/components/schemas/Limits'}
    Node:
      type: object
      required: [id, http, kafka, peer, alive]
      properties:
        id: {type: integer, format: int32}
        http:
          type: string
          description: Its address for clients of the listener that the request came in by; empty if it has none for them.
        kafka: {type: string, description: The same for Kafka clients.}
        peer: {type: string}
        alive: {type: boolean}
        down_since:
          type: string
          format: date-time
          description: When the controller took it for dead, or it left. Absent while it is alive.
        draining: {type: boolean, description: It gets no leadership.}
        voter: {type: boolean, description: Of the metadata group; a node that joined is a learner first.}
        leaders: {type: integer, format: int32, description: Partitions that it leads.}
        replicas: {type: integer, format: int32, description: Partitions that it holds.}
        reassigning:
          type: integer
          format: int32
          description: Those of its replicas that leave when others have taken their place.
        bytes_left:
          type: integer
          format: int64
          description: >-
            About how many bytes are still to be copied before those leave. Only where one node is described, and
            absent when a leader did not answer in time.
    ClusterLoad:
      type: object
      required: [bucket_seconds, nodes]
      properties:
        bucket_seconds:
          type: array
          items: {type: number, format: double}
          description: The bounds of `commit_cycles`, in ascending order.
        nodes:
          type: array
          items: {$ref: '#/components/schemas/NodeLoad'}
    NodeLoad:
      type: object
      required: [id, answered]
      properties:
        id: {type: integer, format: int32}
        answered: {type: boolean, description: 'False: nothing else is known.'}
        appended_records: {type: integer, format: int64, description: Records accepted for append.}
        appended_bytes: {type: integer, format: int64, description: Bytes of them.}
        read_bytes: {type: integer, format: int64, description: Bytes of batches handed to readers.}
        commit_cycles:
          type: array
          items: {type: integer, format: int64}
          description: >-
            Commit cycles, sync included, that took up to each bound of `bucket_seconds` and longer than the one before;
            the last number is of those that took longer than any.
        disk_free_bytes: {type: integer, format: int64, description: What is free on the disk of its data directory.}
        disk_full: {type: boolean, description: It refuses appends until there is more space.}
    Drain:
      type: object
      additionalProperties: false
      properties:
        replicas: {type: boolean, default: false, description: Move the replicas away too.}
        throttle_bytes_per_second: {$ref: '#/components/schemas/Throttle'}
    ControllerMove:
      type: object
      additionalProperties: false
      required: [node]
      properties:
        node: {type: integer, format: int32, description: A voter of the metadata group that is alive.}
    Controller:
      type: object
      required: [controller, term]
      properties:
        controller: {type: integer, format: int32}
        term: {type: integer, format: int64, description: Of the metadata group.}
    Election:
      type: object
      additionalProperties: false
      properties:
        topic: {type: string, description: 'Without it, every topic.'}
        partition:
          type: integer
          format: int32
          minimum: 0
          description: 'Without it, every partition of the topic.'
        unclean:
          type: boolean
          default: false
          description: 'Accept that records are lost. Needs topic and partition.'
        leader:
          type: integer
          format: int32
          minimum: 1
          description: 'Who leads after an unclean election. Without it, the live replica with the highest epoch, then the longest log.'
        dry_run:
          type: boolean
          default: false
          description: 'Describe the unclean election instead of holding it.'
    Elected:
      type: object
      required: [elected]
      properties:
        elected: {type: integer, format: int32, description: Partitions that got another leader.}
        plan: {$ref: '#/components/schemas/ElectionPlan'}
    ElectionPlan:
      type: object
      description: What an unclean election would do. Only in the response to a dry run.
      required: [leader, replicas]
      properties:
        leader: {type: integer, format: int32, description: The replica that would lead.}
        lost_from_offset:
          type: integer
          format: int64
          description: >-
            The end of its log. Records that were acknowledged at this offset or above would be lost, and their offsets
            reused. Absent if its node runs an older release.
        replicas: {type: array, items: {$ref: '#/components/schemas/ReplicaLog'}}
    ReplicaLog:
      type: object
      description: One replica. The fields about its log are absent if its node is offline or runs an older release.
      required: [node, alive, complete]
      properties:
        node: {type: integer, format: int32}
        alive: {type: boolean}
        complete:
          type: boolean
          description: It had all acknowledged records when it last ran. Starting its node with its disk loses nothing.
        log_start_offset: {$ref: '#/components/schemas/Offset'}
        log_end_offset: {$ref: '#/components/schemas/Offset'}
        last_epoch: {type: integer, format: int32, description: The leader epoch of its last record; -1 if it has none.}
        truncated_offsets:
          type: integer
          format: int64
          description: At least this many offsets would be removed from its log to follow the new leader.
    Reassignment:
      type: object
      additionalProperties: false
      required: [replicas]
      properties:
        replicas:
          type: array
          items: {type: integer, format: int32}
          description: The nodes that shall hold the partition, the preferred leader first.
        throttle_bytes_per_second: {$ref: '#/components/schemas/Throttle'}
    Throttle:
      type: integer
      format: int64
      minimum: 1024
      description: >-
        What each node sends at most, in bytes per second, to replicas that are being moved to, until they are in
        sync; without it there is no bound. In-sync replicas are never throttled. All partitions that are being
        moved share a node's bytes; where their bounds differ, the highest counts. A repeat of the request with
        another number changes it. It has to exceed what producers write to the partitions, or they never catch up.
    Raft:
      type: object
      required: [term, commit, applied, last_index, voters, learners]
      properties:
        term: {type: integer, format: int64}
        commit: {type: integer, format: int64}
        applied: {type: integer, format: int64}
        last_index: {type: integer, format: int64, description: 'The end of this node''s metadata log.'}
        voters: {type: array, items: {type: integer, format: int32}}
        learners: {type: array, items: {type: integer, format: int32}}
    Limits:
      type: object
      description: What this node accepts. A topic's max.message.bytes may be lower.
      required:
        [record_bytes, batch_bytes, batch_records, control_bytes, in_flight_bytes, read_records, read_bytes,
         wait_seconds, record_headers, record_header_bytes, key_bytes, page, heartbeat_seconds,
         append_timeout_seconds]
      properties:
        record_bytes: {type: integer, format: int64, examples: [1048576]}
        batch_bytes: {type: integer, format: int64, examples: [10485760]}
        batch_records: {type: integer, format: int32, examples: [10000]}
        control_bytes: {type: integer, format: int64, examples: [1048576]}
        in_flight_bytes: {type: integer, format: int64, examples: [268435456]}
        read_records: {type: integer, format: int32, examples: [1000]}
        read_bytes: {type: integer, format: int64, examples: [10485760]}
        wait_seconds: {type: number, format: double, examples: [60]}
        record_headers: {type: integer, format: int32, examples: [100]}
        record_header_bytes: {type: integer, format: int32, examples: [32768]}
        key_bytes: {type: integer, format: int32, examples: [32768]}
        page: {type: integer, format: int32, examples: [1000]}
        heartbeat_seconds: {type: number, format: double, examples: [15]}
        append_timeout_seconds: {type: number, format: double, examples: [30]}
    Problem:
      type: object
      description: RFC 9457.
      required: [type, title, status, detail, code, retryable, outcome, trace_id]
      properties:
        type:
          type: string
          format: uri-reference
          description: Points to the code's entry in this description.
        title: {type: string, description: The same for every problem of the code.}
        status: {type: integer, format: int32}
        detail: {type: string, description: 'What is wrong in this request, and what to do.'}
        code: {$ref: '#/components/schemas/ErrorCode'}
        retryable: {type: boolean, description: The same request can succeed later.}
        outcome:
          type: string
          enum: [not_applied, unknown]
          description: >-
            unknown: it may have been applied or may yet be; retry with a means of idempotence. Once a request has
            started a write that is not known to be rejected, its outcome is unknown whatever its code.
        trace_id: {type: string, description: Finds the request in the node's log and traces.}
        field: {type: string, description: The member of the body that is wrong.}
        line: {type: integer, format: int64, description: 'The line of the body that is wrong, from 1.'}
        index: {type: integer, format: int64, description: 'The record of a transaction that is wrong, from 0.'}
        parameter: {type: string, description: The parameter that is wrong.}
        current_offset: {type: integer, format: int64, description: The offset that a precondition met.}
        log_start_offset: {type: integer, format: int64}
        high_watermark: {type: integer, format: int64}
        expected_seq: {type: integer, format: int64, description: The sequence number that comes next.}
        leader: {type: integer, format: int32}
        leader_url: {type: string, description: 'The leader, as `https://host:port` or, for plaintext, `host:port`.'}
        limit: {type: integer, format: int64, description: The limit that was passed.}
        retry_after_ms: {type: integer, format: int64}
    ErrorCode:
      type: string
      description: The entries of components.x-problems tell each code's status, retryability and outcome.
      enum:
        - bad_request
        - invalid_json
        - unknown_field
        - invalid_field
        - unknown_parameter
        - invalid_parameter
        - invalid_encoding
        - invalid_topic
        - invalid_config
        - invalid_partitions
        - invalid_replication_factor
        - invalid_page_token
        - invalid_cursor
        - invalid_producer
        - invalid_group
        - invalid_ack
        - corrupt_batch
        - invalid_batch
        - invalid_compression
        - truncated_body
        - partition_required
        - transactional_batch
        - unauthenticated
        - invalid_credentials
        - credentials_expired
        - forbidden
        - weak_password
        - unknown_user
        - user_exists
        - tls_required
        - quota_exceeded
        - security_not_ready
        - too_many_logins
        - identity_provider_unavailable
        - cross_origin
        - host_not_allowed
        - reserved_topic
        - stale_producer_epoch
        - not_found
        - unknown_topic
        - unknown_partition
        - unknown_key
        - unknown_record
        - record_aborted
        - unknown_group
        - unknown_member
        - unknown_node
        - method_not_allowed
        - not_acceptable
        - request_timeout
        - topic_exists
        - not_compacted
        - sequence_gap
        - duplicate_sequence
        - conflict
        - fenced_generation
        - fenced_instance
        - group_not_empty
        - inconsistent_protocol
        - group_full
        - acknowledged
        - in_progress
        - in_transaction
        - unknown_transaction
        - node_state
        - cluster_not_empty
        - not_restoring
        - offset_trimmed
        - offset_conflict
        - fenced
        - key_precondition
        - topic_id_mismatch
        - body_too_large
        - record_too_large
        - decompressed_too_large
        - unsupported_media_type
        - unsupported_content_encoding
        - offset_beyond_end
        - idempotency_mismatch
        - throttled
        - too_many_bytes_in_flight
        - internal
        - corrupt_log
        - not_leader
        - no_leader
        - no_controller
        - not_enough_brokers
        - not_enough_replicas
        - offset_not_available
        - coordinator_unavailable
        - coordinator_loading
        - group_rebalancing
        - shutting_down
        - not_ready
        - canceled
        - store_failed
        - outcome_unknown
        - disk_full
  x-problems:
    bad_request:
      title: The request is malformed
      status: 400
      retryable: false
      outcome: not_applied
    invalid_json:
      title: The body is not valid JSON
      status: 400
      retryable: false
      outcome: not_applied
    unknown_field:
      title: The body has a member that the operation does not know
      status: 400
      retryable: false
      outcome: not_applied
    invalid_field:
      title: A member of the body has a wrong type or value
      status: 400
      retryable: false
      outcome: not_applied
    unknown_parameter:
      title: The operation does not know the query parameter
      status: 400
      retryable: false
      outcome: not_applied
    invalid_parameter:
      title: A parameter has a wrong value
      status: 400
      retryable: false
      outcome: not_applied
    invalid_encoding:
      title: A value does not match its declared encoding
      status: 400
      retryable: false
      outcome: not_applied
    invalid_topic:
      title: The topic name is not valid
      status: 400
      retryable: false
      outcome: not_applied
    invalid_config:
      title: The topic config is not valid
      status: 400
      retryable: false
      outcome: not_applied
    invalid_partitions:
      title: The partition count is not valid
      status: 400
      retryable: false
      outcome: not_applied
    invalid_replication_factor:
      title: The replication factor is not valid
      status: 400
      retryable: false
      outcome: not_applied
    invalid_page_token:
      title: The page_token is not one that this API gave out
      status: 400
      retryable: false
      outcome: not_applied
    invalid_cursor:
      title: The cursor is not one that this topic gave out
      status: 400
      retryable: false
      outcome: not_applied
    invalid_producer:
      title: The producer headers are not valid
      status: 400
      retryable: false
      outcome: not_applied
    invalid_group:
      title: The group id is not valid
      status: 400
      retryable: false
      outcome: not_applied
    invalid_ack:
      title: The ack is not one that this member was given
      status: 400
      retryable: false
      outcome: not_applied
    corrupt_batch:
      title: The record batch is corrupt
      status: 400
      retryable: false
      outcome: not_applied
    invalid_batch:
      title: 'The record batch breaks the format''s rules'
      status: 400
      retryable: false
      outcome: not_applied
    invalid_compression:
      title: 'The body can''t be decompressed'
      status: 400
      retryable: false
      outcome: not_applied
    truncated_body:
      title: The body ended early
      status: 400
      retryable: false
      outcome: not_applied
    partition_required:
      title: The condition needs an explicit partition
      status: 400
      retryable: false
      outcome: not_applied
    transactional_batch:
      title: Transactional and control batches are not accepted here
      status: 400
      retryable: false
      outcome: not_applied
    unauthenticated:
      title: The request does not say who sends it
      status: 401
      retryable: false
      outcome: not_applied
    invalid_credentials:
      title: The user name, password or token is wrong
      status: 401
      retryable: false
      outcome: not_applied
    credentials_expired:
      title: The token or login has expired
      status: 401
      retryable: false
      outcome: not_applied
    forbidden:
      title: Whoever sends the request may not do that
      status: 403
      retryable: false
      outcome: not_applied
    weak_password:
      title: The password is too weak
      status: 400
      retryable: false
      outcome: not_applied
    unknown_user:
      title: There is no such user, token or rule
      status: 404
      retryable: false
      outcome: not_applied
    security_not_ready:
      title: A node would be cut off
      status: 409
      retryable: false
      outcome: not_applied
    quota_exceeded:
      title: The client has used up its quota for now
      status: 429
      retryable: true
      outcome: not_applied
    tls_required:
      title: TLS is needed
      status: 403
      retryable: false
      outcome: not_applied
    user_exists:
      title: There is such a user
      status: 409
      retryable: false
      outcome: not_applied
    too_many_logins:
      title: Too many clients log in at once
      status: 429
      retryable: true
      outcome: not_applied
    identity_provider_unavailable:
      title: The identity provider does not answer
      status: 503
      retryable: true
      outcome: not_applied
    cross_origin:
      title: A web page of another origin may not change anything here
      status: 403
      retryable: false
      outcome: not_applied
    host_not_allowed:
      title: The Host header names a host that this node does not answer to
      status: 403
      retryable: false
      outcome: not_applied
    reserved_topic:
      title: The topic name is reserved for the broker
      status: 403
      retryable: false
      outcome: not_applied
    stale_producer_epoch:
      title: A newer instance of the producer has taken over
      status: 403
      retryable: false
      outcome: not_applied
    not_found:
      title: There is nothing at this path
      status: 404
      retryable: false
      outcome: not_applied
    unknown_topic:
      title: The topic does not exist
      status: 404
      retryable: false
      outcome: not_applied
    unknown_partition:
      title: The partition does not exist
      status: 404
      retryable: false
      outcome: not_applied
    unknown_key:
      title: The key has no live value
      status: 404
      retryable: false
      outcome: not_applied
    unknown_node:
      title: No node of the cluster has that id
      status: 404
      retryable: false
      outcome: not_applied
    unknown_record:
      title: There is no record at the offset
      status: 404
      retryable: false
      outcome: not_applied
    record_aborted:
      title: The record's transaction was aborted
      status: 404
      retryable: false
      outcome: not_applied
    unknown_group:
      title: The group does not exist
      status: 404
      retryable: false
      outcome: not_applied
    unknown_member:
      title: The group has no such member
      status: 404
      retryable: false
      outcome: not_applied
    method_not_allowed:
      title: The path does not support the method
      status: 405
      retryable: false
      outcome: not_applied
    not_acceptable:
      title: None of the accepted media types is available
      status: 406
      retryable: false
      outcome: not_applied
    request_timeout:
      title: The body did not arrive in time
      status: 408
      retryable: true
      outcome: not_applied
    topic_exists:
      title: The topic exists
      status: 409
      retryable: false
      outcome: not_applied
    not_compacted:
      title: The topic is not compacted
      status: 409
      retryable: false
      outcome: not_applied
    sequence_gap:
      title: The sequence number is not the next one
      status: 409
      retryable: false
      outcome: not_applied
    duplicate_sequence:
      title: The sequence number is too old to tell its offset
      status: 409
      retryable: false
      outcome: not_applied
    node_state:
      title: The node's state does not allow it
      status: 409
      retryable: false
      outcome: not_applied
    cluster_not_empty:
      title: The cluster is not empty
      status: 409
      retryable: false
      outcome: not_applied
    not_restoring:
      title: Nothing is being restored there
      status: 409
      retryable: false
      outcome: not_applied
    conflict:
      title: Another request changed the same thing
      status: 409
      retryable: true
      outcome: not_applied
    fenced_generation:
      title: The group has given its partitions out anew
      status: 409
      retryable: false
      outcome: not_applied
    fenced_instance:
      title: Another process has taken the instance over
      status: 409
      retryable: false
      outcome: not_applied
    group_not_empty:
      title: 'The group''s members are in the way'
      status: 409
      retryable: false
      outcome: not_applied
    inconsistent_protocol:
      title: 'The members of the group can''t share partitions out together'
      status: 409
      retryable: false
      outcome: not_applied
    group_full:
      title: The group has as many members as it may
      status: 409
      retryable: false
      outcome: not_applied
    acknowledged:
      title: The records are acknowledged already
      status: 409
      retryable: false
      outcome: not_applied
    in_progress:
      title: The same request is being carried out
      status: 409
      retryable: true
      outcome: not_applied
    in_transaction:
      title: An open transaction is in the way
      status: 409
      retryable: true
      outcome: not_applied
    unknown_transaction:
      title: Nobody has used the id
      status: 404
      retryable: false
      outcome: not_applied
    offset_trimmed:
      title: The offset was trimmed
      status: 410
      retryable: false
      outcome: not_applied
    offset_conflict:
      title: 'The partition''s next offset is not the expected one'
      status: 412
      retryable: false
      outcome: not_applied
    fenced:
      title: 'The fence token is not the partition''s'
      status: 412
      retryable: false
      outcome: not_applied
    key_precondition:
      title: 'The key''s state is not the expected one'
      status: 412
      retryable: false
      outcome: not_applied
    topic_id_mismatch:
      title: The name now belongs to another topic
      status: 412
      retryable: false
      outcome: not_applied
    body_too_large:
      title: The body is too large
      status: 413
      retryable: false
      outcome: not_applied
    record_too_large:
      title: The record or batch is too large
      status: 413
      retryable: false
      outcome: not_applied
    decompressed_too_large:
      title: The decompressed body is too large
      status: 413
      retryable: false
      outcome: not_applied
    unsupported_media_type:
      title: The operation does not read the Content-Type
      status: 415
      retryable: false
      outcome: not_applied
    unsupported_content_encoding:
      title: The Content-Encoding is not supported
      status: 415
      retryable: false
      outcome: not_applied
    offset_beyond_end:
      title: The offset is beyond the end of the log
      status: 416
      retryable: false
      outcome: not_applied
    idempotency_mismatch:
      title: The Idempotency-Key was used with another body
      status: 422
      retryable: false
      outcome: not_applied
    throttled:
      title: Too much is in flight
      status: 429
      retryable: true
      outcome: not_applied
    too_many_bytes_in_flight:
      title: Too many bytes are in flight on this node
      status: 429
      retryable: true
      outcome: not_applied
    internal:
      title: The node failed
      status: 500
      retryable: false
      outcome: unknown
    corrupt_log:
      title: The stored log is corrupt at this place
      status: 500
      retryable: false
      outcome: not_applied
    not_leader:
      title: Another node leads the partition
      status: 503
      retryable: true
      outcome: not_applied
    no_leader:
      title: The partition has no leader
      status: 503
      retryable: true
      outcome: not_applied
    no_controller:
      title: The cluster has no controller that this node can reach
      status: 503
      retryable: true
      outcome: not_applied
    not_enough_brokers:
      title: Too few brokers are registered
      status: 503
      retryable: true
      outcome: not_applied
    not_enough_replicas:
      title: Too few replicas are in sync
      status: 503
      retryable: true
      outcome: not_applied
    offset_not_available:
      title: The new leader does not know the end of the log yet
      status: 503
      retryable: true
      outcome: not_applied
    coordinator_unavailable:
      title: The group has no coordinator
      status: 503
      retryable: true
      outcome: not_applied
    coordinator_loading:
      title: The coordinator is reading what the group did before
      status: 503
      retryable: true
      outcome: not_applied
    group_rebalancing:
      title: The group is rebalancing
      status: 503
      retryable: true
      outcome: not_applied
    shutting_down:
      title: The node is shutting down
      status: 503
      retryable: true
      outcome: not_applied
    not_ready:
      title: The node is not ready
      status: 503
      retryable: true
      outcome: not_applied
    canceled:
      title: The client or the node ended the request
      status: 503
      retryable: true
      outcome: unknown
    store_failed:
      title: The node lost its disk and stops
      status: 503
      retryable: true
      outcome: unknown
    outcome_unknown:
      title: The answer did not arrive in time
      status: 504
      retryable: true
      outcome: unknown
    disk_full:
      title: The disk is full
      status: 507
      retryable: true
      outcome: not_applied
