openapi: 3.1.0
info:
  title: Chronik
  version: 1.0.0
  summary: A distributed log service over HTTP.
  description: >-
    Chronik stores records in topics. A topic is divided into partitions, and each partition is a log in which every
    record has an offset. Offsets increase, never change, and are at most 2^53-1. They can have gaps, which transactions,
    fences, compaction and mirrors leave. An offset that marks a position in the log, such as a committed offset, is
    where reading continues.


    By default (`acks=all`), a write is acknowledged after every in-sync replica has synced it to disk.


    **Errors.** Errors have the type `application/problem+json` (schema `Problem`). `code` is an `ErrorCode`,
    `retryable` says whether the same request can succeed later, and `outcome` says whether the request may have changed
    anything. Responses with status 429 or 503 include `Retry-After`. The HTTP server itself rejects oversized headers
    with a plain 431 and malformed HTTP with a plain 400.


    **Warnings.** The response to a request that succeeds but discards or widens something has `warnings`, a list of
    sentences for people. The field is absent if there are none. With `validate_only`, a request changes nothing and
    returns the warnings that it would have.


    **Retries.** A request that changes data is applied at most once if it has an `Idempotency-Key` header, also where
    its operation does not list that header. Polls, receives, acknowledgments, the steps of a cluster
    restore and requests for a session, token or signed URL ignore it.


    **Conditions and dry runs.** A request that changes something never ignores `If-Match`, `If-None-Match`,
    `If-Unmodified-Since`, an `expect` parameter, `validate_only` or `dry_run`. An operation that does not support it
    returns 400. The PUT of a topic or a user supports `If-None-Match: *`, and then returns 409 if that exists.


    **Rewinds.** After a recovery or a restore, new records can get the offsets of lost ones. From then on, responses have
    the header `Log-As-Of`. Send it back with an offset to read, to commit or to expect, and the request notices that.


    **Methods.** Every GET operation also supports HEAD, which for a stream returns only the response headers. An
    unsupported method returns 405 with an `Allow` header.


    **Compression.** Request bodies may use `Content-Encoding: gzip` or `zstd`. Responses are compressed according to
    `Accept-Encoding`.


    **Schemas.** Every node serves Confluent's Schema Registry REST API under `/registry`. Use `schema` to write JSON as
    Avro, Protobuf or JSON Schema records, and `value=decoded` to read them as JSON.


    **Limits.** These are the defaults. `GET /v1/cluster` returns the limits of a node.


    - Record: 1 MiB

    - Batch: 10 MiB or 10,000 records

    - Read: `limit` 1,000, `max_bytes` 10 MiB, `wait` 60 seconds

    - Request headers: 64 KiB
  license: {name: Apache-2.0, identifier: Apache-2.0}
servers:
  - url: /
    description: The node that serves this document. In a generated client, set the base URL to the node's URL.
security:
  - bearerAuth: []
  - basicAuth: []
  - {}
tags:
  - name: topics
    description: Create, configure and delete topics.
  - name: partitions
    description: Inspect leaders, replicas and offsets, and add, trim or reassign partitions.
  - name: produce
    description: Write records.
  - name: consume
    description: Read, search and stream records.
  - name: keys
    description: Use a compacted topic as a key-value store.
  - name: streams
    description: >-
      Append to and follow streams with the Durable Streams protocol, draft 1.0, except for forks and subscriptions. A stream
      is a key of the topic. These operations ignore unknown query parameters.
  - name: groups
    description: Consume records as a group and manage committed offsets. A group can have both HTTP and Kafka members.
  - name: queues
    description: >-
      Process records as jobs, with an acknowledgement for each record, retries, delays and dead letters. A queue is a
      Kafka share group, so it can have both HTTP and Kafka workers.
  - name: schedules
    description: Write a record at the times of a cron expression. A queue turns it into a recurring job or webhook.
  - name: mirrors
    description: >-
      Copy topics from a Kafka or Chronik cluster into read-only topics with the same names and offsets, and promote them
      to make them writable.
  - name: transactions
    description: Write records and commit offsets atomically.
  - name: registry
    description: >-
      Register and look up schemas. These operations follow Confluent's Schema Registry API: errors have the schema
      `RegistryError`, unknown fields and query parameters are ignored, and a body is read as JSON whatever its type.
  - name: security
    description: >-
      Manage authentication and authorization: users, sessions, API tokens, ACLs and quotas. A change waits up to five
      seconds for all live nodes to confirm it. If any node, live or down, has not confirmed it, the successful response
      lists the node IDs in the `Log-Unconfirmed-Nodes` header (for example, `2, 3`). Those nodes may still accept the
      old credentials and apply the old ACLs.
  - name: cluster
    description: Monitor, administer, back up and restore the cluster.

paths:
  /v1/topics:
    get:
      operationId: listTopics
      tags: [topics]
      summary: List topics
      parameters:
        - name: prefix
          in: query
          description: Return only topics whose name starts with this prefix.
          schema: {type: string, maxLength: 249}
          example: order
        - name: limit
          in: query
          description: Maximum number of topics per page.
          schema: {type: integer, format: int32, minimum: 1, maximum: 1000, default: 100}
        - name: page_token
          in: query
          description: The `next_page_token` of the previous page.
          schema: {type: string, maxLength: 512}
        - name: stats
          in: query
          description: >-
            If true, include each topic's record count and size in `stats`. The node requests them from the partition
            leaders, with one request per leader for the whole page.
          schema: {type: boolean}
      responses:
        '200':
          description: A page of topics, sorted by name.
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
      description: Returns after the topic is visible on this node and every partition has a leader.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/TopicSpec'}
            example: {name: orders, partitions: 3, configs: {retention.ms: '604800000'}}
      responses:
        '200':
          description: With `validate_only`, the topic that would be created.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Topic'}
        '201':
          description: The created topic.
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
      summary: Get a topic
      description: Returns the topic with the effective value of every config.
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
      summary: Create a topic if it does not exist
      description: >-
        If the topic exists, its partition count, replication factor and configs are compared with those in the body.
        Omitted settings are not compared. Any difference returns 409 `topic_exists` and changes nothing.


        Comparing configs requires the DescribeConfigs or Create permission on the topic. The error includes the
        differing value only if the caller has DescribeConfigs.
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/TopicSettings'}
            example: {partitions: 3}
      responses:
        '200':
          description: The topic already exists.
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
      summary: Update a topic's configs
      description: >-
        The body is a JSON merge patch. `application/json` is also accepted, with the same meaning. It is not listed as
        a request type because client generators would create a second operation for it.


        A mirrored topic returns 409 `mirrored_topic`.
      requestBody:
        required: true
        content:
          application/merge-patch+json:
            schema: {$ref: '#/components/schemas/TopicPatch'}
            example: {configs: {retention.ms: '3600000', segment.bytes: null}}
      responses:
        '200':
          description: The updated topic.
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
      summary: Delete a topic
      description: Deletes the topic and all its records.
      responses:
        '204':
          description: The topic was deleted.
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
  /v1/topics/{topic}/restore:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
    post:
      operationId: startTopicRestore
      tags: [topics]
      summary: Restore a topic from a restore point
      description: >-
        Creates the topic with a new id, and with the records, offsets and configs that `source` has in one of this
        cluster's restore points. It has no leaders until the restore is complete, and deleting it cancels the restore.
        Repeating the request returns the running restore. Returns 409 `topic_exists` if the name is in use, 404
        `unknown_restore_point` if no point matches, and 409 `unusable_restore_point` if that one is damaged or stale.
        For a deleted topic, it first waits up to 20 seconds for the upload of its last records, and then returns 503.
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/TopicRestoreRequest'}
            example: {source: greetings, at: latest, groups: true}
      responses:
        '202':
          description: The restore is running. Poll the same path until its `state` changes.
          headers:
            Location: {description: The path of the restore., schema: {type: string}}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TopicRestore'}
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
    get:
      operationId: describeTopicRestore
      tags: [topics]
      summary: Show the progress or result of a topic's restore
      description: The result is kept until the topic is deleted. Returns 409 `not_restoring` for any other topic.
      responses:
        '200':
          description: The restore.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TopicRestore'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/topics/{topic}/restore/upload:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
    put:
      operationId: beginTopicUpload
      tags: [topics]
      summary: Start restoring a topic from another backup
      description: >-
        Used by `chronik topic restore --from`, which reads the backup itself. Creates the topic with a new id and without
        leaders. Send its records to the partitions' `restore/upload` paths with that `topic_id`. Repeating the request
        returns the running restore, and deleting the topic cancels it. Returns 409 `topic_exists` if the name is in use.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/TopicUpload'}
            example: {backup_id: monday, point_time: '2026-01-31T12:00:00Z', source: greetings, source_id: 5b0f0c1e-7c57-4d0b-9a57-3c1f2a6d8e90, leader_epochs: [1]}
      responses:
        '200':
          description: The restore is running.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TopicRestore'}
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
    post:
      operationId: completeTopicUpload
      tags: [topics]
      summary: Finish restoring a topic from another backup
      description: >-
        Restores the offsets of groups, and elects the leaders of all partitions. Returns 503 if a live replica lacks records:
        send them again, and repeat the request.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/TopicUploadResult'}
            example: {topic_id: 5b0f0c1e-7c57-4d0b-9a57-3c1f2a6d8e90, partitions: [{first: 0, start: 0, end: 0}]}
      responses:
        '200':
          description: The restore is complete.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TopicRestore'}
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
  /v1/topics/{topic}/partitions:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
    get:
      operationId: listPartitions
      tags: [partitions]
      summary: List partitions
      responses:
        '200':
          description: All partitions of the topic, sorted by number.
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
      summary: Add partitions
      description: >-
        Existing records do not move, so new records with the same key may go to a different partition. The response
        says so in `warnings`. For a compacted topic, the request is rejected unless `force` is true.


        A mirrored topic returns 409 `mirrored_topic`.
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
  /v1/topics/{topic}/replication:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
    put:
      operationId: setReplicationFactor
      tags: [partitions]
      summary: Change the replication factor
      description: >-
        Starts the reassignments that give each partition this many replicas. A partition has a `target` field until its
        new replicas are in sync, and remains available throughout. The factor then no longer grows with the cluster.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/TopicReplication'}
            example: {replication_factor: 1}
      responses:
        '200':
          description: The topic with its new replication factor.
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
  /v1/topics/{topic}/partitions/{partition}:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
      - {$ref: '#/components/parameters/PartitionPath'}
    get:
      operationId: describePartition
      tags: [partitions]
      summary: Get a partition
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
      summary: Get a partition's offsets as headers
      responses:
        '200':
          description: The partition exists.
          headers:
            Log-Start-Offset: {$ref: '#/components/headers/Log-Start-Offset'}
            Log-High-Watermark: {$ref: '#/components/headers/Log-High-Watermark'}
        '400': {description: The request is malformed.}
        '403': {description: 'The caller lacks a permission, or the `Host` header is not allowed.'}
        '404': {description: The topic or partition does not exist.}
        '429': {description: A quota or a limit on concurrent work was exceeded. Retry after `Retry-After` seconds.}
        '500': {description: An internal error occurred.}
        '503': {description: The service is temporarily unavailable.}
        '504': {description: The request timed out.}
  /v1/topics/{topic}/partitions/{partition}/offsets:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
      - {$ref: '#/components/parameters/PartitionPath'}
    get:
      operationId: getOffsets
      tags: [partitions]
      summary: Get a partition's offsets
      description: >-
        Returns the partition's current offsets. With `timestamp`, also looks up the offset for a point in time.
      parameters:
        - name: timestamp
          in: query
          description: >-
            Return the offset of the first record at or after this time. Accepts Unix milliseconds, Unix seconds with a
            fraction (`1797465600.25`), or a time in the format of a read's `from` parameter. An integer with 10 digits
            is read as seconds, and one with 16 digits as microseconds.
          schema: {type: string, x-go-type: int64} # client generators mishandle an integer/string union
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
      summary: Read records from a topic
      description: >-
        Reads all partitions. Set the start with `from`, `timestamp` or `tail` (default: the earliest record) and the
        end with `until`. Filter with `key` and `where`. While `more` is true, request the next page with the response's
        `cursor`.


        `order` merges the partitions by timestamp. A topic with more than 256 partitions is always read in timestamp
        order. A read of such a topic covers the records that existed when it began and does not support `follow`. Its
        `partitions` array and its last `cursor` are empty.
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
        - {$ref: '#/components/parameters/KeySchema'}
        - {$ref: '#/components/parameters/Columns'}
        - {$ref: '#/components/parameters/Bom'}
      responses:
        '200':
          description: The records. The list is empty if `wait` elapsed before any record arrived.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
            Log-Cursor: {$ref: '#/components/headers/Log-Cursor'}
            Log-As-Of: {$ref: '#/components/headers/Log-As-Of'}
            Log-Missed: {$ref: '#/components/headers/Log-Missed'}
            Log-Missed-Omitted: {$ref: '#/components/headers/Log-Missed-Omitted'}
            Log-Closed: {$ref: '#/components/headers/Log-Closed'}
            Log-May-Be-Truncated: {$ref: '#/components/headers/Log-May-Be-Truncated'}
            Log-Schema-Error: {$ref: '#/components/headers/Log-Schema-Error'}
            Log-Search-Failed: {$ref: '#/components/headers/Log-Search-Failed'}
            Log-Warning: {$ref: '#/components/headers/Log-Warning'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/TopicPage'}
            application/x-ndjson:
              schema: {$ref: '#/components/schemas/NdjsonStream'}
            text/csv:
              schema: {type: string}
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
        '422': {$ref: '#/components/responses/Problem422'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    post:
      operationId: produceRecord
      tags: [produce]
      summary: Write a record
      description: >-
        The request body is the record's value. It is stored as opaque bytes, together with its `Content-Type`. If the
        topic does not exist, it is created, provided that the node allows automatic creation and the new topic can
        store the record.


        The partition is determined by the first of these that is present: `partition`, the key, the `Idempotency-Key`.
        Otherwise the node chooses one. Keys are hashed with the topic's `chronik.partitioner`: `murmur2` (default),
        `crc32` or `fnv1a`. `expect_offset`, `fence` and `Producer-Seq` require `partition`.


        A mirrored topic returns 409 `mirrored_topic`.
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
        - {$ref: '#/components/parameters/Delay'}
        - {$ref: '#/components/parameters/DeliverAt'}
        - {$ref: '#/components/parameters/ValueSchema'}
        - {$ref: '#/components/parameters/KeySchema'}
        - {$ref: '#/components/parameters/SchemaMessage'}
        - {$ref: '#/components/parameters/ExpectKeyOffset'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/LogAsOf'}
        - {$ref: '#/components/parameters/IfNoneMatch'}
        - {$ref: '#/components/parameters/Ttl'}
        - {$ref: '#/components/parameters/Close'}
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
      operationId: eraseKey
      tags: [keys]
      summary: Erase the records of a key
      description: >-
        Once the request has succeeded, reads by key and conditions see none of the key's records, and the key can start
        again. Its unfinished jobs are canceled. The records leave all files within the topic's
        `chronik.erase.max.lag.ms`. Until then, reads of the whole topic and Kafka consumers may still get them. Offsets
        and other keys do not change.


        A repeated request also erases what was written in between, unless it has the same `Idempotency-Key`.
      parameters:
        - name: key
          in: query
          required: true
          description: The key. Can be any bytes, percent-encoded.
          allowEmptyValue: true
          schema: {type: string}
          example: customer-17
        - name: purge
          in: query
          description: >-
            Remove the records from the files at once, with those of all earlier erasures in the same partitions. This
            rewrites segments, so set it only on the last of many requests.
          schema: {type: boolean, default: false}
        - {$ref: '#/components/parameters/KeySchema'}
      responses:
        '202':
          description: The key is erased, and its records are leaving the files.
          headers:
            Location:
              description: The path of the erasure's progress.
              schema: {type: string}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Erasure'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '422': {$ref: '#/components/responses/Problem422'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
  /v1/topics/{topic}/erasures/{erasure}:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
      - name: erasure
        in: path
        required: true
        description: The `id` of an erasure. It does not contain the key.
        schema: {type: string}
    get:
      operationId: describeErasure
      tags: [keys]
      summary: Get the progress of an erasure
      responses:
        '200':
          description: The erasure.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Erasure'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/records:
    get:
      operationId: readTopics
      tags: [consume]
      summary: Read records from several topics
      description: >-
        Works like a read of one topic and takes the same parameters. Each record and each element of `partitions`
        includes its `topic`, and one `cursor` covers all topics. The topics can have at most 256 partitions in total.
        Requires the Read permission on every topic.
      parameters:
        - name: topics
          in: query
          required: true
          description: Comma-separated list of 1 to 100 topic names.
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
        - {$ref: '#/components/parameters/Columns'}
        - {$ref: '#/components/parameters/Bom'}
      responses:
        '200':
          description: The records. The list is empty if `wait` elapsed before any record arrived.
          headers:
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
            Log-Cursor: {$ref: '#/components/headers/Log-Cursor'}
            Log-As-Of: {$ref: '#/components/headers/Log-As-Of'}
            Log-Missed: {$ref: '#/components/headers/Log-Missed'}
            Log-Missed-Omitted: {$ref: '#/components/headers/Log-Missed-Omitted'}
            Log-Closed: {$ref: '#/components/headers/Log-Closed'}
            Log-May-Be-Truncated: {$ref: '#/components/headers/Log-May-Be-Truncated'}
            Log-Schema-Error: {$ref: '#/components/headers/Log-Schema-Error'}
            Log-Search-Failed: {$ref: '#/components/headers/Log-Search-Failed'}
            Log-Warning: {$ref: '#/components/headers/Log-Warning'}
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
            text/csv:
              schema: {type: string}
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
      summary: Write a batch of records
      description: >-
        Writes many records in one request. The request is not atomic, but after a retryable failure it stores nothing more
        in that partition, so a retry keeps the order. `Content-Type` selects the format:


        - `application/json`: an array of records in `records`. The response has one result per record, in request
        order. Records for the same partition keep their order.

        - `application/x-ndjson`: one `BatchRecord` per line. The response has one `BatchResultItem` per line, in order.
        For a chunked request, results are streamed during the upload. Otherwise they follow the body. The client may
        send the whole body before reading. The body has no size limit, but each line is subject to the record size
        limit. The upload may be idle for up to an hour (`--lines-timeout`). The `heartbeat` and `end` lines of a read
        are ignored.

        - `text/plain`: one record per line, including empty lines. The value is the line without its line feed. `key`,
        `Log-Key` and `Log-Header` apply to every record. The size and idle limits are the same as for NDJSON. The
        response is always the summary described under `Prefer: return=minimal`.

        - `text/csv`: a header row, and one record per further row. The value is a JSON object of the row's cells, as
        strings unless `infer_types` is set. Parameters, limits and the response are those of `format=value`. A malformed
        row stops the upload with 400 `bad_request` and its `line`.

        - `application/vnd.kafka.recordbatch.v2`: one or more Kafka record batches, stored unchanged. Requires
        `partition`. The response has one result per batch.


        With `format=value`, an `application/json` or `application/x-ndjson` body holds plain JSON events: one per line,
        indented, back to back, or in an array. Each event is the value of one record, byte for byte. The size and idle
        limits are the same as for NDJSON. The response is the summary described under `Prefer: return=minimal`, or one
        `BatchResultItem` per event with `Accept: application/x-ndjson`. The summary never has status 207. If any event
        fails, the response is a problem with the counts `written` and `failed`: 408, 429 or 5xx if a retry can store
        more, and otherwise the 4xx of the first rejected event.


        A proxy that streams request bodies but is not full-duplex should add the request header `Log-Half-Duplex:
        true`. Otherwise the first result stalls a chunked NDJSON upload. The header has the same effect as `Prefer:
        respond-after-body` and leaves the client's own `Prefer` header intact.


        For a mirrored topic, every record fails with 409 `mirrored_topic`.
      parameters:
        - {$ref: '#/components/parameters/PartitionQuery'}
        - name: format
          in: query
          description: >-
            With `value`, each line or array element of the body is a record's value instead of a `BatchRecord`. Lines
            of `text/plain` are not parsed, but any failed line then fails the request.
          schema: {type: string, pattern: '^value$'}
        - name: key_field
          in: query
          description: >-
            With `format=value`, the field of each event that becomes the record's key, such as `host` or `user.id`. A
            string gives its text, and any other value its compact JSON. If the field is missing or null, the record
            has no key, and the summary counts it in `missing_keys`. For CSV, the name of a column, in which a blank cell
            counts as missing. Cannot be combined with `key`.
          schema: {type: string, minLength: 1, maxLength: 256}
        - name: key
          in: query
          description: The key of every record, as text. Applies only to `text/plain`, `text/csv` and `format=value`.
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
        - {$ref: '#/components/parameters/Delay'}
        - {$ref: '#/components/parameters/DeliverAt'}
        - {$ref: '#/components/parameters/ValueSchema'}
        - {$ref: '#/components/parameters/KeySchema'}
        - {$ref: '#/components/parameters/SchemaMessage'}
        - name: delimiter
          in: query
          description: For `text/csv`, one of `comma`, `semicolon`, `tab` and `pipe`. By default it is detected in the header.
          schema: {type: string}
        - {$ref: '#/components/parameters/ExpectKeyOffset'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/LogAsOf'}
        - {$ref: '#/components/parameters/IfNoneMatch'}
        - {$ref: '#/components/parameters/Ttl'}
        - {$ref: '#/components/parameters/Close'}
        - name: infer_types
          in: query
          description: >-
            For `text/csv`, keep numbers and booleans, and make empty cells null. A cell with a leading zero, a plus sign or an
            exponent stays a string, and so does a number of 2^53 or more. A column with both numbers and strings gets a warning.
          schema: {type: boolean}
        - name: string_columns
          in: query
          description: With `infer_types`, the comma-separated names of the columns whose cells all stay strings.
          schema: {type: string}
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
          text/csv:
            schema: {type: string}
          application/vnd.kafka.recordbatch.v2:
            schema: {$ref: '#/components/schemas/Bytes'}
      responses:
        '200':
          description: >-
            All records were written, or the response is NDJSON. An NDJSON response starts when the first line is
            written, and each of its lines has its own result or error. If no line is written, the response is instead a
            problem with the `line` number. A chunked upload whose lines have all failed is stopped with that problem
            after five seconds without input, or a minute after the first failure.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
            Log-Warning: {$ref: '#/components/headers/Log-Warning'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/BatchResult'}
            application/x-ndjson:
              schema: {$ref: '#/components/schemas/NdjsonStream'}
        '202':
          description: With `acks=none`, the records were accepted into memory. The response has no offsets.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/BatchResult'}
        '207':
          description: Some records were written and others failed. Check each result.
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
      summary: Read records from a partition
      description: >-
        Set the start with one of `offset`, `from`, `timestamp` and `tail` (default: the earliest record). Filter with
        `key` and `where`. While `more` is true, request the next page with the response's `cursor`.


        A range with an explicit `offset` and an `end` below the last stable offset is immutable. Its response has an
        `ETag` unless the read is filtered.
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
          description: Stop before this offset. Also applies to live streams.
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
        - {$ref: '#/components/parameters/LogAsOf'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Prefer'}
        - {$ref: '#/components/parameters/Linearizable'}
        - {$ref: '#/components/parameters/Strict'}
        - {$ref: '#/components/parameters/KeySchema'}
        - {$ref: '#/components/parameters/Columns'}
        - {$ref: '#/components/parameters/Bom'}
      responses:
        '200':
          description: The records. The list is empty if `wait` elapsed before any record arrived.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
            ETag: {$ref: '#/components/headers/ETag'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
            Log-Next-Offset: {$ref: '#/components/headers/Log-Next-Offset'}
            Log-Start-Offset: {$ref: '#/components/headers/Log-Start-Offset'}
            Log-High-Watermark: {$ref: '#/components/headers/Log-High-Watermark'}
            Log-As-Of: {$ref: '#/components/headers/Log-As-Of'}
            Log-Missed: {$ref: '#/components/headers/Log-Missed'}
            Log-Missed-Omitted: {$ref: '#/components/headers/Log-Missed-Omitted'}
            Log-Closed: {$ref: '#/components/headers/Log-Closed'}
            Log-May-Be-Truncated: {$ref: '#/components/headers/Log-May-Be-Truncated'}
            Log-Schema-Error: {$ref: '#/components/headers/Log-Schema-Error'}
            Log-Search-Failed: {$ref: '#/components/headers/Log-Search-Failed'}
            Log-Warning: {$ref: '#/components/headers/Log-Warning'}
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
            text/csv:
              schema: {type: string}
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
        '422': {$ref: '#/components/responses/Problem422'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    post:
      operationId: produceToPartition
      tags: [produce]
      summary: Write a record to a partition
      description: The request body is the record's value. A mirrored topic returns 409 `mirrored_topic`.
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
        - {$ref: '#/components/parameters/Delay'}
        - {$ref: '#/components/parameters/DeliverAt'}
        - {$ref: '#/components/parameters/ValueSchema'}
        - {$ref: '#/components/parameters/KeySchema'}
        - {$ref: '#/components/parameters/SchemaMessage'}
        - {$ref: '#/components/parameters/ExpectKeyOffset'}
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/LogAsOf'}
        - {$ref: '#/components/parameters/IfNoneMatch'}
        - {$ref: '#/components/parameters/Ttl'}
        - {$ref: '#/components/parameters/Close'}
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
      summary: Delete records before an offset
      parameters:
        - name: before
          in: query
          required: true
          description: The new log start offset. A value above the high watermark returns 416.
          schema: {$ref: '#/components/schemas/Offset'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Prefer'}
      responses:
        '204':
          description: The records were deleted. If the log already starts at or after this offset, nothing changes.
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
      summary: Reassign a partition
      description: >-
        Moves the partition to other nodes. The new replicas are added immediately, and the old ones are removed once
        the new ones are in sync. Until then, the partition has a `target` field. It remains available throughout.
        After a reassignment to fewer replicas than the cluster's default, the topic's replication factor no longer grows
        with the cluster.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Reassignment'}
            example: {replicas: [1]}
      responses:
        '202':
          description: The reassignment is in progress, or the partition already has these replicas.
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
      summary: Cancel a reassignment
      description: >-
        Restores the partition's original replicas, including any that are down. Added replicas that are in sync remain
        until all original replicas are in sync. Does nothing if no reassignment is in progress.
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
      summary: Get a record
      description: >-
        Returns the exact bytes of the record's value, with the `Content-Type` that it was written with. Metadata is
        returned in `Log-*` headers, up to their size limit. A tombstone returns 204.


        With `format=json`, the body is the whole record as `application/json` (schema `Record`), and a tombstone
        returns 200 with a null `value`.


        A record of an aborted transaction returns 404 `record_aborted`. A record of an open transaction is treated as
        not yet written.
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
          description: The record's value.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
            ETag: {$ref: '#/components/headers/ETag'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
            Log-Partition: {$ref: '#/components/headers/Log-Partition'}
            Log-Schema-Id: {$ref: '#/components/headers/Log-Schema-Id'}
            Log-Schema-Error: {$ref: '#/components/headers/Log-Schema-Error'}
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
          description: The record is a tombstone (its value is null).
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
      summary: Get a record's metadata as headers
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
          description: The record exists. `Content-Length` and `Content-Type` are the same as for GET.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
            ETag: {$ref: '#/components/headers/ETag'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
            Log-Partition: {$ref: '#/components/headers/Log-Partition'}
            Log-Schema-Id: {$ref: '#/components/headers/Log-Schema-Id'}
            Log-Schema-Error: {$ref: '#/components/headers/Log-Schema-Error'}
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
        '403': {description: 'The caller lacks a permission, or the `Host` header is not allowed.'}
        '404': {description: 'The topic, partition or record does not exist.'}
        '410': {description: The offset is below the log start offset.}
        '412': {description: The topic's ID does not match `topic_id`.}
        '429': {description: A quota or a limit on concurrent work was exceeded. Retry after `Retry-After` seconds.}
        '500': {description: An internal error occurred.}
        '503': {description: The service is temporarily unavailable.}
        '504': {description: The request timed out.}
  /v1/topics/{topic}/partitions/{partition}/fence:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
      - {$ref: '#/components/parameters/PartitionPath'}
    put:
      operationId: setFence
      tags: [produce]
      summary: Set a partition's fence token
      description: >-
        After this call, a write with a different `fence` value is rejected with 412. The change occupies one offset in
        the log and is invisible to readers.


        A mirrored topic returns 409 `mirrored_topic`.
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
          description: The token was set.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
            Log-Offset: {$ref: '#/components/headers/Log-Offset'}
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
      summary: Get a partition's backup point
      description: >-
        Used for backups. The response headers contain the log start offset, the high watermark and the leader epoch.
        Read the records in that range as record batches. The body is an opaque snapshot of the leader's state at the
        high watermark: producer sequences, idempotency keys and the fence token. It is empty if there is no such state.
      responses:
        '200':
          description: The partition's state at the end of the log.
          headers:
            Log-Start-Offset: {$ref: '#/components/headers/Log-Start-Offset'}
            Log-High-Watermark: {$ref: '#/components/headers/Log-High-Watermark'}
            Log-Leader-Epoch:
              description: The leader epoch. No batch in the log has a later one.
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
      summary: Read this node's replica of a partition
      description: >-
        Reads the local replica, even if another node is the leader or there is no leader. Use it when the cluster has
        lost its quorum, as `chronik cluster backup --copies` does. The replica may end with records that were never
        acknowledged, and it may lack others.
      parameters:
        - name: offset
          in: query
          description: The offset to read from. If omitted, the response has only headers.
          schema: {$ref: '#/components/schemas/Offset'}
      responses:
        '200':
          description: Up to a few megabytes of record batches, as stored. The first batch may start before `offset`.
          headers:
            Log-Start-Offset: {$ref: '#/components/headers/Log-Start-Offset'}
            Log-End-Offset:
              description: The offset after the replica's last record.
              schema: {$ref: '#/components/schemas/Offset'}
            Log-Leader-Epoch:
              description: The leader epoch of the last batch.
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
  /v1/topics/{topic}/partitions/{partition}/restore/upload:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
      - {$ref: '#/components/parameters/PartitionPath'}
      - {name: topic_id, in: query, required: true, description: The id that the start of the upload has returned., schema: {type: string, format: uuid}}
    put:
      operationId: beginPartitionUpload
      tags: [topics]
      summary: Start a partition of a topic's upload
      description: Works like the same method of the partition's `restore` endpoint, but writes to all live replicas.
      parameters:
        - name: start
          in: query
          required: true
          description: The first offset of the first batch, or the log start offset if there are no batches.
          schema: {$ref: '#/components/schemas/Offset'}
      requestBody:
        required: false
        content:
          application/octet-stream:
            schema: {$ref: '#/components/schemas/Bytes'}
      responses:
        '204':
          description: The partition is ready. Send batches starting at `Log-Next-Offset`.
          headers:
            Log-Next-Offset: {$ref: '#/components/headers/Log-Next-Offset'}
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
    post:
      operationId: uploadBatches
      tags: [topics]
      summary: Send record batches of a topic's upload
      description: Works like the same method of the partition's `restore` endpoint, but writes to all live replicas.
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
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
  /v1/topics/{topic}/partitions/{partition}/restore:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
      - {$ref: '#/components/parameters/PartitionPath'}
    put:
      operationId: beginPartitionRestore
      tags: [cluster]
      summary: Start restoring a partition
      description: >-
        Prepares a partition of a restored topic to receive its records. The body is the state returned by the
        partition's `backup` endpoint. Repeating the request changes nothing and returns the offset at which an
        interrupted restore resumes. Returns 409 `not_restoring` if the partition has a leader.
      parameters:
        - name: start
          in: query
          required: true
          description: The first offset of the first batch, or the log start offset if there are no batches.
          schema: {$ref: '#/components/schemas/Offset'}
      requestBody:
        required: false
        content:
          application/octet-stream:
            schema: {$ref: '#/components/schemas/Bytes'}
      responses:
        '204':
          description: The partition is ready. Send batches starting at `Log-Next-Offset`.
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
      summary: Restore record batches
      description: >-
        Appends batches from a backup unchanged, preserving offsets, timestamps, producers and leader epochs. The
        batches must be contiguous and must continue at the end of the log (otherwise 412 `offset_conflict`). Batches
        that the log already contains are skipped.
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
      summary: Finish restoring a partition
      description: Elects a leader for the partition and starts replication to its other replicas.
      parameters:
        - name: end
          in: query
          required: true
          description: The expected log end offset. A mismatch returns 412 `offset_conflict`.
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
  /v1/topics/{topic}/partitions/{partition}/restore/remote:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
      - {$ref: '#/components/parameters/PartitionPath'}
    put:
      operationId: attachPartition
      tags: [cluster]
      summary: Attach a partition's tiered records
      description: >-
        In a restore with `attach`, selects the objects that hold the older records of a tiered partition. The body is
        a remote range, which `chronik cluster restore --attach` derives from the restore point. Next, start restoring
        the partition at the end of that range. Repeating the request changes nothing. Returns 412 `offset_conflict` if
        the partition has a range with another end, and 409 `not_restoring` if it has a leader.
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema: {$ref: '#/components/schemas/Bytes'}
      responses:
        '204':
          description: The range is stored.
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
  /v1/topics/{topic}/keys:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
    get:
      operationId: listKeys
      tags: [keys]
      summary: List keys
      description: >-
        Returns the latest record of each key in a compacted topic, omitting deleted keys. Keys are listed one partition
        at a time, in the order written unless writers outpace the listing. While `more` is true, request the next page
        with the response's `cursor`. A key that is updated during the listing may appear again with its newer value.


        To receive every change since the listing began, without a gap, pass the last cursor to
        `/v1/topics/{topic}/records?follow&cursor=…`. For a topic with more than 256 partitions, `partitions` and the
        last cursor are empty.
      parameters:
        - name: prefix
          in: query
          description: Return only keys that start with this prefix. Can be any bytes, percent-encoded.
          schema: {type: string}
          example: user-
        - {$ref: '#/components/parameters/Where'}
        - {$ref: '#/components/parameters/Cursor'}
        - {$ref: '#/components/parameters/Limit'}
        - {$ref: '#/components/parameters/MaxBytes'}
        - name: format
          in: query
          description: The response format. Overrides `Accept`. Only `json` is paginated.
          schema: {type: string, enum: [json, ndjson, records, csv]}
        - {$ref: '#/components/parameters/Value'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Linearizable'}
        - {$ref: '#/components/parameters/Strict'}
        - {$ref: '#/components/parameters/Columns'}
        - {$ref: '#/components/parameters/Bom'}
      responses:
        '200':
          description: The latest record of each key.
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
            text/csv:
              schema: {type: string}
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
        description: The record key. Can be any bytes, percent-encoded.
        schema: {type: string, minLength: 1}
        example: u1
    get:
      operationId: getKey
      tags: [keys]
      summary: Get a key's value
      description: >-
        Returns the key's latest value. With `format=json`, the body is the whole record as `application/json` (schema
        `Record`).
      parameters:
        - {$ref: '#/components/parameters/RecordFormat'}
        - {$ref: '#/components/parameters/Value'}
        - {$ref: '#/components/parameters/IfNoneMatch'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Prefer'}
        - {$ref: '#/components/parameters/Linearizable'}
        - {$ref: '#/components/parameters/KeySchema'}
        - {$ref: '#/components/parameters/LogAsOf'}
      responses:
        '200':
          description: The value, with the `Content-Type` that it was written with.
          headers:
            Log-As-Of: {$ref: '#/components/headers/Log-As-Of'}
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
            ETag: {$ref: '#/components/headers/ETag'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
            Log-Partition: {$ref: '#/components/headers/Log-Partition'}
            Log-Missed: {$ref: '#/components/headers/Log-Missed'}
            Log-Missed-Omitted: {$ref: '#/components/headers/Log-Missed-Omitted'}
            Log-Schema-Id: {$ref: '#/components/headers/Log-Schema-Id'}
            Log-Schema-Error: {$ref: '#/components/headers/Log-Schema-Error'}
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
        '422': {$ref: '#/components/responses/Problem422'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    head:
      operationId: headKey
      tags: [keys]
      summary: Get a key's metadata as headers
      parameters:
        - {$ref: '#/components/parameters/RecordFormat'}
        - {$ref: '#/components/parameters/Value'}
        - {$ref: '#/components/parameters/IfNoneMatch'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Prefer'}
        - {$ref: '#/components/parameters/Linearizable'}
        - {$ref: '#/components/parameters/KeySchema'}
        - {$ref: '#/components/parameters/LogAsOf'}
      responses:
        '200':
          description: The key has a value. The `ETag` is the offset of its record.
          headers:
            Log-As-Of: {$ref: '#/components/headers/Log-As-Of'}
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
            ETag: {$ref: '#/components/headers/ETag'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
            Log-Partition: {$ref: '#/components/headers/Log-Partition'}
            Log-Missed: {$ref: '#/components/headers/Log-Missed'}
            Log-Missed-Omitted: {$ref: '#/components/headers/Log-Missed-Omitted'}
            Log-Schema-Id: {$ref: '#/components/headers/Log-Schema-Id'}
            Log-Schema-Error: {$ref: '#/components/headers/Log-Schema-Error'}
            Log-Offset: {$ref: '#/components/headers/Log-Offset'}
            Log-Timestamp: {$ref: '#/components/headers/Log-Timestamp'}
            Log-Key: {$ref: '#/components/headers/Log-Key'}
            Log-Key-Omitted: {$ref: '#/components/headers/Log-Key-Omitted'}
            Log-Header: {$ref: '#/components/headers/Log-Header'}
            Log-Headers-Omitted: {$ref: '#/components/headers/Log-Headers-Omitted'}
        '304': {$ref: '#/components/responses/NotModified'}
        '307': {$ref: '#/components/responses/Redirected'}
        '400': {description: The request is malformed.}
        '403': {description: 'The caller lacks a permission, or the `Host` header is not allowed.'}
        '404': {description: The topic or key does not exist.}
        '409': {description: The topic is not compacted.}
        '422': {description: The key does not match its schema.}
        '429': {description: A quota or a limit on concurrent work was exceeded. Retry after `Retry-After` seconds.}
        '500': {description: An internal error occurred.}
        '503': {description: The service is temporarily unavailable.}
        '504': {description: The request timed out.}
    put:
      operationId: putKey
      tags: [keys]
      summary: Set a key's value
      description: >-
        Use `If-Match` for compare-and-set, or `If-None-Match: *` to write only if the key has no value. If the topic
        does not exist and the node allows automatic creation, it is created as a compacted topic. A request with
        `If-Match` is rejected instead.


        A mirrored topic returns 409 `mirrored_topic`.
      parameters:
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/LogAsOf'}
        - {$ref: '#/components/parameters/IfNoneMatch'}
        - {$ref: '#/components/parameters/Acks'}
        - {$ref: '#/components/parameters/LogHeader'}
        - {$ref: '#/components/parameters/IdempotencyKey'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Prefer'}
        - {$ref: '#/components/parameters/RecordHeader'}
        - {$ref: '#/components/parameters/Delay'}
        - {$ref: '#/components/parameters/DeliverAt'}
        - {$ref: '#/components/parameters/ValueSchema'}
        - {$ref: '#/components/parameters/KeySchema'}
        - {$ref: '#/components/parameters/SchemaMessage'}
        - {$ref: '#/components/parameters/Ttl'}
      requestBody: {$ref: '#/components/requestBodies/RecordBody'}
      responses:
        '200':
          description: The key's previous value was replaced, or the request is a duplicate.
          headers:
            Log-Leader: {$ref: '#/components/headers/Log-Leader'}
            ETag: {$ref: '#/components/headers/ETag'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Produced'}
        '201':
          description: The key was created.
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
      summary: Delete a key
      description: >-
        Writes a tombstone for the key. A retry with the same `Idempotency-Key` header gets the first result, and leaves a
        newer value in place. With that header, a key without a value also gets a tombstone, and 404.
        A mirrored topic returns 409 `mirrored_topic`.
      parameters:
        - {$ref: '#/components/parameters/IfMatch'}
        - {$ref: '#/components/parameters/LogAsOf'}
        - {$ref: '#/components/parameters/LogHop'}
        - {$ref: '#/components/parameters/Prefer'}
        - {$ref: '#/components/parameters/Delay'}
        - {$ref: '#/components/parameters/DeliverAt'}
        - {$ref: '#/components/parameters/KeySchema'}
      responses:
        '204':
          description: The key no longer has a value.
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
        '422': {$ref: '#/components/responses/Problem422'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
  /v1/topics/{topic}/streams/{name}:
    parameters:
      - {$ref: '#/components/parameters/TopicName'}
      - name: name
        in: path
        required: true
        description: The stream's name, which is the key of its records. It is 1 to 1,024 bytes of UTF-8, and may contain `/` or `%2F`.
        schema: {type: string, minLength: 1}
        example: chat-1
    put:
      operationId: createStream
      tags: [streams]
      summary: Create a stream
      description: >-
        `Content-Type` sets the stream's type, by default `application/octet-stream`. If the topic does not exist and the
        node allows automatic creation, it is created with unlimited retention. Records that the key already has become
        the stream's first messages. A fork gets 501.
      parameters:
        - name: Stream-TTL
          in: header
          description: Erase the stream once it has had no read or write for this many seconds.
          schema: {type: integer, format: int64, minimum: 0}
        - name: Stream-Expires-At
          in: header
          description: Erase the stream at this time, in RFC 3339 format. Conflicts with `Stream-TTL`.
          schema: {type: string}
        - name: Stream-Closed
          in: header
          description: With `true`, the body is the whole stream.
          schema: {type: string}
      requestBody:
        description: The first messages, as in an append.
        content:
          application/octet-stream:
            schema: {$ref: '#/components/schemas/Bytes'}
          '*/*':
            schema: {}
      responses:
        '200':
          description: The stream already exists with the same type, expiry and closed state. The body was not stored.
          headers:
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Stream-Closed: {$ref: '#/components/headers/Stream-Closed'}
            Log-Warning: {$ref: '#/components/headers/Log-Warning'}
        '201':
          description: The stream was created.
          headers:
            Location: {$ref: '#/components/headers/Location'}
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Stream-Closed: {$ref: '#/components/headers/Stream-Closed'}
            Log-Warning: {$ref: '#/components/headers/Log-Warning'}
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
        '501': {$ref: '#/components/responses/Problem501'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
    post:
      operationId: appendToStream
      tags: [streams]
      summary: Append to a stream, or close it
      description: >-
        Stores all of the body or nothing. In an `application/json` stream, each element of an array is a message, and so
        is any other value. The node waits through a failover, and never stores one request twice.
      parameters:
        - name: Stream-Closed
          in: header
          description: With `true`, the stream is closed after the body, which may then be empty.
          schema: {type: string}
        - name: Stream-Seq
          in: header
          description: Must sort after the stream's previous `Stream-Seq`, byte by byte.
          schema: {type: string, maxLength: 255}
        - name: Producer-Id
          in: header
          description: Names a producer, whose retries are then stored once. Requires `Producer-Epoch` and `Producer-Seq`.
          schema: {type: string, maxLength: 255}
        - name: Producer-Epoch
          in: header
          description: A higher epoch starts a new sequence, and rejects the requests of lower epochs.
          schema: {type: integer, format: int64, minimum: 0}
        - name: Producer-Seq
          in: header
          description: The number of the producer's request to this stream, from 0 in each epoch.
          schema: {type: integer, format: int64, minimum: 0}
        - name: Idempotency-Key
          in: header
          description: Makes an append without a producer safe to retry. Reusing a key for another append returns 422.
          schema: {type: string, maxLength: 255}
      requestBody:
        description: The messages. `Content-Type` must be the stream's type.
        content:
          application/octet-stream:
            schema: {$ref: '#/components/schemas/Bytes'}
          '*/*':
            schema: {}
      responses:
        '200':
          description: A producer's messages were stored.
          headers:
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Stream-Closed: {$ref: '#/components/headers/Stream-Closed'}
            Producer-Epoch: {$ref: '#/components/headers/Producer-Epoch'}
            Producer-Seq: {$ref: '#/components/headers/Producer-Seq'}
        '204':
          description: The messages were stored, or the stream was closed, or the request is a duplicate.
          headers:
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Stream-Closed: {$ref: '#/components/headers/Stream-Closed'}
            Producer-Epoch: {$ref: '#/components/headers/Producer-Epoch'}
            Producer-Seq: {$ref: '#/components/headers/Producer-Seq'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403':
          description: The caller lacks a permission, or the producer has a higher epoch.
          headers:
            Producer-Epoch: {$ref: '#/components/headers/Producer-Epoch'}
            Producer-Seq: {$ref: '#/components/headers/Producer-Seq'}
          content:
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409':
          description: The stream is closed or has another type, or `Stream-Seq` or `Producer-Seq` is out of order.
          headers:
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Stream-Closed: {$ref: '#/components/headers/Stream-Closed'}
            Producer-Epoch: {$ref: '#/components/headers/Producer-Epoch'}
            Producer-Seq: {$ref: '#/components/headers/Producer-Seq'}
            Producer-Expected-Seq: {$ref: '#/components/headers/Producer-Expected-Seq'}
            Producer-Received-Seq: {$ref: '#/components/headers/Producer-Received-Seq'}
          content:
            application/problem+json:
              schema: {$ref: '#/components/schemas/Problem'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '422': {$ref: '#/components/responses/Problem422'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '501': {$ref: '#/components/responses/Problem501'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
    get:
      operationId: readStream
      tags: [streams]
      summary: Read or follow a stream
      description: >-
        Without `live`, returns all messages from `offset` to the current end. A JSON stream returns an array, and any other
        stream its bytes. A read extends `Stream-TTL`.
      parameters:
        - name: offset
          in: query
          description: A `Stream-Next-Offset`, `-1` for the beginning, or `now` for the end. Required with `live`, and otherwise `-1` by default.
          schema: {type: string}
        - name: live
          in: query
          description: '`long-poll` waits up to 15 seconds for messages. `sse` sends `data` events, each followed by a `control` event with `streamNextOffset`, `streamCursor`, `upToDate` and `streamClosed`.'
          schema: {type: string, enum: [long-poll, sse]}
        - name: cursor
          in: query
          description: The previous `Stream-Cursor`.
          schema: {type: string}
        - name: If-None-Match
          in: header
          description: The ETags that the client has cached. A match returns 304.
          schema: {type: string}
      responses:
        '200':
          description: The messages, with the stream's `Content-Type`, or events.
          headers:
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Stream-Up-To-Date: {$ref: '#/components/headers/Stream-Up-To-Date'}
            Stream-Closed: {$ref: '#/components/headers/Stream-Closed'}
            Stream-Cursor: {$ref: '#/components/headers/Stream-Cursor'}
            Stream-SSE-Data-Encoding: {$ref: '#/components/headers/Stream-SSE-Data-Encoding'}
            ETag: {$ref: '#/components/headers/ETag'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
            Log-Warning: {$ref: '#/components/headers/Log-Warning'}
          content:
            application/octet-stream:
              schema: {$ref: '#/components/schemas/Bytes'}
            '*/*':
              schema: {}
        '204':
          description: A long poll has found no messages.
          headers:
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Stream-Up-To-Date: {$ref: '#/components/headers/Stream-Up-To-Date'}
            Stream-Closed: {$ref: '#/components/headers/Stream-Closed'}
            Stream-Cursor: {$ref: '#/components/headers/Stream-Cursor'}
            Log-Warning: {$ref: '#/components/headers/Log-Warning'}
        '304': {$ref: '#/components/responses/NotModified'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '410': {$ref: '#/components/responses/Problem410'}
        '412': {$ref: '#/components/responses/Problem412'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '501': {$ref: '#/components/responses/Problem501'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    head:
      operationId: headStream
      tags: [streams]
      summary: Get a stream's settings and end
      responses:
        '200':
          description: The stream exists, and has the type in `Content-Type`.
          headers:
            Stream-Next-Offset: {$ref: '#/components/headers/Stream-Next-Offset'}
            Stream-Closed: {$ref: '#/components/headers/Stream-Closed'}
            Stream-TTL: {$ref: '#/components/headers/Stream-TTL'}
            Stream-Expires-At: {$ref: '#/components/headers/Stream-Expires-At'}
            Cache-Control: {$ref: '#/components/headers/Cache-Control'}
        '400': {description: The request is malformed.}
        '403': {description: 'The caller lacks a permission, or the `Host` header is not allowed.'}
        '404': {description: The topic or stream does not exist.}
        '429': {description: A quota or a limit on concurrent work was exceeded. Retry after `Retry-After` seconds.}
        '500': {description: An internal error occurred.}
        '501': {description: The name is reserved for subscriptions.}
        '503': {description: The service is temporarily unavailable.}
        '504': {description: The request timed out.}
    delete:
      operationId: deleteStream
      tags: [streams]
      summary: Delete a stream
      description: Erases the stream's key, as `DELETE /v1/topics/{topic}/records` does. The name can then be used again.
      responses:
        '204':
          description: The stream was deleted.
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '422': {$ref: '#/components/responses/Problem422'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '501': {$ref: '#/components/responses/Problem501'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
        '507': {$ref: '#/components/responses/Problem507'}
  /v1/groups:
    get:
      operationId: listGroups
      tags: [groups]
      summary: List consumer groups
      description: Lists all groups, whether their members use HTTP, Kafka or both.
      parameters:
        - name: prefix
          in: query
          description: Return only groups whose name starts with this prefix.
          schema: {type: string, maxLength: 249}
          example: work
        - name: limit
          in: query
          description: Maximum number of groups per page.
          schema: {type: integer, format: int32, minimum: 1, maximum: 1000, default: 100}
        - name: page_token
          in: query
          description: The `next_page_token` of the previous page.
          schema: {type: string, maxLength: 512}
        - name: lag
          in: query
          description: >-
            Include `members`, `topics` and `lag` for each group. This queries the leader of every partition that the
            listed groups read.
          schema: {type: boolean, default: false}
      responses:
        '200':
          description: A page of groups, sorted by name.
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
      summary: Get a consumer group
      description: Returns the group's state, members, committed offsets and lag.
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
      summary: Delete a consumer group
      description: Deletes the group and its committed offsets. Returns 409 `group_not_empty` if it has members.
      responses:
        '204':
          description: The group was deleted.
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
      summary: Poll as a group member
      description: >-
        A poll joins the group, keeps the member alive, commits the records of the previous poll and returns the next
        records. Each poll can go to any node.


        Send the response's `member` with the next poll, and add its `ack` once you have processed the records. A poll
        without `ack` returns the same records again, so a lost response loses no records.


        If retention or a trim has deleted offsets after the group's committed offset, the poll continues at the log start
        and reports the range in `missed`, until the response is acknowledged. A partition without a committed offset
        starts at `from`, and reports what is deleted after the group's first poll of the topic.


        The topics' partitions are divided among all members, including Kafka consumers with the same group ID. A member
        that does not poll for `session_ms` is removed, and its partitions are reassigned. A poll waits up to `wait_ms`
        while the group rebalances or there is nothing to read. A response without `generation` means that the member
        has no partitions yet.


        An `ack` that arrives after the group has rebalanced returns 409 `fenced_generation`. Poll again without `ack`.
        The unacknowledged records are redelivered to the member that now owns the partition.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/GroupPoll'}
            example:
              {topics: [greetings], member: http.5f3c1c76-8f0e-4a27-9f0b-6f1f9a1f4c55, wait_ms: 1000}
      responses:
        '200':
          description: The member's ID, its assigned partitions and their next records.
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
      summary: List transactions
      description: >-
        Lists the transactional IDs of Kafka producers and those used for HTTP transactions, which start with `http.`.
      parameters:
        - name: owner
          in: query
          description: >-
            List this user's HTTP transactions by their `id` instead. Each includes `request`, but not its records. The
            value is a user name or a principal. `ANONYMOUS` selects transactions without an owner. Users see all their
            own transactions, and those of another user if they have the Describe permission on the ID.
          schema: {type: string, minLength: 1, maxLength: 4096}
        - name: prefix
          in: query
          description: Return only IDs that start with this prefix.
          schema: {type: string, maxLength: 249}
          example: bill
        - name: open
          in: query
          description: Return only IDs whose transaction is open or is being committed or aborted.
          schema: {type: boolean, default: false}
        - name: limit
          in: query
          description: Maximum number of IDs per page.
          schema: {type: integer, format: int32, minimum: 1, maximum: 1000, default: 100}
        - name: page_token
          in: query
          description: The `next_page_token` of the previous page.
          schema: {type: string, maxLength: 512}
      responses:
        '200':
          description: A page of transactions, sorted by ID.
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
      summary: Run a transaction
      description: >-
        Writes records to one or more topics and commits a group's offsets atomically: either everything is applied or
        nothing is. Readers of committed records see them after the commit has reached their partition; see `visible`.
        For exactly-once processing from topic to topic, poll a group and send the poll's `ack` in `commit`.


        Retry the same request, on any node, until you get a response. Each `id` is executed once. A retry within a day
        returns the original result with `duplicate` set. It may differ in whitespace, field order and string escapes.
        IDs are scoped to the user. The cluster remembers a million, so above 11 transactions per second the time is shorter.
        The metric `chronik_transaction_id_window_seconds` shows it.


        409 `acknowledged` means that another request has already acknowledged the same records, and 409
        `fenced_generation` means that the group has rebalanced. In both cases, poll again without `ack`.


        A mirrored topic returns 409 `mirrored_topic`.
      parameters:
        - {$ref: '#/components/parameters/Delay'}
        - {$ref: '#/components/parameters/DeliverAt'}
        - {$ref: '#/components/parameters/ValueSchema'}
        - {$ref: '#/components/parameters/KeySchema'}
        - {$ref: '#/components/parameters/SchemaMessage'}
        - name: wait_visible
          in: query
          description: >-
            Whether the response waits until every partition has received the commit. With `false`, it is sent as soon
            as the commit is durable, so a read right after it may not see the records yet.
          schema: {type: boolean, default: true}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/TransactionRequest'}
            example: {id: order-4711, produce: [{topic: greetings, key: '4711', value: '19.90'}]}
      responses:
        '200':
          description: The transaction was committed.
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
        '412': {$ref: '#/components/responses/Problem412'}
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
        description: A Kafka transactional ID, or the `id` of an HTTP transaction.
        schema: {type: string, minLength: 1, maxLength: 4096}
        example: billing-1
      - name: owner
        in: query
        description: >-
          Select only this user's HTTP transaction. The value is a user name or a principal. `ANONYMOUS` selects a
          transaction without an owner. Defaults to the caller's own transaction, which requires no ACL. If the caller
          has none but has an ACL for the transactional ID, another user's transaction is selected: one in progress,
          otherwise the newest.
        schema: {type: string, minLength: 1, maxLength: 4096}
    get:
      operationId: describeTransaction
      tags: [transactions]
      summary: Get a transaction
      description: >-
        Returns the state of a Kafka producer's transaction or of an HTTP transaction. If you lost the response to `POST
        /v1/transactions`, `request` shows whether it was committed and where its records are. Records are listed only
        for topics on which the caller has the Describe permission. If a Kafka producer uses the same transactional ID,
        the other fields describe that producer.
      responses:
        '200':
          description: The transaction.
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
      summary: Abort a transaction
      description: >-
        Aborts the open transaction and fences its producer, so that the producer cannot commit the remaining records.
        Also aborts an HTTP transaction that is in progress. A retry may run it again, also the node's own after a failover
        or during an upgrade. Does nothing if no transaction is open.
      responses:
        '204':
          description: The ID no longer has an open transaction.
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
      summary: Get a group's lag
      responses:
        '200':
          description: The lag of every partition of the topics that the group reads or has a committed offset in.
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
      summary: Get a group's committed offsets
      responses:
        '200':
          description: The committed offsets, by topic and partition.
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
      summary: Reset a group's offsets
      description: >-
        Sets the group's committed offsets for one topic. The group resumes from the new offsets, and is created if it
        does not exist. Returns 409 `group_not_empty` if the group has members, unless `dry_run` is true.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/OffsetReset'}
            example: {topic: greetings, to: earliest}
      responses:
        '200':
          description: The previous and new offsets. For a dry run, the offsets that would be committed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/OffsetsReset'}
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
  /v1/groups/{group}/members/{member}:
    parameters:
      - {$ref: '#/components/parameters/GroupName'}
      - {$ref: '#/components/parameters/MemberPath'}
    delete:
      operationId: removeMember
      tags: [groups]
      summary: Remove a member from a group
      description: >-
        Use this to leave a group or to remove any other member. The member's partitions are reassigned immediately. An
        HTTP member that keeps polling, or a Kafka consumer that is still running, rejoins the group.
      responses:
        '204':
          description: The member was removed.
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/queues:
    get:
      operationId: listQueues
      tags: [queues]
      summary: List queues
      description: Lists all queues with their settings and counts, including the share groups of Kafka clients.
      parameters:
        - name: prefix
          in: query
          description: Return only queues whose name starts with this prefix.
          schema: {type: string, maxLength: 249}
          example: mail
        - name: limit
          in: query
          description: Maximum number of queues per page. Defaults to 100.
          schema: {type: integer, format: int32, minimum: 1, maximum: 1000}
        - name: page_token
          in: query
          description: The `next_page_token` of the previous page.
          schema: {type: string, maxLength: 512}
      responses:
        '200':
          description: A page of queues, sorted by name.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueList'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/queues/{queue}:
    parameters:
      - {$ref: '#/components/parameters/QueueName'}
    get:
      operationId: describeQueue
      tags: [queues]
      summary: Get a queue
      description: Returns the queue's settings and counts, in total and for each partition.
      parameters:
        - name: strict
          in: query
          description: >-
            Fail instead of returning counts that are too low, as an autoscaler needs: 503 `no_leader` if a partition is
            unavailable, and 403 if the user may not describe one of the queue's topics.
          schema: {type: boolean}
      responses:
        '200':
          description: The queue.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Queue'}
              example:
                {name: mailers, topics: [greetings], from: earliest, lock_ms: 30000, max_deliveries: 5, max_locked: 2000,
                 backoff_ms: [1000, 10000, 60000, 600000], dead_letter_topic: mailers.dead, ordering: none,
                 paused: false, push: null, created_at: '2026-01-01T00:00:00Z', waiting: 12, locked: 2, delayed: 1,
                 dead: 0, expired: 0, oldest_ms: 840,
                 partitions: [{topic: greetings, partition: 0, waiting: 12, locked: 2, delayed: 1, dead: 0, expired: 0,
                               oldest_ms: 840}]}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    put:
      operationId: putQueue
      tags: [queues]
      summary: Create a queue or replace its settings
      description: >-
        `topics` is required, and omitted settings get their defaults. An existing queue keeps the state of its records,
        its signing secret and, unless the body sets it, `paused`. A missing dead-letter topic is created. The body may be
        the response of GET.
      parameters:
        - name: If-None-Match
          in: header
          description: With `*`, only create the queue. If it exists, the response is 412 `queue_exists`.
          schema: {type: string}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/QueueSettings'}
            example: {topics: [greetings], max_deliveries: 10}
      responses:
        '200':
          description: The queue, which already existed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Queue'}
        '201':
          description: The created queue.
          headers:
            Location: {$ref: '#/components/headers/Location'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Queue'}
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
    patch:
      operationId: alterQueue
      tags: [queues]
      summary: Change a queue's settings
      description: >-
        A JSON merge patch: omitted settings stay as they are, and so do the omitted fields of `push`. Null turns
        `dead_letter_topic`, `push` or `push.authorization` off, and resets any other setting to its default.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/QueueSettings'}
            example: {lock_ms: 60000}
          application/merge-patch+json:
            schema: {$ref: '#/components/schemas/QueueSettings'}
      responses:
        '200':
          description: The changed queue.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Queue'}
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
      operationId: deleteQueue
      tags: [queues]
      summary: Delete a queue
      description: Deletes the queue and the state of its records. Its topics and its dead-letter topic remain.
      responses:
        '204':
          description: The queue was deleted.
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/queues/{queue}/receive:
    parameters:
      - {$ref: '#/components/parameters/QueueName'}
    post:
      operationId: receiveFromQueue
      tags: [queues]
      summary: Receive records from a queue
      description: >-
        Locks records and returns each with a receipt. A record is delivered again unless it is accepted or rejected
        before its lock expires. The first request creates the queue with default settings. Each request can go to any
        node. If it finds no records and cannot reach some partition, it fails with a retryable error.


        The request can also acknowledge earlier records, with the fields of the `ack` operation. They are applied first.
        If receiving then fails, the response has their results and no records, and the next request gets the error.


        The request header `Log-Worker` names the worker in its jobs and in the queue's activity, in up to 128 bytes. It defaults to the
        client's IP address.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/QueueReceive'}
            example: {topics: [greetings], wait_ms: 1000}
      responses:
        '200':
          description: The locked records, or none if `wait_ms` has elapsed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueuePage'}
              example:
                records:
                  - {topic: greetings, partition: 0, offset: 0, timestamp: 1767225600000, key: null, value: hello,
                     encoding: utf8, headers: [], delivery: 1, receipt: AQd3b3JrZXJz}
        '207':
          description: As for 200, but at least one acknowledgement failed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueuePage'}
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
  /v1/queues/{queue}/ack:
    parameters:
      - {$ref: '#/components/parameters/QueueName'}
    post:
      operationId: acknowledgeInQueue
      tags: [queues]
      summary: Accept, release, reject or renew records
      description: >-
        Each receipt gets its own result, and the request is safe to retry. An accept that arrives after the lock has
        expired still succeeds, unless another worker holds the record or the record is dead. A request takes up to 1,000
        receipts in total.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/QueueAck'}
            example: {accept: [AQd3b3JrZXJz]}
      responses:
        '200':
          description: All acknowledgements succeeded.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueAckResults'}
              example: {results: [{receipt: AQd3b3JrZXJz, status: ok}], failed: 0}
        '207':
          description: At least one acknowledgement failed. The others were applied.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueAckResults'}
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
  /v1/queues/{queue}/redrive:
    parameters:
      - {$ref: '#/components/parameters/QueueName'}
    post:
      operationId: redriveQueue
      tags: [queues]
      summary: Deliver a queue's dead records again
      description: >-
        Makes the dead records available again, with a delivery count of zero. Nothing is written to the queue's topics,
        so their other readers see no duplicates. The dead-letter topic keeps its copies. Without a body, it applies to all
        dead records. A retry also redrives records that have failed again since.
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/QueueRedrive'}
            example: {where: json.total > 6000}
      responses:
        '200':
          description: The records are available again.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueRedriven'}
              example: {redriven: 3}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '410': {$ref: '#/components/responses/Problem410'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/queues/{queue}/purge:
    parameters:
      - {$ref: '#/components/parameters/QueueName'}
    post:
      operationId: purgeQueue
      tags: [queues]
      summary: Cancel all jobs of a queue
      description: >-
        Cancels every waiting, delayed and locked job. The records stay in their topics, and later records are delivered
        as usual. If a transaction stays open, the jobs before it are canceled, and the request fails with a retryable
        error.
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/QueuePurge'}
            example: {include_dead: false}
      responses:
        '200':
          description: The jobs are canceled.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueuePurged'}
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
  /v1/queues/{queue}/dead-letters:
    parameters:
      - {$ref: '#/components/parameters/QueueName'}
    get:
      operationId: listDeadLetters
      tags: [queues]
      summary: List or search a queue's dead jobs
      description: >-
        Lists the jobs that are dead now, newest first, with their records. `where` also sees the `chronik-dead-*`
        headers of a dead letter. A search can return a short or empty page, so continue until `next_page_token` is
        absent.
      parameters:
        - {$ref: '#/components/parameters/Where'}
        - {$ref: '#/components/parameters/Value'}
        - name: limit
          in: query
          description: Maximum number of jobs per page. Defaults to 50.
          schema: {type: integer, format: int32, minimum: 1, maximum: 1000}
        - name: page_token
          in: query
          description: The `next_page_token` of the previous page.
          schema: {type: string, maxLength: 1024}
      responses:
        '200':
          description: A page of dead jobs.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueDeadLetters'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/queues/{queue}/cancel:
    parameters:
      - {$ref: '#/components/parameters/QueueName'}
    post:
      operationId: cancelJobs
      tags: [queues]
      summary: Cancel selected jobs
      description: >-
        Cancels the selected jobs, as the request for one job does. Without a body, it applies to all unfinished jobs. A request
        without `jobs` needs Delete on the queue's group, like a purge. Repeat the request until `next_page_token` is absent.
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/QueueJobSelection'}
            example: {state: delayed, where: json.total > 6000}
      responses:
        '200':
          description: The jobs are changed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueJobsChanged'}
              example: {changed: 3}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '410': {$ref: '#/components/responses/Problem410'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/queues/{queue}/deliver-now:
    parameters:
      - {$ref: '#/components/parameters/QueueName'}
    post:
      operationId: deliverJobsNow
      tags: [queues]
      summary: Make selected jobs due now
      description: >-
        Ends the delay or the backoff of the selected jobs. Without a body, it applies to all delayed jobs. Repeat the request
        until `next_page_token` is absent.
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/QueueJobSelection'}
            example: {state: delayed, where: json.total > 6000}
      responses:
        '200':
          description: The jobs are changed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueJobsChanged'}
              example: {changed: 3}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '410': {$ref: '#/components/responses/Problem410'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/queues/{queue}/activity:
    parameters:
      - {$ref: '#/components/parameters/QueueName'}
    get:
      operationId: describeQueueActivity
      tags: [queues]
      summary: Get a queue's workers and recent throughput
      description: Each node keeps its part of this data in memory, so a restart loses that part of the history.
      responses:
        '200':
          description: The workers and the history.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueActivity'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/queues/{queue}/jobs:
    parameters:
      - {$ref: '#/components/parameters/QueueName'}
    get:
      operationId: listJobs
      tags: [queues]
      summary: List or search a queue's jobs
      description: >-
        Lists jobs with their records, one partition after another, each from its oldest job. Dead jobs are listed as by
        `listDeadLetters`. A page can be short or empty, so continue until `next_page_token` is absent.
      parameters:
        - name: state
          in: query
          description: >-
            `waiting`, `delayed`, `locked`, `retrying` or `dead`. `retrying` selects the waiting and delayed jobs whose last
            delivery has failed. Defaults to all waiting, delayed and locked jobs.
          schema: {type: string}
        - {$ref: '#/components/parameters/Where'}
        - {$ref: '#/components/parameters/Value'}
        - name: limit
          in: query
          description: Maximum number of jobs per page. Defaults to 50.
          schema: {type: integer, format: int32, minimum: 1, maximum: 1000}
        - name: page_token
          in: query
          description: The `next_page_token` of the previous page.
          schema: {type: string, maxLength: 1024}
      responses:
        '200':
          description: A page of jobs.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueJobList'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/queues/{queue}/jobs/{topic}/{partition}/{offset}:
    parameters:
      - {$ref: '#/components/parameters/QueueName'}
      - {$ref: '#/components/parameters/TopicName'}
      - {$ref: '#/components/parameters/PartitionPath'}
      - {$ref: '#/components/parameters/OffsetPath'}
    get:
      operationId: describeJob
      tags: [queues]
      summary: Get the state of a job
      description: >-
        Returns what has happened to one record in this queue, with its result if the queue keeps results. Like the other
        requests for one job, it gets 409 `in_transaction` while an open transaction hides the record from the queue.
      parameters:
        - name: wait
          in: query
          description: >-
            How long to wait for the job to end, in seconds or as a duration such as `500ms`. At most 60 seconds. After that
            time, or if the node shuts down, the response has the job's current state.
          schema: {type: string, pattern: '^[0-9.]+(ns|us|µs|ms|s|m)?$', maxLength: 20}
        - {$ref: '#/components/parameters/TopicId'}
      responses:
        '200':
          description: The job.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueJob'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '410': {$ref: '#/components/responses/Problem410'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/queues/{queue}/jobs/{topic}/{partition}/{offset}/cancel:
    parameters:
      - {$ref: '#/components/parameters/QueueName'}
      - {$ref: '#/components/parameters/TopicName'}
      - {$ref: '#/components/parameters/PartitionPath'}
      - {$ref: '#/components/parameters/OffsetPath'}
    post:
      operationId: cancelJob
      tags: [queues]
      summary: Cancel a job
      description: >-
        Cancels a waiting, delayed, locked or dead job, so that it is not delivered again. A worker that holds it loses
        its lock. A job that has ended in another way gets 409 `job_state`. The request is safe to retry.
      responses:
        '200':
          description: The job after the change.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueJob'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '410': {$ref: '#/components/responses/Problem410'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/queues/{queue}/jobs/{topic}/{partition}/{offset}/deliver-now:
    parameters:
      - {$ref: '#/components/parameters/QueueName'}
      - {$ref: '#/components/parameters/TopicName'}
      - {$ref: '#/components/parameters/PartitionPath'}
      - {$ref: '#/components/parameters/OffsetPath'}
    post:
      operationId: deliverJobNow
      tags: [queues]
      summary: Make a job due now
      description: >-
        Ends the delay or the backoff of a job, which keeps its count of deliveries. It also lets a due job pass the
        limit of delayed records. A locked job is left as it is, and one that has ended gets 409 `job_state`. A
        retry causes no extra delivery, but can end a later backoff too.
      responses:
        '200':
          description: The job after the change.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueJob'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '410': {$ref: '#/components/responses/Problem410'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/queues/{queue}/jobs/{topic}/{partition}/{offset}/resend:
    parameters:
      - {$ref: '#/components/parameters/QueueName'}
      - {$ref: '#/components/parameters/TopicName'}
      - {$ref: '#/components/parameters/PartitionPath'}
      - {$ref: '#/components/parameters/OffsetPath'}
    post:
      operationId: resendJob
      tags: [queues]
      summary: Deliver a job again
      description: >-
        Delivers a finished or dead job again, to this queue only, with a new count of deliveries and a new
        `webhook-id`. A delayed job becomes due now, and a waiting one is left as it is. A locked job gets 409
        `job_state`, and so does a record that the queue's `where` does not match, unless it is dead. A retry can
        deliver the job once more.
      responses:
        '200':
          description: The job after the change.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/QueueJob'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '408': {$ref: '#/components/responses/Problem408'}
        '409': {$ref: '#/components/responses/Problem409'}
        '410': {$ref: '#/components/responses/Problem410'}
        '413': {$ref: '#/components/responses/Problem413'}
        '415': {$ref: '#/components/responses/Problem415'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/queues/{queue}/jobs/{topic}/{partition}/{offset}/attempts:
    parameters:
      - {$ref: '#/components/parameters/QueueName'}
      - {$ref: '#/components/parameters/TopicName'}
      - {$ref: '#/components/parameters/PartitionPath'}
      - {$ref: '#/components/parameters/OffsetPath'}
    get:
      operationId: listJobAttempts
      tags: [queues]
      summary: List a job's webhook attempts
      description: >-
        Lists the attempts in the queue's history that sent this record, newest first.
      parameters:
        - name: result
          in: query
          description: Return only the attempts that have `failed`, or only those that have `succeeded`.
          schema: {type: string}
        - name: limit
          in: query
          description: Maximum number of attempts per page. Defaults to 50.
          schema: {type: integer, format: int32, minimum: 1, maximum: 1000}
        - name: page_token
          in: query
          description: The `next_page_token` of the previous page.
          schema: {type: string, maxLength: 512}
      responses:
        '200':
          description: A page of attempts.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/WebhookAttempts'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/queues/{queue}/attempts:
    parameters:
      - {$ref: '#/components/parameters/QueueName'}
    get:
      operationId: listQueueAttempts
      tags: [queues]
      summary: List a queue's webhook attempts
      description: >-
        Lists recent webhook requests, newest first. A queue keeps up to 1,000 failed and 1,000 successful attempts. An
        attempt appears within about a second of its end.
      parameters:
        - name: result
          in: query
          description: Return only the attempts that have `failed`, or only those that have `succeeded`.
          schema: {type: string}
        - name: limit
          in: query
          description: Maximum number of attempts per page. Defaults to 50.
          schema: {type: integer, format: int32, minimum: 1, maximum: 1000}
        - name: page_token
          in: query
          description: The `next_page_token` of the previous page.
          schema: {type: string, maxLength: 512}
      responses:
        '200':
          description: A page of attempts.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/WebhookAttempts'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/queues/{queue}/test:
    parameters:
      - {$ref: '#/components/parameters/QueueName'}
    post:
      operationId: testWebhook
      tags: [queues]
      summary: Send a test webhook
      description: >-
        Sends one signed request with the header `Log-Test: true` to the queue's endpoint, even if the queue is paused,
        and returns the result. The status is 200 whatever the endpoint responds. A queue without `push` gets 409
        `push_not_configured`.
      responses:
        '200':
          description: The attempt.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/WebhookAttempt'}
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
  /v1/schedules:
    get:
      operationId: listSchedules
      tags: [schedules]
      summary: List schedules
      description: >-
        Lists the schedules whose topics the user may describe.
      parameters:
        - name: prefix
          in: query
          description: Return only schedules whose name starts with this prefix.
          schema: {type: string, maxLength: 249}
        - name: topic
          in: query
          description: Return only schedules that write to this topic.
          schema: {type: string}
        - name: limit
          in: query
          description: Maximum number of schedules per page. Defaults to 100.
          schema: {type: integer, format: int32, minimum: 1, maximum: 1000}
        - name: page_token
          in: query
          description: The `next_page_token` of the previous page.
          schema: {type: string, maxLength: 512}
      responses:
        '200':
          description: A page of schedules, sorted by name.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ScheduleList'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/schedules/{schedule}:
    parameters:
      - {$ref: '#/components/parameters/ScheduleName'}
    get:
      operationId: describeSchedule
      tags: [schedules]
      summary: Get a schedule
      description: >-
        Returns the schedule's settings, its next runs and its last runs.
      responses:
        '200':
          description: The schedule.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Schedule'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    put:
      operationId: putSchedule
      tags: [schedules]
      summary: Create a schedule or replace its settings
      description: >-
        `cron`, `topic` and `record` are required, and omitted settings get their defaults. An existing schedule keeps
        its runs and, unless the body sets it, `paused`. The caller becomes the owner. The body may be the response of
        GET.
      parameters:
        - name: If-None-Match
          in: header
          description: With `*`, only create the schedule. If it exists, the response is 412 `schedule_exists`.
          schema: {type: string}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ScheduleSettings'}
            example: {cron: '0 6 * * *', timezone: Europe/Berlin, topic: greetings, record: {value: good morning}}
      responses:
        '200':
          description: The schedule, which already existed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Schedule'}
        '201':
          description: The created schedule.
          headers:
            Location: {$ref: '#/components/headers/Location'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Schedule'}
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
    patch:
      operationId: alterSchedule
      tags: [schedules]
      summary: Change a schedule's settings
      description: >-
        Omitted settings stay as they are, null resets a setting to its default, and `record` is replaced whole. The
        caller becomes the owner.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ScheduleSettings'}
            example: {paused: false}
          application/merge-patch+json:
            schema: {$ref: '#/components/schemas/ScheduleSettings'}
      responses:
        '200':
          description: The changed schedule.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Schedule'}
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
    delete:
      operationId: deleteSchedule
      tags: [schedules]
      summary: Delete a schedule
      description: >-
        The records that it has written remain.
      responses:
        '204':
          description: The schedule is deleted.
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/schedules/{schedule}/run:
    parameters:
      - {$ref: '#/components/parameters/ScheduleName'}
    post:
      operationId: runSchedule
      tags: [schedules]
      summary: Run a schedule now
      description: >-
        Writes the schedule's record once, even if it is paused. Its due times do not change.
      parameters:
        - name: Idempotency-Key
          in: header
          description: Makes the request safe to retry. A retry with the same key writes nothing, and returns the same record.
          schema: {type: string, minLength: 1, maxLength: 255}
      responses:
        '200':
          description: The record is written.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/ScheduleRun'}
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
  /v1/mirrors:
    get:
      operationId: listMirrors
      tags: [mirrors]
      summary: List mirrors
      description: Lists mirrors without their topics. A cluster has at most 32, so there is only one page.
      parameters:
        - name: prefix
          in: query
          description: Return only mirrors whose name starts with this prefix.
          schema: {type: string}
      responses:
        '200':
          description: The mirrors, sorted by name.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/MirrorList'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/mirrors/{mirror}:
    parameters:
      - {$ref: '#/components/parameters/MirrorName'}
    get:
      operationId: describeMirror
      tags: [mirrors]
      summary: Get a mirror
      description: Returns the settings without secrets, the state and lag of each partition, and the latest promotion.
      responses:
        '200':
          description: The mirror.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Mirror'}
              example:
                {name: old, state: mirroring, settings: {source: ['kafka1:9092'], topics: ['orders*'], groups: ['*']},
                 created_at: '2026-01-01T00:00:00Z', topic_count: 1, stopped_partitions: 0, lag_records: 12, lag_seconds: 0.2,
                 sync: [{kind: topics, synced_at: '2026-01-01T00:10:00Z', count: 1}],
                 topics: [{name: orders, state: mirroring, lag_records: 12, lag_seconds: 0.2,
                           partitions: [{partition: 0, state: mirroring, local_end: 4988, source_end: 5000,
                                         source_seen_at: '2026-01-01T00:10:02Z', lag_records: 12, lag_seconds: 0.2}]}]}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    put:
      operationId: putMirror
      tags: [mirrors]
      summary: Create a mirror or replace its settings
      description: >-
        Tests the connection first, and returns 503 `source_unavailable` if that fails. Omitted settings get their defaults.
        An omitted password or key is kept only if the address, the TLS settings and the login are unchanged, so the body
        may be the `settings` of a response. While a topic is mirrored, writes, new partitions and changes of its configs
        fail with 409 `mirrored_topic`.
      parameters:
        - name: If-None-Match
          in: header
          description: With `*`, only create the mirror. If it exists, the response is 412 `mirror_exists`.
          schema: {type: string}
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/MirrorSettings'}
            example: {source: ['kafka1:9092'], topics: ['orders*']}
      responses:
        '200':
          description: The mirror, which already existed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Mirror'}
        '201':
          description: The created mirror.
          headers:
            Location: {$ref: '#/components/headers/Location'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Mirror'}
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
    delete:
      operationId: deleteMirror
      tags: [mirrors]
      summary: Delete a mirror
      description: >-
        Deletes the mirror and its credentials. Its topics remain. Returns 409 `mirror_active` if it has topics that are
        not promoted.
      responses:
        '204':
          description: The mirror was deleted.
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/cluster/fence:
    delete:
      operationId: unfenceCluster
      tags: [mirrors]
      summary: Accept writes again after a standby has taken over
      description: >-
        A standby's planned promotion leaves its source read-only. Undo that only if the standby is lost or no longer used,
        because both clusters then accept writes, send webhooks and run schedules. Requires the `admin` role.
      responses:
        '204': {description: The cluster has no fence.}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/cluster/standbys/{cluster}:
    parameters:
      - name: cluster
        in: path
        required: true
        description: The standby's cluster id, as the progress of an erasure names it.
        schema: {type: string}
        example: unidentified
    delete:
      operationId: forgetStandby
      tags: [mirrors]
      summary: Stop waiting for a standby that no longer exists
      description: >-
        An erasure is pending until each standby has purged its records. This removes a cluster from that list, until it
        copies this cluster again. Requires the `admin` role.
      responses:
        '204': {description: Erasures do not wait for that cluster.}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/mirrors/{mirror}/pause:
    parameters:
      - {$ref: '#/components/parameters/MirrorName'}
    post:
      operationId: pauseMirror
      tags: [mirrors]
      summary: Pause a mirror or some of its topics
      description: Stops copying, and cancels a planned promotion that is still waiting. The topics stay read-only.
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/MirrorSelection'}
            example: {topics: [orders]}
      responses:
        '200':
          description: The mirror.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Mirror'}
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
  /v1/mirrors/{mirror}/resume:
    parameters:
      - {$ref: '#/components/parameters/MirrorName'}
    post:
      operationId: resumeMirror
      tags: [mirrors]
      summary: Resume a mirror or some of its topics
      description: Continues copying where it was paused or has stopped.
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/MirrorResume'}
            example: {topics: [orders]}
      responses:
        '200':
          description: The mirror.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Mirror'}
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
  /v1/mirrors/{mirror}/verify:
    parameters:
      - {$ref: '#/components/parameters/MirrorName'}
    post:
      operationId: verifyMirror
      tags: [mirrors]
      summary: Compare mirrored topics with their source
      description: >-
        Reads the committed records that both sides hold, and compares their offsets, timestamps, keys, values and headers.
        For a compacted topic, it compares the latest value of each key. A partition that differs is stopped. This can take
        hours. The request has no timeout, and closing the connection cancels it.
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/MirrorSelection'}
            example: {topics: [orders]}
      responses:
        '200':
          description: >-
            One `MirrorVerifyLine` per line: a result for each partition, heartbeats between them, and finally `end` or
            `error`. The topics are equal only if `end` arrives, and its `different` and `failed` are 0.
          content:
            application/x-ndjson:
              schema: {$ref: '#/components/schemas/NdjsonStream'}
              x-line-schema: {$ref: '#/components/schemas/MirrorVerifyLine'}
              example: |
                {"topic":"orders","partition":0,"result":"equal","from":0,"to":5000,"records":5000}
                {"heartbeat":{"partitions":1,"equal":1,"different":0,"failed":0}}
                {"topic":"orders","partition":1,"result":"different","from":0,"to":4000,"records":17,"offset":17}
                {"end":{"partitions":2,"equal":1,"different":1,"failed":0}}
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
  /v1/mirrors/{mirror}/promote:
    parameters:
      - {$ref: '#/components/parameters/MirrorName'}
    post:
      operationId: promoteMirror
      tags: [mirrors]
      summary: Make mirrored topics writable
      description: >-
        A planned promotion waits until the source is quiet and everything is copied, so it loses nothing. It returns 409
        `promotion_blocked` if a partition has stopped. After its timeout, it fails and mirroring continues. A forced
        promotion needs no source, and reports what may be missing. While a promotion runs, repeating the request returns
        that one, and `force` replaces a planned one.
      requestBody:
        content:
          application/json:
            schema: {$ref: '#/components/schemas/MirrorPromote'}
            example: {quiet_for_ms: 30000}
      responses:
        '200':
          description: The blockers or the report of a dry run. Nothing was changed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/MirrorPromotion'}
        '202':
          description: >-
            The promotion has started. Poll the mirror until its `promotion` has this `id` and is no longer `running`.
          headers:
            Location: {$ref: '#/components/headers/Location'}
          content:
            application/json:
              schema: {$ref: '#/components/schemas/MirrorPromotion'}
              example: {id: 1, state: running, force: false, topics: [orders], started_at: '2026-01-01T00:20:00Z'}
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
  /v1/cluster:
    get:
      operationId: describeCluster
      tags: [cluster]
      summary: Get the cluster status
      description: >-
        Returns the nodes, the controller, partition health and this node's limits. Without the Describe permission on
        the cluster, the counts of topics, partitions, leaders and replicas include only topics that the caller may
        describe. Offline, under-replicated and under-spread partitions are always counted for the whole cluster.
      responses:
        '200':
          description: This node's view of the cluster.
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
      summary: Get each node's load
      description: >-
        Returns activity counters and disk status for every node in the cluster metadata. Counters start at 0 when a
        node's process starts, so compute rates from the difference between two responses. A node that does not respond
        within a second is listed without counters. `/metrics` exposes these and many more metrics for a single node.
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
  /v1/cluster/load/history:
    get:
      operationId: describeLoadHistory
      tags: [cluster]
      summary: Get recent samples of the nodes' counters
      description: >-
        Returns the counters of `GET /v1/cluster/load` for the last five minutes, sampled every five seconds by the node
        that responds. The samples are kept in memory, so the history starts again when that node restarts.
      responses:
        '200':
          description: The samples.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/LoadHistory'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/cluster/lag/history:
    get:
      operationId: describeLagHistory
      tags: [cluster]
      summary: Get recent samples of the consumer lag
      description: >-
        Returns the total lag of the consumer groups during the last hour, counting only the groups and topics that the
        caller may describe. The node that responds takes a sample every ten seconds, or less often if there are many
        groups or partitions. The samples are kept in memory, so the history starts again when that node restarts.
      responses:
        '200':
          description: The samples.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/LagHistory'}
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
      summary: Back up the cluster metadata
      description: >-
        Returns everything that a backup contains other than records and groups: topics (except internal ones), cluster
        configs, other settings and producer IDs. Used by `chronik cluster backup`.
      responses:
        '200':
          description: A consistent snapshot of the metadata. It includes every change acknowledged before the request.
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
      summary: Back up this node's cluster metadata
      description: >-
        Like `GET /v1/cluster/backup`, but does not contact the controller. Use it when the cluster has lost its quorum,
        as `chronik cluster backup --copies` does. A restarted node responds even while it waits for a controller, and
        checks permissions against its local metadata.
      responses:
        '200':
          description: This node's metadata. The latest changes may be missing.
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
  /v1/cluster/backup/keys:
    get:
      operationId: getBackupKeys
      tags: [cluster]
      summary: Get the encryption keys of a backup
      description: >-
        Derives the key for the webhook secrets in one backup from the node's secret file, so that an administrator can
        back up to an object store and restore without that file. Used by `chronik cluster backup` and
        `chronik cluster restore`. Returns 404 if the node has no secret file.
      parameters:
        - name: backup_id
          in: query
          required: true
          description: The `id` in the backup's manifest.
          schema: {type: string, minLength: 1, maxLength: 128}
          example: 5f0c2a9e7b1d4c38a6e0f4b2d9c17e53
      responses:
        '200':
          description: The keys.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/BackupKeys'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '404': {$ref: '#/components/responses/Problem404'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/storage:
    get:
      operationId: describeStorage
      tags: [cluster]
      summary: Get the state of the continuous backup
      description: >-
        Returns the newest restore point, and each node's upload lag and last error. It makes no request to the object
        store. Only an administrator sees the causes of errors, and the names of stale or damaged partitions.
      responses:
        '200':
          description: The state. Without an object store, `configured` is false, and `error` is present if the cluster had one.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/StorageStatus'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/storage/points:
    get:
      operationId: listRestorePoints
      tags: [cluster]
      summary: List restore points
      description: Reads this cluster's restore points from the object store, the newest first.
      parameters:
        - {name: topic, in: query, description: Only the points that have a topic with this name., schema: {type: string}}
        - name: limit
          in: query
          description: Maximum number of points per page. Defaults to 100.
          schema: {type: integer, format: int32, minimum: 1, maximum: 1000}
        - {name: page_token, in: query, description: The `next_page_token` of the previous page., schema: {type: string}}
      responses:
        '200':
          description: One page of points.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RestorePointList'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '409': {$ref: '#/components/responses/Problem409'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    post:
      operationId: createRestorePoint
      tags: [cluster]
      summary: Create a restore point
      description: >-
        Creates a point with everything that was acknowledged before the request, except in its stale partitions. The
        request has no fields, and waits for up to 20 seconds. Returns 409 `object_store_not_configured` without a
        store, 409 `node_state` during an upgrade or a restore, and 503 `object_store_unavailable` if the point fails.
      responses:
        '201':
          description: The point is in the object store.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RestorePointRequest'}
        '202':
          description: >-
            The point is still being created. Poll `GET /v1/storage` until `current_at` has reached `requested_at`. If
            `in_progress` disappears before that, it has failed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/RestorePointRequest'}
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
  /v1/storage/verify:
    post:
      operationId: verifyStorage
      tags: [cluster]
      summary: Verify the continuous backup now
      description: >-
        Makes the controller read all retained restore points and tiered records back, and repair what it can. A running
        pass starts over. The request has no fields. Returns 409 `object_store_not_configured` without a store, and 409
        `node_state` during an upgrade or a restore.
      responses:
        '202':
          description: Poll `GET /v1/storage` until `verification.completed_pass` has reached `pass`.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/VerificationRequest'}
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
  /v1/storage/confirm:
    post:
      operationId: confirmStorageChange
      tags: [cluster]
      summary: Confirm a change of the continuous backup
      description: >-
        Accepts a change that the cluster cannot tell from an accident. The `error` of `GET /v1/storage` names the one that
        is needed. Returns 409 `object_store_not_configured` without a store, and 409 `node_state` during an upgrade or
        while the live nodes have different settings.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/StorageConfirmation'}
            example: {change: settings}
      responses:
        '204': {description: 'The change is confirmed, or there was none.'}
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
  /v1/storage/check:
    post:
      operationId: checkStorage
      tags: [cluster]
      summary: Test the object store from every node
      description: >-
        Each node writes, reads, lists and deletes a few small objects in its `--object-store`, and checks that it shares
        that store with the node that responds. The request has no fields, and takes at most 40 seconds. Returns 409
        `object_store_not_configured` if no node has a store.
      responses:
        '200':
          description: The results. If the check failed on any node, `ok` is false.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/StorageCheck'}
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
  /v1/cluster/restore:
    post:
      operationId: beginRestore
      tags: [cluster]
      summary: Start a restore
      description: >-
        Starts restoring a backup into an empty cluster. Returns 409 `cluster_not_empty` if the cluster has topics,
        unless a restore of the same backup was interrupted, in which case it resumes. Next, restore the topics and
        their records, then finish with `DELETE /v1/cluster/restore`. With `attach`, it returns 404
        `unknown_restore_point` if the nodes' store lacks the point, and 409 `object_store_taken` if a third cluster has
        taken over the directory.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ClusterRestore'}
      responses:
        '200':
          description: The cluster is ready to receive the backup's topics.
          content:
            application/json:
              schema:
                type: object
                required: [resumed]
                properties:
                  resumed: {type: boolean, description: Whether an interrupted restore is being resumed.}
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
      operationId: endRestore
      tags: [cluster]
      summary: Finish a restore
      responses:
        '204':
          description: The cluster is back in normal operation.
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
      summary: Restore a topic
      description: >-
        Creates a topic from the backup, without records. Its partitions have no leader until their records are
        restored. An existing topic with the same ID is left unchanged. The only internal topics that can be restored are
        `__transaction_state` and `__share_group_state`.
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
      summary: Get a node
      description: Returns the node's status, including the leaderships and replicas that it still holds.
      responses:
        '200':
          description: The node, as seen by the node that responds.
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
      summary: Remove a node
      description: >-
        Removes the node from the cluster metadata. The node must be stopped and hold no replicas, otherwise the request
        returns 409 `node_state`. Drain it with `replicas` set to true, stop it, then remove it. The same steps apply to
        a node that is permanently lost.
      responses:
        '204':
          description: The node was removed.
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
      summary: Drain a node
      description: >-
        Immediately moves the node's leaderships to other in-sync replicas. The node gets no leadership until the drain
        is ended. With `replicas`, each of its replicas is also reassigned to another live node. If any replica has no
        possible destination, the request returns 503 `not_enough_brokers` and changes nothing.


        Without `replicas`, the request waits until evicted nodes have rejoined each ISR that would fall below
        `min.insync.replicas` without this node. After 20 s it returns 504 `outcome_unknown`, and the drain continues.
        Repeat it until it returns 202 before you stop the node.


        Track progress with `GET /v1/cluster/nodes/{node}`. After a failure, retry the request to resume the drain.
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Drain'}
            example: {replicas: false}
      responses:
        '202':
          description: The node is draining. The body shows what it still holds.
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
      summary: Stop draining a node
      description: Allows the node to lead partitions again. Reassignments in progress continue.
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
  /v1/cluster/spread:
    get:
      operationId: describeSpread
      tags: [cluster]
      summary: Get the progress of a spread
      description: Returns whether a spread is running, and what is left to move. Poll until `running` is false.
      responses:
        '200':
          description: The progress.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SpreadStatus'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
    post:
      operationId: startSpread
      tags: [cluster]
      summary: Spread replicas across racks and nodes
      description: >-
        Moves the replicas of partitions that are in too few racks, and balances replicas and preferred leaders across
        the nodes. The controller runs the moves in the background, and continues after a failover. If a spread is
        already running, the request changes the options that it names.


        Returns 409 `node_state` until all nodes run a release that supports racks.
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/SpreadRequest'}
            example: {dry_run: true}
      responses:
        '200':
          description: The plan of a dry run. Nothing has changed.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SpreadPlan'}
        '202':
          description: The plan of the spread, which has started unless it has no moves.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SpreadPlan'}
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
      operationId: stopSpread
      tags: [cluster]
      summary: Stop a spread
      description: Starts no more moves. Reassignments in progress continue. Succeeds even if no spread is running.
      responses:
        '200':
          description: What is left to move.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SpreadStatus'}
        '400': {$ref: '#/components/responses/Problem400'}
        '401': {$ref: '#/components/responses/Problem401'}
        '403': {$ref: '#/components/responses/Problem403'}
        '429': {$ref: '#/components/responses/Problem429'}
        '500': {$ref: '#/components/responses/Problem500'}
        '503': {$ref: '#/components/responses/Problem503'}
        '504': {$ref: '#/components/responses/Problem504'}
  /v1/cluster/controller:
    post:
      operationId: moveController
      tags: [cluster]
      summary: Move the controller to another node
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ControllerMove'}
            example: {node: 1}
      responses:
        '200':
          description: The node is now the controller.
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
      summary: Elect partition leaders
      description: >-
        Returns leadership of each partition to its preferred (first) replica, if that replica is live, in sync and not
        draining. The controller also does this periodically.


        With `unclean`, forces a live replica to lead one partition that has no leader, even if its log is incomplete.
        **Acknowledged records may be lost.** Use it only as a last resort, when all in-sync and eligible replicas are
        permanently lost, or the nodes in the partition's `waiting_for` do not return. With `dry_run`, nothing changes and
        the response shows what would be lost.
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/Election'}
            example: {topic: greetings}
      responses:
        '200':
          description: The result of the elections.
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
  /v1/cluster/recovery:
    post:
      operationId: recoverPartitions
      tags: [cluster]
      summary: Recover all offline and damaged partitions
      description: >-
        Runs an unclean election for each offline partition, including those of internal topics, and chooses the live
        replica with the latest log. It then sets aside the damaged batches of which no intact copy is found.
        **Acknowledged records may be lost.** With `dry_run`, nothing is lost.


        The request waits up to 15 seconds for partitions whose nodes have just stopped or started. A partition that
        stays offline or damaged does not fail the request, so check `failed` and `still_damaged`.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/RecoveryRequest'}
            example: {dry_run: true}
      responses:
        '200':
          description: The result for each partition that was offline or damaged.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/Recovery'}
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
      summary: Get the current user
      description: Returns the identity that the request's credentials authenticate as.
      responses:
        '200':
          description: The caller's identity.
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
      summary: Log in
      description: >-
        Creates a session that expires after 12 hours. Send its token as `Authorization: Bearer` instead of the
        password. Changing the password revokes the session.
      responses:
        '201':
          description: The session token.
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
      summary: Revoke your own sessions
      description: >-
        Revokes all sessions of the caller. For a user of an identity provider, this includes console sessions but not
        the provider's JWTs.
      responses:
        '204':
          description: The sessions were revoked.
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
      summary: Revoke a user's sessions
      description: Requires the `admin` role. Passwords, API tokens and an identity provider's JWTs remain valid.
      parameters:
        - name: user
          in: path
          required: true
          description: The user name, or `oidc:NAME` for a user of the identity provider.
          schema: {type: string, minLength: 1, maxLength: 261}
          example: oidc:carol
      responses:
        '204':
          description: The sessions were revoked.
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
      summary: Get the OIDC login settings
      description: >-
        Returns what a web app needs for the authorization code flow. Redirect the user to `authorization_endpoint` with
        `response_type=code`, a `state` and a PKCE challenge (S256). Then exchange the returned code with `POST
        /v1/login/oidc`. A client that already has a JWT from the identity provider can skip this flow and send the JWT
        as `Authorization: Bearer`.
      responses:
        '200':
          description: The login settings.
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
      summary: Log in with an OIDC authorization code
      description: >-
        Exchanges the code for a session that expires after one hour. A code can be used once, on any node. Send the
        session token as `Authorization: Bearer`.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/OIDCCode'}
      responses:
        '201':
          description: The session token.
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
      summary: List users
      responses:
        '200':
          description: All users, sorted by name.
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
      summary: Get a user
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
      description: If `password` is omitted, a strong password is generated. It is returned only in this response.
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/UserSpec'}
            example: {roles: [admin]}
      responses:
        '201':
          description: The created user.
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
      summary: Update a user's roles
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/UserPatch'}
            example: {roles: []}
      responses:
        '200':
          description: The updated user.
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
      summary: Delete a user
      description: >-
        Deletes the user and their API tokens, and terminates their requests, streams and connections. The user's ACLs
        remain, and would apply to a new user of that name. Delete them with `DELETE /v1/acls?principal=User:NAME`.
      responses:
        '204':
          description: The user was deleted.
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
      summary: Change a user's password
      description: >-
        Users who change their own password must send `old_password`. If `password` is omitted, a strong password is
        generated. Sessions and signed URLs created with the old password are revoked, unless it is the same as the
        new one.
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/PasswordChange'}
            example: {}
      responses:
        '200':
          description: The password is set, or with `validate_only` could be set.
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
      summary: List API tokens
      description: Administrators see all tokens. Other users see their own, and a scoped token sees only itself.
      responses:
        '200':
          description: The tokens, without their secrets.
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
      summary: Create an API token
      description: >-
        The token authenticates as its owner, with permissions limited to its scope. Its secret is returned only in this
        response.
      requestBody:
        required: false
        content:
          application/json:
            schema: {$ref: '#/components/schemas/TokenSpec'}
            example: {note: billing}
      responses:
        '201':
          description: The created token.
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
  /v1/signed-urls:
    post:
      operationId: signURL
      tags: [security]
      summary: Create a signed URL
      description: >-
        Returns an expiring URL that allows one operation on a topic or a job without credentials, from any origin. Each use is
        authorized as the caller, and counts toward the caller's quotas. The cluster does not store the URL. It ends
        early if the caller's API token is revoked, or, without a token, if the user's sessions are.


        The URL is that of `readTopic`, `readPartition`, `getKey`, `produceRecord`, `produceToPartition` or `describeJob`, with the
        additional query parameters `expires` and `signature`. Its holder may add parameters that do not widen its scope,
        such as `from`, `cursor` and `format`.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/SignedURLSpec'}
            example: {topic: greetings, operation: follow}
      responses:
        '201':
          description: The signed URL.
          content:
            application/json:
              schema: {$ref: '#/components/schemas/SignedURL'}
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
  /v1/tokens/{token}:
    parameters:
      - {$ref: '#/components/parameters/TokenID'}
    delete:
      operationId: deleteToken
      tags: [security]
      summary: Revoke an API token
      responses:
        '204':
          description: The token was revoked.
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
      summary: List ACLs
      parameters:
        - name: principal
          in: query
          description: Match only ACLs for this user or role.
          schema: {type: string, maxLength: 249}
          example: User:alice
        - name: operation
          in: query
          description: Match only ACLs for this operation.
          schema: {type: string, maxLength: 32}
          example: Read
        - name: type
          in: query
          description: Match only ACLs for this resource type.
          schema: {type: string, maxLength: 32}
          example: Topic
        - name: name
          in: query
          description: Match only ACLs with this resource name or prefix.
          schema: {type: string, maxLength: 249}
          example: orders
        - name: pattern
          in: query
          description: Match only ACLs with this pattern type.
          schema: {$ref: '#/components/schemas/PatternType'}
          example: literal
        - name: host
          in: query
          description: Match only ACLs restricted to this client address. `*` matches ACLs that apply to all addresses.
          schema: {type: string, maxLength: 64}
          example: '*'
        - name: deny
          in: query
          description: If true, match only deny ACLs. If false, match only allow ACLs.
          schema: {type: boolean}
          example: false
      responses:
        '200':
          description: The matching ACLs.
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
      summary: Create an ACL
      description: Creating an ACL that already exists changes nothing.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ACL'}
            example: {principal: "User:alice", operation: Read, type: Topic, name: orders}
      responses:
        '201':
          description: The ACL is in effect.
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
      summary: Delete ACLs
      description: Deletes all ACLs that match the query parameters. At least one filter is required.
      parameters:
        - name: principal
          in: query
          description: Match only ACLs for this user or role.
          schema: {type: string, maxLength: 249}
          example: User:alice
        - name: operation
          in: query
          description: Match only ACLs for this operation.
          schema: {type: string, maxLength: 32}
          example: Read
        - name: type
          in: query
          description: Match only ACLs for this resource type.
          schema: {type: string, maxLength: 32}
          example: Topic
        - name: name
          in: query
          description: Match only ACLs with this resource name or prefix.
          schema: {type: string, maxLength: 249}
          example: orders
        - name: pattern
          in: query
          description: Match only ACLs with this pattern type.
          schema: {$ref: '#/components/schemas/PatternType'}
          example: literal
        - name: host
          in: query
          description: Match only ACLs restricted to this client address. `*` matches ACLs that apply to all addresses.
          schema: {type: string, maxLength: 64}
          example: '*'
        - name: deny
          in: query
          description: If true, match only deny ACLs. If false, match only allow ACLs.
          schema: {type: boolean}
          example: false
      responses:
        '200':
          description: The deleted ACLs.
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
      summary: Check a permission
      description: Checks whether a principal is allowed to perform an operation on a resource.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/ACLQuestion'}
            example: {principal: "User:alice", operation: Read, type: Topic, name: orders}
      responses:
        '200':
          description: The authorization decision.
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
      summary: List quotas
      description: Returns the per-second rate limits of users and clients.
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
      summary: Update a quota
      description: >-
        Sets rate limits for a user or client. A null value removes a limit, and omitted limits are unchanged. Each node
        enforces quotas independently and counts HTTP and Kafka traffic together.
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
      summary: Get the security status
      description: >-
        Returns whether the cluster enforces authentication and ACLs. Also lists the requests that this node has denied
        since it started, or would deny if security were enforced. Entries whose permission has since been granted are
        omitted.
      responses:
        '200':
          description: The security status.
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
      summary: Turn security enforcement on or off
      description: An enforced cluster requires clients to authenticate and applies ACLs.
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/SecurityChange'}
            example: {enforced: true}
      responses:
        '200':
          description: The security status.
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
  /registry/subjects:
    get:
      operationId: listSubjects
      tags: [registry]
      summary: List subjects
      parameters:
        - $ref: '#/components/parameters/RegistrySubjectPrefix'
        - $ref: '#/components/parameters/RegistryDeleted'
        - $ref: '#/components/parameters/RegistryDeletedOnly'
        - $ref: '#/components/parameters/RegistryOffset'
        - $ref: '#/components/parameters/RegistryLimit'
      responses:
        '200':
          description: The subjects that the caller may read, sorted by name.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {type: array, items: {type: string}}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/subjects/{subject}:
    parameters:
      - $ref: '#/components/parameters/RegistrySubject'
    post:
      operationId: lookUpSchema
      tags: [registry]
      summary: Find the version of a subject that has a schema
      parameters:
        - $ref: '#/components/parameters/RegistryNormalize'
        - $ref: '#/components/parameters/RegistryDeleted'
        - $ref: '#/components/parameters/RegistryFormat'
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/RegistrySchemaRequest'}
            example: {schema: '{"type":"record","name":"Greeting","fields":[{"name":"text","type":"string"}]}'}
      responses:
        '200':
          description: The version.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistrySchema'}
        default: {$ref: '#/components/responses/RegistryFailure'}
    delete:
      operationId: deleteSubject
      tags: [registry]
      summary: Delete a subject
      parameters:
        - $ref: '#/components/parameters/RegistryPermanent'
      responses:
        '200':
          description: The numbers of the deleted versions.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {type: array, items: {type: integer, format: int32}}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/subjects/{subject}/versions:
    parameters:
      - $ref: '#/components/parameters/RegistrySubject'
    get:
      operationId: listSubjectVersions
      tags: [registry]
      summary: List the versions of a subject
      parameters:
        - $ref: '#/components/parameters/RegistryDeleted'
        - $ref: '#/components/parameters/RegistryDeletedOnly'
        - $ref: '#/components/parameters/RegistryOffset'
        - $ref: '#/components/parameters/RegistryLimit'
      responses:
        '200':
          description: The version numbers, in ascending order.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {type: array, items: {type: integer, format: int32}}
        default: {$ref: '#/components/responses/RegistryFailure'}
    post:
      operationId: registerSchema
      tags: [registry]
      summary: Register a schema
      description: Returns 409 if the schema breaks the subject's compatibility level, and 422 if it is invalid.
      parameters:
        - $ref: '#/components/parameters/RegistryNormalize'
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/RegistrySchemaRequest'}
            example: {schema: '{"type":"record","name":"Greeting","fields":[{"name":"text","type":"string"}]}',
              metadata: {properties: {owner: sales}}}
      responses:
        '200':
          description: The new version, or the existing one that has this schema.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistryRegistered'}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/subjects/{subject}/versions/{version}:
    parameters:
      - $ref: '#/components/parameters/RegistrySubject'
      - $ref: '#/components/parameters/RegistryVersion'
    get:
      operationId: getSubjectVersion
      tags: [registry]
      summary: Get a version
      parameters:
        - $ref: '#/components/parameters/RegistryDeleted'
        - $ref: '#/components/parameters/RegistryFormat'
      responses:
        '200':
          description: The version with its schema.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistrySchema'}
        default: {$ref: '#/components/responses/RegistryFailure'}
    delete:
      operationId: deleteSubjectVersion
      tags: [registry]
      summary: Delete a version
      parameters:
        - $ref: '#/components/parameters/RegistryPermanent'
      responses:
        '200':
          description: The number of the deleted version.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {type: integer, format: int32}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/subjects/{subject}/versions/{version}/schema:
    parameters:
      - $ref: '#/components/parameters/RegistrySubject'
      - $ref: '#/components/parameters/RegistryVersion'
    get:
      operationId: getSubjectVersionText
      tags: [registry]
      summary: Get the schema text of a version
      parameters:
        - $ref: '#/components/parameters/RegistryDeleted'
        - $ref: '#/components/parameters/RegistryFormat'
      responses:
        '200':
          description: The text of the schema, as it is. For Protobuf, this is not JSON.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/subjects/{subject}/versions/{version}/referencedby:
    parameters:
      - $ref: '#/components/parameters/RegistrySubject'
      - $ref: '#/components/parameters/RegistryVersion'
    get:
      operationId: listReferencingSchemas
      tags: [registry]
      summary: List the schemas that refer to a version
      parameters:
        - $ref: '#/components/parameters/RegistryOffset'
        - $ref: '#/components/parameters/RegistryLimit'
      responses:
        '200':
          description: Their ids.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {type: array, items: {type: integer, format: int32}}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/subjects/{subject}/metadata:
    parameters:
      - $ref: '#/components/parameters/RegistrySubject'
    get:
      operationId: getSubjectVersionByMetadata
      tags: [registry]
      summary: Get the latest version that has some metadata properties
      parameters:
        - $ref: '#/components/parameters/RegistryMetadataKey'
        - $ref: '#/components/parameters/RegistryMetadataValue'
        - $ref: '#/components/parameters/RegistryDeleted'
        - $ref: '#/components/parameters/RegistryFormat'
      responses:
        '200':
          description: The version with its schema.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistrySchema'}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/compatibility/subjects/{subject}/versions:
    parameters:
      - $ref: '#/components/parameters/RegistrySubject'
    post:
      operationId: checkSubjectCompatibility
      tags: [registry]
      summary: Check whether a schema could be registered
      parameters:
        - $ref: '#/components/parameters/RegistryNormalize'
        - $ref: '#/components/parameters/RegistryVerbose'
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/RegistrySchemaRequest'}
            example: {schema: '{"type":"record","name":"Greeting","fields":[{"name":"text","type":"string"}]}'}
      responses:
        '200':
          description: The result of the check.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistryCompatibility'}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/compatibility/subjects/{subject}/versions/{version}:
    parameters:
      - $ref: '#/components/parameters/RegistrySubject'
      - $ref: '#/components/parameters/RegistryVersion'
    post:
      operationId: checkVersionCompatibility
      tags: [registry]
      summary: Check a schema against one version
      parameters:
        - $ref: '#/components/parameters/RegistryNormalize'
        - $ref: '#/components/parameters/RegistryVerbose'
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/RegistrySchemaRequest'}
            example: {schema: '{"type":"record","name":"Greeting","fields":[{"name":"text","type":"string"}]}'}
      responses:
        '200':
          description: The result of the check.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistryCompatibility'}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/schemas:
    get:
      operationId: listSchemas
      tags: [registry]
      summary: List the versions of all subjects
      parameters:
        - $ref: '#/components/parameters/RegistrySubjectPrefix'
        - $ref: '#/components/parameters/RegistryDeleted'
        - $ref: '#/components/parameters/RegistryLatestOnly'
        - $ref: '#/components/parameters/RegistryFormat'
        - $ref: '#/components/parameters/RegistryOffset'
        - $ref: '#/components/parameters/RegistryLimit'
      responses:
        '200':
          description: The versions that the caller may read, with their schemas.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {type: array, items: {$ref: '#/components/schemas/RegistrySchema'}}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/schemas/types:
    get:
      operationId: listSchemaTypes
      tags: [registry]
      summary: List the supported schema types
      responses:
        '200':
          description: The types.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {type: array, items: {type: string}}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/schemas/ids/{id}:
    parameters:
      - $ref: '#/components/parameters/RegistrySchemaID'
    get:
      operationId: getSchema
      tags: [registry]
      summary: Get a schema by id
      parameters:
        - $ref: '#/components/parameters/RegistryFormat'
        - $ref: '#/components/parameters/RegistryFetchMaxID'
      responses:
        '200':
          description: The schema.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistrySchema'}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/schemas/ids/{id}/schema:
    parameters:
      - $ref: '#/components/parameters/RegistrySchemaID'
    get:
      operationId: getSchemaText
      tags: [registry]
      summary: Get the text of a schema by id
      parameters:
        - $ref: '#/components/parameters/RegistryFormat'
      responses:
        '200':
          description: The text of the schema, as it is. For Protobuf, this is not JSON.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/schemas/ids/{id}/subjects:
    parameters:
      - $ref: '#/components/parameters/RegistrySchemaID'
    get:
      operationId: listSchemaSubjects
      tags: [registry]
      summary: List the subjects that have a schema
      parameters:
        - $ref: '#/components/parameters/RegistrySubjectFilter'
        - $ref: '#/components/parameters/RegistryDeleted'
        - $ref: '#/components/parameters/RegistryOffset'
        - $ref: '#/components/parameters/RegistryLimit'
      responses:
        '200':
          description: The subjects that the caller may read.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {type: array, items: {type: string}}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/schemas/ids/{id}/versions:
    parameters:
      - $ref: '#/components/parameters/RegistrySchemaID'
    get:
      operationId: listSchemaVersions
      tags: [registry]
      summary: List the versions that have a schema
      parameters:
        - $ref: '#/components/parameters/RegistrySubjectFilter'
        - $ref: '#/components/parameters/RegistryDeleted'
        - $ref: '#/components/parameters/RegistryOffset'
        - $ref: '#/components/parameters/RegistryLimit'
      responses:
        '200':
          description: The versions that the caller may read.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {type: array, items: {$ref: '#/components/schemas/RegistrySubjectVersion'}}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/schemas/guids/{guid}:
    parameters:
      - $ref: '#/components/parameters/RegistryGUID'
    get:
      operationId: getSchemaByGUID
      tags: [registry]
      summary: Get a schema by GUID
      parameters:
        - $ref: '#/components/parameters/RegistryFormat'
      responses:
        '200':
          description: The schema.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistrySchema'}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/schemas/guids/{guid}/ids:
    parameters:
      - $ref: '#/components/parameters/RegistryGUID'
    get:
      operationId: listGUIDSchemas
      tags: [registry]
      summary: List the ids of a GUID
      parameters:
        - $ref: '#/components/parameters/RegistryOffset'
        - $ref: '#/components/parameters/RegistryLimit'
      responses:
        '200':
          description: The ids. Only an import can give a GUID more than one.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {type: array, items: {$ref: '#/components/schemas/RegistryContextID'}}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/config:
    get:
      operationId: getRegistryConfig
      tags: [registry]
      summary: Get the global config
      responses:
        '200':
          description: The config.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistryConfig'}
        default: {$ref: '#/components/responses/RegistryFailure'}
    put:
      operationId: setRegistryConfig
      tags: [registry]
      summary: Change the global config
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/RegistryConfigUpdate'}
            example: {compatibility: BACKWARD}
      responses:
        '200':
          description: The settings that were changed.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistryConfigUpdate'}
        default: {$ref: '#/components/responses/RegistryFailure'}
    delete:
      operationId: deleteRegistryConfig
      tags: [registry]
      summary: Reset the global config
      responses:
        '200':
          description: The previous config.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistryConfig'}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/config/{subject}:
    parameters:
      - $ref: '#/components/parameters/RegistrySubject'
    get:
      operationId: getSubjectConfig
      tags: [registry]
      summary: Get the config of a subject
      parameters:
        - $ref: '#/components/parameters/RegistryDefaultToGlobal'
      responses:
        '200':
          description: The config.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistryConfig'}
        default: {$ref: '#/components/responses/RegistryFailure'}
    put:
      operationId: setSubjectConfig
      tags: [registry]
      summary: Change the config of a subject
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/RegistryConfigUpdate'}
            example: {compatibility: BACKWARD}
      responses:
        '200':
          description: The settings that were changed.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistryConfigUpdate'}
        default: {$ref: '#/components/responses/RegistryFailure'}
    delete:
      operationId: deleteSubjectConfig
      tags: [registry]
      summary: Return a subject to the global config
      responses:
        '200':
          description: The previous config.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistryConfig'}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/mode:
    get:
      operationId: getRegistryMode
      tags: [registry]
      summary: Get the global mode
      responses:
        '200':
          description: The mode.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistryMode'}
        default: {$ref: '#/components/responses/RegistryFailure'}
    put:
      operationId: setRegistryMode
      tags: [registry]
      summary: Set the global mode
      parameters:
        - $ref: '#/components/parameters/RegistryForce'
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/RegistryMode'}
            example: {mode: READWRITE}
      responses:
        '200':
          description: The new mode.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistryMode'}
        default: {$ref: '#/components/responses/RegistryFailure'}
    delete:
      operationId: deleteRegistryMode
      tags: [registry]
      summary: Reset the global mode
      responses:
        '200':
          description: The previous mode.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistryMode'}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/mode/{subject}:
    parameters:
      - $ref: '#/components/parameters/RegistrySubject'
    get:
      operationId: getSubjectMode
      tags: [registry]
      summary: Get the mode of a subject
      parameters:
        - $ref: '#/components/parameters/RegistryDefaultToGlobal'
      responses:
        '200':
          description: The mode.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistryMode'}
        default: {$ref: '#/components/responses/RegistryFailure'}
    put:
      operationId: setSubjectMode
      tags: [registry]
      summary: Set the mode of a subject
      parameters:
        - $ref: '#/components/parameters/RegistryForce'
      requestBody:
        required: true
        content:
          application/json:
            schema: {$ref: '#/components/schemas/RegistryMode'}
            example: {mode: READWRITE}
      responses:
        '200':
          description: The new mode.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistryMode'}
        default: {$ref: '#/components/responses/RegistryFailure'}
    delete:
      operationId: deleteSubjectMode
      tags: [registry]
      summary: Return a subject to the global mode
      responses:
        '200':
          description: The previous mode.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistryMode'}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/contexts:
    get:
      operationId: listSchemaContexts
      tags: [registry]
      summary: List schema contexts
      parameters:
        - $ref: '#/components/parameters/RegistryOffset'
        - $ref: '#/components/parameters/RegistryLimit'
      responses:
        '200':
          description: Only the default context, `.`, exists.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {type: array, items: {type: string}}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/v1/metadata/id:
    get:
      operationId: getRegistryClusterID
      tags: [registry]
      summary: Get the cluster ID
      responses:
        '200':
          description: The cluster ID.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistryClusterID'}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry/v1/metadata/version:
    get:
      operationId: getRegistryServerVersion
      tags: [registry]
      summary: Get the node's release
      responses:
        '200':
          description: The release.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {$ref: '#/components/schemas/RegistryServerVersion'}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /registry:
    get:
      operationId: pingRegistry
      tags: [registry]
      summary: Test the connection to the registry
      responses:
        '200':
          description: An empty object.
          content:
            application/vnd.schemaregistry.v1+json:
              schema: {type: object}
        default: {$ref: '#/components/responses/RegistryFailure'}
  /livez:
    get:
      operationId: livez
      tags: [cluster]
      security: []
      summary: Check liveness
      responses:
        '200':
          description: The process is alive.
          content:
            text/plain:
              schema: {type: string}
              example: "ok\n"
    head:
      operationId: headLivez
      tags: [cluster]
      security: []
      summary: Check liveness without a body
      responses:
        '200': {description: The process is alive.}
  /readyz:
    get:
      operationId: readyz
      tags: [cluster]
      summary: Check readiness
      parameters:
        - name: verbose
          in: query
          description: >-
            List each check. If security is enforced, this requires the Describe permission on the cluster, except on
            the `--ops` listener.
          allowEmptyValue: true
          schema: {type: string}
        - name: exclude
          in: query
          description: >-
            Skip the check with this name. With `metadata`, a node stays ready while the cluster elects a controller.
          schema: {type: string}
      responses:
        '200':
          description: The node is ready to serve requests.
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
      summary: Check readiness without a body
      responses:
        '200': {description: The node is ready to serve requests.}
        '503': {description: The node is not ready.}
  /metrics:
    get:
      operationId: metrics
      tags: [cluster]
      summary: Get Prometheus metrics
      responses:
        '200':
          description: All metrics, in the Prometheus text or OpenMetrics format.
          content:
            text/plain:
              schema: {type: string}
            application/openmetrics-text:
              schema: {type: string}
        '500': {$ref: '#/components/responses/Problem500'}
        '503':
          description: Four scrapes are already in progress. Retry later.
          content:
            text/plain:
              schema: {type: string}
  /openapi.json:
    get:
      operationId: openapi
      tags: [cluster]
      security: []
      summary: Get the OpenAPI document
      responses:
        '200':
          description: This document, as OpenAPI 3.1 JSON.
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
        A session token from `POST /v1/login`, an API token from `POST /v1/tokens`, or a JWT from the identity provider.
        A cluster that does not enforce security also accepts requests without credentials.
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
        The topic name: 1 to 249 characters from `a-z`, `A-Z`, `0-9`, `.`, `_` and `-`. Cannot be `.` or `..`.
      schema: {type: string}
      example: greetings
    PartitionPath:
      name: partition
      in: path
      required: true
      description: The partition number.
      schema: {type: integer, format: int32, minimum: 0, maximum: 2147483647}
      example: 0
    GroupName:
      name: group
      in: path
      required: true
      description: 'The group ID, shared with Kafka consumers: 1 to 249 bytes of UTF-8 without control characters.'
      schema: {type: string}
      example: workers
    QueueName:
      name: queue
      in: path
      required: true
      description: The queue's name, which is also its Kafka share group ID. A consumer group cannot have the same name.
      schema: {type: string}
      example: mailers
    OffsetPath:
      name: offset
      in: path
      required: true
      description: The record's offset.
      schema: {$ref: '#/components/schemas/Offset'}
      example: 0
    ScheduleName:
      name: schedule
      in: path
      required: true
      description: The schedule's name, of 1 to 249 bytes of UTF-8 without control characters.
      schema: {type: string}
      example: morning
    MirrorName:
      name: mirror
      in: path
      required: true
      description: The mirror's name, of 1 to 128 ASCII letters, digits, dots, underscores or hyphens.
      schema: {type: string}
      example: old
    UserName:
      name: user
      in: path
      required: true
      description: The user name.
      schema: {type: string, minLength: 1, maxLength: 64}
      example: alice
    TokenID:
      name: token
      in: path
      required: true
      description: The token's ID (not its secret).
      schema: {type: string, minLength: 1, maxLength: 64}
      example: k7d2mf4qz9
    MemberPath:
      name: member
      in: path
      required: true
      description: The member ID.
      schema: {type: string}
      example: http.5f3c1c76-8f0e-4a27-9f0b-6f1f9a1f4c55
    NodePath:
      name: node
      in: path
      required: true
      description: The node ID (`--node-id`).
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
      description: The record key, as text. If both this and `Log-Key` are omitted, the key is null.
      schema: {type: string}
    RecordTimestamp:
      name: timestamp
      in: query
      description: >-
        The record's timestamp. Defaults to the node's clock. Accepts Unix milliseconds, Unix seconds with a fraction
        (`1797465600.25`), or a time in the format of a read's `from` parameter. It may be before 1970, and -1 means
        none. A positive integer with 10 digits is read as seconds, and one with 16 digits as microseconds. A record that is already older than `retention.ms` when it
        arrives is retained for `retention.ms` from its arrival.
      schema: {type: string, x-go-type: int64} # client generators mishandle an integer/string union
    Delay:
      name: delay
      in: query
      description: >-
        How long queues wait before they deliver the written records: a duration such as `90s`, `10m` or `1d12h`, or a
        number of seconds. It sets the record header `chronik-deliver-at`, and must not exceed the topic's
        `retention.ms`. Reads and consumer groups see the records immediately. In a batch or transaction, it applies to
        the records that have no `delay` or `deliver_at` field.
      schema: {type: string}
    DeliverAt:
      name: deliver_at
      in: query
      description: Like `delay`, but a time, in any format of the `timestamp` parameter. A past time means no delay.
      schema: {type: string}
    ValueSchema:
      name: schema
      in: query
      description: >-
        Encode each value, a JSON document, with this version of the topic's subject: `latest` or a version number. The
        subject is the topic's `chronik.value.schema`, or else `TOPIC-value`.
      schema: {type: string}
    KeySchema:
      name: key_schema
      in: query
      description: >-
        Encode each key, given as JSON text, with this version of the subject `TOPIC-key`: `latest` or a version number.
      schema: {type: string}
    SchemaMessage:
      name: schema_message
      in: query
      description: The Protobuf message that `schema` encodes values as. Defaults to the schema's first message.
      schema: {type: string}
    Acks:
      name: acks
      in: query
      description: >-
        When to acknowledge the write: after all in-sync replicas have synced it to disk (`all`), after the leader has
        (`leader`), or immediately with status 202 (`none`).
      schema: {type: string, enum: [all, leader, none], default: all}
    ExpectOffset:
      name: expect_offset
      in: query
      description: >-
        Write only if the first record gets this offset. Otherwise returns 412 `offset_conflict`. Requires a partition.
      schema: {$ref: '#/components/schemas/Offset'}
    ExpectKeyOffset:
      name: expect_key_offset
      in: query
      description: >-
        Write only if the key's last record has this offset, or with `-1`, only if the key has no record. Otherwise
        returns 412 `key_precondition` with `current_offset`. A key has no record once it has expired, or retention has
        deleted its records. All records of a batch must have the same key and fit into one `max.message.bytes`; they
        are stored together or not at all. If partitions were added, the write goes to the partition that has the key's
        records. With `partition`, the offset refers to that partition.
      schema: {type: integer, format: int64, minimum: -1}
    Ttl:
      name: ttl
      in: query
      description: >-
        When the key expires: a duration such as `30s`, `10m` or `1d12h`, or a number of seconds. It sets the record
        header `chronik-expires-at`. A later write of the key replaces the expiry time, or removes it if it has no `ttl`.


        On a compacted topic, the key then has no value, and the leader writes a tombstone. On any other topic, the key's
        whole history is erased, which requires the Delete permission or the topic config `chronik.key.ttl.writers`.
      schema: {type: string}
    Close:
      name: close
      in: query
      description: >-
        End the key's stream with this record, or with the last record of this batch. Followers of the key end, and
        further appends get 409 `stream_closed` until the key is erased or expires. The records of a batch must have the
        same key and fit into one `max.message.bytes`; they are stored together or not at all.
      schema: {type: boolean, default: false}
    FenceQuery:
      name: fence
      in: query
      description: >-
        Write only if the partition has this fence token. Otherwise returns 412 `fenced`. Requires a partition.
      schema: {type: string, maxLength: 255}
    LogKey:
      name: Log-Key
      in: header
      description: >-
        The record key, as text or, for arbitrary bytes, as base64 between colons (`:AAEC:`). Cannot be combined with
        `key`.
      schema: {type: string}
    LogHeader:
      name: Log-Header
      in: header
      description: >-
        A record header, as `Name=value` or `Name=:base64:`. Can be repeated. Order and case are preserved. A
        comma-separated list is split only if all its values use the `:base64:` form. If your client joins repeated
        headers, as `fetch` does, use that form or the `header` query parameter.
      schema: {type: string}
    RecordHeader:
      name: header
      in: query
      description: >-
        A record header, as `name=value` or `name=:base64:`. Can be repeated, and is never split at commas. These
        headers are stored before those from `Log-Header`. For a batch, applies only to `text/plain` and `format=value`.
      style: form
      explode: true
      schema: {type: array, items: {type: string}}
    IdempotencyKey:
      name: Idempotency-Key
      in: header
      description: >-
        Makes the write safe to retry. A retry with the same key returns 200 with the original offset and `duplicate`
        set. Reusing a key with a different body returns 422. On `…/batches`, each record is deduplicated by its
        position in the body. Keys are scoped to the user, whichever credential they use.


        A partition remembers keys for up to 24 hours, limited to the last 100,000 single records and about 4 million
        records from batches. The metric `chronik_idempotency_window_seconds` shows the current window, and the alert
        `ChronikDeduplicationWindowShort` fires if it gets short.
      schema: {type: string, minLength: 1, maxLength: 255}
    ProducerId:
      name: Producer-Id
      in: header
      description: >-
        The name of an idempotent producer, scoped to the user. Requires `Producer-Epoch`, `Producer-Seq` and a
        partition.
      schema: {type: string, minLength: 1, maxLength: 256}
    ProducerEpoch:
      name: Producer-Epoch
      in: header
      description: >-
        The epoch of this producer instance. A higher epoch fences lower ones, whose writes then return 403
        `stale_producer_epoch`.
      schema: {type: integer, format: int32, minimum: 0, maximum: 32767}
    ProducerSeq:
      name: Producer-Seq
      in: header
      description: >-
        The sequence number of the first record in the request, counted per partition from 0. A retry is reported as a
        duplicate. A gap returns 409 `sequence_gap`, as does skipping a first write that has just failed with a
        retryable error.
      schema: {type: integer, format: int32, minimum: 0, maximum: 2147483647}
    LogHop:
      name: Log-Hop
      in: header
      description: >-
        Marks a request that has already been forwarded to the leader. A node that is not the leader returns 503
        `not_leader` instead of forwarding it again.
      schema: {type: string, enum: ['1']}
    Prefer:
      name: Prefer
      in: header
      description: >-
        Optional preferences:


        - `redirect`: if another node leads the partition, return 307 with its address instead of forwarding the
        request. Requests for several partitions, or for a partition that has no leader, are still forwarded.

        - `return=minimal` (`…/batches` only): respond after the whole body with a summary that has the number of
        records written and the first 100 errors. Use it for more than a few million lines. Always applies to
        `text/plain`. With an `Idempotency-Key`, a temporary failure of any line returns 504 instead of 207, and you
        should retry the request.

        - `respond-after-body` (`…/batches` only): hold back the results of a chunked NDJSON upload until the body is
        complete. Use it behind a proxy that is not full-duplex. The header `Log-Half-Duplex: true` has the same effect.
      schema: {type: string}
    Linearizable:
      name: linearizable
      in: query
      description: >-
        Guarantee that the read sees every write acknowledged before the request was sent. The leader first confirms its
        leadership with the in-sync replicas, and returns 503 if it cannot. For a live stream, the guarantee applies to
        the start of the stream.
      allowEmptyValue: true
      schema: {type: boolean, default: false}
    From:
      name: from
      in: query
      description: >-
        Where to start: at the first record (`earliest`), after the last record (`latest`), or at the first record at or
        after a time. An absolute time looks like `2026-12-17`, `2026-12-17T10:00` or `2026-12-17 10:00:05.123`, and is
        in UTC unless followed by a zone (`Z`, `+01:00`). A time relative to now looks like `-1h30m`, `-7d` or `-2w`.
      schema: {type: string, x-go-type: Start}
      example: earliest
    Timestamp:
      name: timestamp
      in: query
      description: >-
        Start at the first record at or after this time. Accepts Unix milliseconds, Unix seconds with a fraction
        (`1797465600.25`), or a time in the format of `from`. An integer with 10 digits is read as seconds, and one with
        16 digits as microseconds.
      schema: {type: string, x-go-type: int64} # client generators mishandle an integer/string union
    Until:
      name: until
      in: query
      description: >-
        Stop each partition before its first record at or after this time, in the format of `from`. That record is
        looked up when the request arrives. A live stream also stops there, and rejects a time in the future.
      schema: {type: string}
      example: '2026-12-17T12:00'
    Cursor:
      name: cursor
      in: query
      description: >-
        The opaque cursor from the previous response. Overrides `from`, `timestamp`, `tail` and `offset`, so you can add
        it to the same URL. Send the read's bounds and filters again with each request.
      schema: {type: string, maxLength: 8192}
    KeyFilter:
      name: key
      in: query
      description: >-
        Return only records with this key, from any partition. Can be any bytes, percent-encoded. An empty value matches
        the empty key.
      allowEmptyValue: true
      schema: {type: string}
    Where:
      name: where
      in: query
      description: >-
        Return only records that match this CEL (https://cel.dev) expression, for example `json.total > 6000 &&
        headers.source == "web"`. The variables include `topic`, `partition`, `offset`, `timestamp` (Unix milliseconds),
        `key`, `value`, `json` (the value parsed as JSON, or decoded with its schema) and `headers`. At most 4 KiB.
        Records that cannot be evaluated, for example because a field is missing, are skipped, and counted in `search`
        or `Log-Search-Failed`. Use `has(json.total)` to test for a field.
      schema: {type: string}
      example: json.total > 6000
    Order:
      name: order
      in: query
      description: >-
        Merge partitions by timestamp. `time` returns the oldest records first. `newest` returns the newest first, from
        `until` or now back to the start, and cannot follow. Order within a partition takes precedence: a record with an
        earlier timestamp than its predecessor still sorts after it. By default, partitions are read round-robin.
      schema: {type: string, enum: [time, newest]}
    Tail:
      name: tail
      in: query
      description: >-
        Start this many offsets before the end of each partition, or with `key`, this many records before the key's end.
        Later pages keep the same starting point.
      schema: {type: integer, format: int64, minimum: 0, maximum: 9007199254740991}
    Limit:
      name: limit
      in: query
      description: >-
        Maximum number of records to return. A page holds at most 1,000. A stream has no upper limit and closes after
        this many records. In a search, only matching records count.
      schema: {type: integer, format: int64, minimum: 1, maximum: 9007199254740991}
    Follow:
      name: follow
      in: query
      description: >-
        Keep the response open and stream new records until the client disconnects. If `format` is omitted and `Accept`
        would select a JSON page, the response is NDJSON. Event streams always follow.
      allowEmptyValue: true
      schema: {type: boolean, default: false}
    Strict:
      name: strict
      in: query
      description: >-
        If a stream stops early (because of an error, a shutdown or a slow reader), abort the connection after the last
        line so that the HTTP client reports a failure. Always on for the formats `value`, `records`, `csv` and `recordbatch`.
      schema: {type: boolean} # no default: generated clients would send it, and older nodes reject unknown parameters
    MaxBytes:
      name: max_bytes
      in: query
      description: >-
        Approximate maximum size of the response, in bytes. At least one record is returned if any is available.
      schema: {type: integer, format: int64, minimum: 1, maximum: 10485760}
    MinBytes:
      name: min_bytes
      in: query
      description: >-
        Wait until about this many bytes are available or `wait` elapses. Requires `wait`, and applies only to pages.
      schema: {type: integer, format: int64, minimum: 1, maximum: 10485760}
    Wait:
      name: wait
      in: query
      description: >-
        How long to wait for records if none are available (long polling), in seconds or as a duration such as `500ms`.
        At most 60 seconds.
      schema: {type: string, pattern: '^[0-9.]+(ns|us|µs|ms|s|m)?$', maxLength: 20}
      example: '30'
    Isolation:
      name: isolation
      in: query
      description: >-
        `read_committed` returns only committed records. `read_uncommitted` also returns records of open and aborted
        transactions.
      schema: {type: string, enum: [read_committed, read_uncommitted], default: read_committed}
    Clamp:
      name: clamp
      in: query
      description: >-
        If the offset is outside the log, continue at the nearest end of the log instead of returning 410 or 416.
        Records that were deleted before they could be read are reported in `missed`.
      allowEmptyValue: true
      schema: {type: boolean, default: false}
    Format:
      name: format
      in: query
      description: >-
        The response format. Overrides `Accept`.


        - `json`: one page of records.

        - `ndjson`: one record per line.

        - `sse`: a live stream of server-sent events.

        - `messages`: like `sse`, with one event per record, for `EventSource.onmessage`.

        - `recordbatch`: Kafka record batches as stored. Only for reads of one partition.

        - `value`: only the values, each followed by a newline. The connection is aborted if the read fails or the node
        shuts down.

        - `records`: like `ndjson`, without any other line. The connection is aborted as for `value`.

        - `csv`: a header, and one row per record. A binary key or value is `base64:` followed by base64.
          Text that a spreadsheet would run as a formula gets an apostrophe. The
        connection is aborted as for `value`.
      schema: {type: string, enum: [json, ndjson, sse, recordbatch, value, messages, records, csv]}
    Columns:
      name: columns
      in: query
      description: >-
        With `format=csv`, up to 256 comma-separated columns. Each is `topic`, `partition`, `offset`, `timestamp`, `key`, `value`,
        `headers`, `key_encoding`, `encoding`, `schema_error`, or a field of the JSON value, such as `customer.id` or `json.key`.
        `Log-Warning` names a column that no record has, and one that hides a field of the value.
      schema: {type: string}
    Bom:
      name: bom
      in: query
      description: With `format=csv`, begin with a byte order mark, by which Excel recognizes UTF-8.
      schema: {type: boolean}
    RecordFormat:
      name: format
      in: query
      description: >-
        Set to `json` to return the whole record as JSON, regardless of the size of its key and headers. `Accept` cannot
        select this format. The `ETag` is the same as for the raw value.
      schema: {type: string, enum: [json]}
    Value:
      name: value
      in: query
      description: >-
        Set to `json` to embed values that are valid JSON in a `json` field, which replaces `value` and `encoding`. For
        a single record, requires `format=json`.


        Set to `decoded` to also convert Avro, Protobuf and JSON Schema records to JSON with their registered schema. A
        record that cannot be decoded is returned as stored, with `schema_error`. With `format=value`, and for a single
        record without `format=json`, the JSON document replaces the stored value, and `Log-Schema-Error` reports a failure.
      schema: {type: string, enum: [json, decoded]}
    TopicId:
      name: topic_id
      in: query
      description: >-
        The expected topic ID. A mismatch returns 412 `topic_id_mismatch`, which detects a topic that was deleted and
        re-created under the same name. With `topic_id`, a closed range can be cached indefinitely.
      schema: {type: string, format: uuid}
    LogAsOf:
      name: Log-As-Of
      in: header
      description: >-
        When the client got the offset in `offset`, `expect_offset`, `expect_key_offset` or `If-Match`: the `Log-As-Of`
        of that response, or a time. If the partition was rewound below the offset since, a read continues at the first
        new record and reports that in `missed`, and a write returns 412.
      schema: {type: string}
    LastEventId:
      name: Last-Event-ID
      in: header
      description: >-
        Resume an event stream after this event. Overrides the starting point in the query and carries over the
        remaining `limit`. Records deleted in the meantime are reported in the `missed` field of an initial `heartbeat`
        event. After an `end` event with the reason `limit` or `end`, the response is 204, which stops `EventSource`
        from reconnecting.
      schema: {type: string, maxLength: 8192}
    IfNoneMatch:
      name: If-None-Match
      in: header
      description: >-
        On a read, the ETags that the client has cached. A match returns 304. For a key's value that was written after a restore
        or promotion, that needs `Log-As-Of`. On a write, `*` requires that the key has no value. On an append, it follows the rules of `If-Match`.
      schema: {type: string}
    IfMatch:
      name: If-Match
      in: header
      description: >-
        Write only if the key has this ETag, exactly as the server returned it (compare-and-set). Otherwise returns 412
        `key_precondition`. A weak ETag never matches. An append needs a key, whose ETag is the offset of its last record,
        and cannot also have `expect_key_offset`.
      schema: {type: string}
    RegistrySubject:
      name: subject
      in: path
      required: true
      description: The subject, usually `TOPIC-value` or `TOPIC-key`.
      schema: {type: string}
      example: greetings-value
    RegistryVersion:
      name: version
      in: path
      required: true
      description: A version number, or `latest`.
      schema: {type: string}
      example: latest
    RegistrySchemaID:
      name: id
      in: path
      required: true
      description: The schema id.
      schema: {type: integer, format: int32, minimum: 1}
      example: 1
    RegistryGUID:
      name: guid
      in: path
      required: true
      description: The schema's GUID.
      schema: {type: string}
    RegistryDeleted:
      name: deleted
      in: query
      description: Include soft-deleted subjects and versions.
      schema: {type: boolean}
    RegistryDeletedOnly:
      name: deletedOnly
      in: query
      description: Return only soft-deleted subjects or versions.
      schema: {type: boolean}
    RegistryLatestOnly:
      name: latestOnly
      in: query
      description: Return only the latest version of each subject.
      schema: {type: boolean}
    RegistryPermanent:
      name: permanent
      in: query
      description: >-
        Remove for good what is already soft-deleted. Records cannot be decoded with a schema that no version has.
      schema: {type: boolean}
    RegistryNormalize:
      name: normalize
      in: query
      description: Compare and store the normalized form of the schema.
      schema: {type: boolean}
    RegistryVerbose:
      name: verbose
      in: query
      description: Include the reasons in `messages`.
      schema: {type: boolean}
    RegistryForce:
      name: force
      in: query
      description: Allow the mode `IMPORT` although schemas are already registered.
      schema: {type: boolean}
    RegistryDefaultToGlobal:
      name: defaultToGlobal
      in: query
      description: Return the setting that applies, instead of 404, if the subject has none of its own.
      schema: {type: boolean}
    RegistryFetchMaxID:
      name: fetchMaxId
      in: query
      description: Include `maxId`.
      schema: {type: boolean}
    RegistryFormat:
      name: format
      in: query
      description: With `serialized`, a Protobuf schema is returned as a file descriptor in base64.
      schema: {type: string}
    RegistrySubjectPrefix:
      name: subjectPrefix
      in: query
      description: Return only subjects that start with this prefix.
      schema: {type: string}
    RegistrySubjectFilter:
      name: subject
      in: query
      description: Return only this subject.
      schema: {type: string}
    RegistryMetadataKey:
      name: key
      in: query
      description: The name of a metadata property. Each needs a `value`.
      schema: {type: array, items: {type: string}}
    RegistryMetadataValue:
      name: value
      in: query
      description: The value of the property that the `key` in the same position names.
      schema: {type: array, items: {type: string}}
    RegistryOffset:
      name: offset
      in: query
      description: How many items to skip.
      schema: {type: integer, format: int32}
    RegistryLimit:
      name: limit
      in: query
      description: Maximum number of items. By default, all are returned.
      schema: {type: integer, format: int32}
  headers:
    Location:
      description: The URL of the created resource.
      schema: {type: string}
    Log-Leader:
      description: >-
        The partition's leader, as `2;url="https://host:port"` (RFC 9651). This is a hint: sending requests to that node
        avoids forwarding. `url` is omitted if unknown. A client that uses TLS, directly or through a proxy that reports
        it, never receives an `http://` URL.
      schema: {type: string, pattern: '^[0-9]+(;url="https?://[^"]+")?$'}
    Retry-After:
      description: Seconds to wait before retrying.
      required: true
      schema: {type: integer, minimum: 1}
    ETag:
      description: The version of the response. For a key, this is the offset of its record.
      schema: {type: string}
    Cache-Control:
      description: How long the response may be cached.
      schema: {type: string}
    Log-Partition:
      description: The record's partition.
      schema: {type: integer}
    Log-Offset:
      description: The record's offset.
      schema: {type: integer}
    Log-Timestamp:
      description: The record's timestamp, in Unix milliseconds.
      schema: {type: integer}
    Log-Key:
      description: >-
        The record key, as base64 between colons. Absent if the key is null. `Log-Key` and all `Log-Header` lines are
        together limited to 12 KiB and 80 lines, and the key takes priority. Over HTTP/1.0, which nginx uses by default,
        all response headers together are limited to 4 KiB.
      schema: {type: string}
    Log-Header:
      description: A record header, as `Name=:base64:`. Repeated for each header.
      schema: {type: string}
    Log-Key-Omitted:
      description: The key's size in bytes, if the key did not fit in the response headers. Use `format=json` to get it.
      schema: {type: integer}
    Log-Headers-Omitted:
      description: >-
        The number of record headers that did not fit in the response headers. Absent if all fit. Use `format=json` to
        get them.
      schema: {type: integer}
    Log-Start-Offset:
      description: The first offset of the log.
      schema: {type: integer}
    Log-High-Watermark:
      description: The offset after the last committed record.
      schema: {type: integer}
    Log-Next-Offset:
      description: >-
        The offset to continue from. A long response sends it only as a trailer, which proxies may drop. Record batches
        also contain their own offsets.
      schema: {type: integer}
    Log-Cursor:
      description: >-
        The cursor to continue from. A long response sends it only as a trailer, which proxies may drop. NDJSON also
        includes it in the last line.
      schema: {type: string}
    Log-Missed:
      description: >-
        Reports rewinds, damage, and with `clamp` deleted records, if the response format has no `missed` field. For a key, it
        names the lost ranges that may have had a newer record. Each line is one element of
        `missed` as JSON, for one partition. Gaps found after the response has started are sent in the trailer.
      schema: {type: string}
      example: '{"partition":0,"offset":100,"log_start_offset":250}'
    Log-Closed:
      description: The field `closed` of a page. A long response sends it as a trailer.
      schema: {type: boolean}
    Log-May-Be-Truncated:
      description: The field `may_be_truncated` of a page. A long response may send it as a trailer.
      schema: {type: boolean}
    Log-As-Of:
      description: >-
        The time of the cluster's latest rewind in Unix milliseconds. Absent if there was none, which equals `0`. Store it
        with an offset of the response, and send both in a later request.
      schema: {type: integer, format: int64}
    Log-Missed-Omitted:
      description: The number of additional partitions with missed records. Absent if `Log-Missed` lists them all.
      schema: {type: integer}
    Log-Schema-Id:
      description: With `value=decoded`, the ID of the schema that the body was decoded with.
      schema: {type: integer, format: int32}
    Log-Schema-Error:
      description: >-
        With `value=decoded`, why a value could not be decoded. The body has that value as stored. With `format=value`,
        it describes the first such record and starts with `TOPIC/PARTITION@OFFSET`. It is a trailer if the response has
        already started.
      schema: {type: string}
    Stream-Next-Offset:
      description: The `offset` from which to continue. It is opaque, but later offsets of a stream sort higher as strings.
      schema: {type: string}
    Stream-Up-To-Date:
      description: Is `true` if the response reaches the stream's current end.
      schema: {type: string}
    Stream-Closed:
      description: Is `true` if the stream is closed, and has no messages after `Stream-Next-Offset`.
      schema: {type: string}
    Stream-Cursor:
      description: The `cursor` of the next live read.
      schema: {type: string}
    Stream-SSE-Data-Encoding:
      description: Is `base64` for the events of a stream that is neither JSON nor text.
      schema: {type: string}
    Stream-TTL:
      description: The seconds without a read or write after which the stream is erased.
      schema: {type: integer, format: int64}
    Stream-Expires-At:
      description: When the stream is erased, in RFC 3339 format.
      schema: {type: string}
    Producer-Epoch:
      description: The producer's current epoch.
      schema: {type: integer, format: int64}
    Producer-Seq:
      description: The highest `Producer-Seq` that is stored in that epoch.
      schema: {type: integer, format: int64}
    Producer-Expected-Seq:
      description: The `Producer-Seq` that the stream would accept. It equals `Producer-Received-Seq` if the conflict has another cause.
      schema: {type: integer, format: int64}
    Producer-Received-Seq:
      description: The request's `Producer-Seq`.
      schema: {type: integer, format: int64}
    Log-Warning:
      description: >-
        A warning for which the body has no place: about an upload, the retention or TTL of a stream, the `columns` of CSV, or the `type_mismatch` of a search.
        A long response sends it as a trailer.
      schema: {type: string}
    Log-Search-Failed:
      description: >-
        With the formats `value`, `records` and `csv`, the number of records that were skipped because `where` could not be evaluated. Absent if it
        is 0, and for a signed URL. A long response sends it as a trailer.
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
      description: 'Another node leads the partition, and the request included `Prefer: redirect`.'
      headers:
        Location:
          description: The same path and query at the leader's address.
          required: true
          schema: {type: string}
        Preference-Applied:
          description: Confirms that the `Prefer` header was applied (RFC 7240).
          required: true
          schema: {type: string, const: redirect}
        Log-Leader: {$ref: '#/components/headers/Log-Leader'}
    RecordProduced:
      description: The record was stored with the durability that `acks` requested.
      headers:
        Log-Leader: {$ref: '#/components/headers/Log-Leader'}
        Location: {$ref: '#/components/headers/Location'}
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Produced'}
          example: {partition: 0, offset: 42, timestamp: 1767225600000, duplicate: false}
    RecordRepeated:
      description: The request is a duplicate. The response has the result of the original request.
      headers:
        Log-Leader: {$ref: '#/components/headers/Log-Leader'}
        Location: {$ref: '#/components/headers/Location'}
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Produced'}
          example: {partition: 0, offset: 42, timestamp: 1767225600000, duplicate: true}
    RecordAccepted:
      description: With `acks=none`, the record was accepted into memory. The response has no offset.
      headers:
        Log-Leader: {$ref: '#/components/headers/Log-Leader'}
      content:
        application/json:
          schema: {$ref: '#/components/schemas/Accepted'}
          example: {partition: 0}
    StreamOver:
      description: >-
        The event stream identified by `Last-Event-ID` has already reached its `limit`, `end` or `until`, or the end of
        a closed key. Do not reconnect. To read further, pass the event ID as `cursor`.
    NotModified:
      description: The client's cached response is still current.
      headers:
        Log-Leader: {$ref: '#/components/headers/Log-Leader'}
        ETag: {$ref: '#/components/headers/ETag'}
    Problem400:
      description: The request is invalid. `detail` identifies the problem.
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem401:
      description: The credentials are missing, invalid or expired.
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem403:
      description: >-
        The request was denied because of a missing permission, a reserved name, a disallowed origin (CORS), an unknown
        `Host` or a stale producer epoch.
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem404:
      description: The resource, such as a topic, partition, key or record, does not exist.
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem408:
      description: The request body did not arrive in time.
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem409:
      description: The request conflicts with the current state of the resource.
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem410:
      description: The records at this offset were deleted. In a read of records, `log_start_offset` is the first available offset.
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem412:
      description: A precondition failed. For a condition on an offset or key, `current_offset` has the current value.
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem406:
      description: None of the media types in `Accept` is available.
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem413:
      description: The request body exceeds the size limit, before or after decompression.
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem415:
      description: The `Content-Type` or `Content-Encoding` is not supported.
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem416:
      description: 'The offset is beyond the end of the log.'
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem422:
      description: A record does not match its schema, or the `Idempotency-Key` was already used with a different body.
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem429:
      description: A quota or a limit on concurrent work was exceeded. Retry after `Retry-After` seconds.
      headers:
        Retry-After: {$ref: '#/components/headers/Retry-After'}
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem500:
      description: An internal error occurred.
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem501:
      description: The request is for a fork or a subscription, which are not supported.
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem503:
      description: >-
        The service is temporarily unavailable: there is no leader or controller, too few replicas are in sync, or the
        node is shutting down.
      headers:
        Retry-After: {$ref: '#/components/headers/Retry-After'}
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem504:
      description: The request timed out. It may or may not have been applied.
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    Problem507:
      description: The disk is full. Reads still work.
      content:
        application/problem+json:
          schema: {$ref: '#/components/schemas/Problem'}
    RegistryFailure:
      description: >-
        An error of the schema registry. The status is 404 for something unknown, 409 for an incompatible schema, and 422
        for invalid input or a change that the mode forbids. Other statuses mean what they do under `/v1`.
      content:
        application/vnd.schemaregistry.v1+json:
          schema: {$ref: '#/components/schemas/RegistryError'}
          example: {error_code: 40401, message: Subject 'greetings-value' not found.}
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
        Newline-delimited JSON, with one object per line.


        A read returns `Record` objects. A live stream sends `{"heartbeat":{…}}` after at most 15 seconds of inactivity,
        and any search sends it every second. The last line is either `{"error":Problem}` or `{"end":{…}}`, which has
        the position to resume from and a `reason`: `tail`, `end`, `limit`, `closed`, `shutdown` or `slow_reader`. A
        stream with neither was truncated. In a read by key, these lines can have `closed` and `may_be_truncated`.


        A batch write takes `BatchRecord` objects and returns one `BatchResultItem` for each. Errors include their
        `line` number. A final `{"error":Problem}` without `line` means that the rest of the body was not read.
    EventStream:
      type: string
      description: >-
        Server-sent events. An event's `id` is the position to resume from. The event types are:


        - `records`: a `RecordPage` or `TopicPage` with an array of records. `partitions` lists only the partition that
        they came from. With `format=messages`, each record is instead sent as an unnamed event whose data is a
        `Record`.

        - `heartbeat`: the same page without records, sent after at most 15 seconds of inactivity.

        - `end`: like `heartbeat`, with a `reason`: `end`, `limit`, `closed`, `shutdown` or `slow_reader`. After
        `shutdown` or `slow_reader`, reconnect to continue.

        - `error`: a `Problem`. Also used for retryable failures at the start of the stream.
    TopicSpec:
      type: object
      additionalProperties: false
      required: [name]
      properties:
        name:
          type: string
          description: >-
            The topic name: 1 to 249 characters from `a-z`, `A-Z`, `0-9`, `.`, `_` and `-`. Cannot be `.` or `..`. The
            names `__consumer_offsets`, `__transaction_state`, `__share_group_state`, `__webhook_history` and
            `__cluster_metadata` are reserved.
          examples: [orders]
        partitions:
          type: integer
          format: int32
          minimum: 1
          description: The number of partitions. Defaults to the node's `--default-partitions`.
        replication_factor:
          type: integer
          format: int32
          minimum: 1
          maximum: 32767
          description: >-
            The number of replicas per partition. Defaults to the cluster's default, which grows with the number of
            nodes up to 3.
        configs: {$ref: '#/components/schemas/Configs'}
        validate_only: {type: boolean, description: 'If true, only check the request. The status is then 200.'}
    TopicSettings:
      type: object
      additionalProperties: false
      properties:
        partitions: {type: integer, format: int32, minimum: 1}
        replication_factor: {type: integer, format: int32, minimum: 1, maximum: 32767}
        configs: {$ref: '#/components/schemas/Configs'}
        validate_only: {type: boolean, description: 'If true, only check the request. The status is then 200.'}
    TopicPatch:
      type: object
      additionalProperties: false
      required: [configs]
      properties:
        configs:
          type: object
          description: The configs to change. A null value resets a config to its default.
          additionalProperties: {type: [string, 'null']}
        validate_only: {type: boolean, description: 'If true, only check the request, and return the topic as it is.'}
    Configs:
      type: object
      description: Topic configs, using Kafka's names. All values are strings.
      additionalProperties: {type: string}
      examples: [{retention.ms: '604800000', cleanup.policy: compact}]
    Topic:
      type: object
      required: [id, name, partitions, replication_factor, configs, internal, created_at]
      properties:
        id: {type: string, format: uuid, description: The topic's unique ID. It never changes.}
        name: {type: string}
        partitions: {type: integer, format: int32}
        replication_factor:
          type: integer
          format: int32
          description: The number of replicas of each partition. If reassignments have made them differ, the largest number.
        automatic_replication:
          type: boolean
          description: True if nobody has chosen `replication_factor`, so that it grows with the cluster. Otherwise absent.
        uneven_replication:
          type: boolean
          description: True if some partitions have fewer replicas than `replication_factor`. Otherwise absent.
        configs:
          type: object
          description: The configs that were set explicitly.
          additionalProperties: {type: string}
        configs_hidden:
          type: boolean
          description: In a list, true if `configs` is empty because the caller lacks DescribeConfigs. Otherwise absent.
        internal: {type: boolean, description: Whether this is an internal topic managed by Chronik.}
        created_at: {type: string, format: date-time}
        effective_configs:
          type: array
          description: Every config with its effective value. Present only when you get or update a topic.
          items: {$ref: '#/components/schemas/ConfigEntry'}
        write_rules: {$ref: '#/components/schemas/WriteRules'}
        stats: {$ref: '#/components/schemas/TopicStats'}
        warnings:
          type: array
          items: {type: string}
          description: >-
            Present in the response to a change that deletes records, maps keys to other partitions or lowers durability.
            Also returned with `validate_only`.
    TopicStats:
      type: object
      description: A topic's size, summed over its partitions. Present only in a topic list with `stats=true`.
      required: [records, bytes, unavailable_partitions]
      properties:
        records:
          type: integer
          format: int64
          description: >-
            The number of offsets from the log start offset to the high watermark. Includes transaction markers and
            records that compaction has removed.
        bytes: {type: integer, format: int64, description: The size of the leaders' logs. Followers are not counted.}
        high_watermark_sum:
          type: integer
          format: int64
          description: >-
            The sum of the partitions' high watermarks. Deleting records does not lower it, so its growth is the write
            rate. Absent unless every partition reported its high watermark.
        remote_bytes:
          type: integer
          format: int64
          description: The size of the records in tiered storage, including those that are also on the disks. Absent if there are none.
        unavailable_partitions:
          type: integer
          format: int32
          description: >-
            The number of partitions that are missing from the sums because they have no leader, or the leader did not
            respond within one second or runs an older release.
    WriteRules:
      type: object
      description: >-
        Returned instead of `effective_configs` if the caller has the Write permission on the topic but not
        DescribeConfigs.
      required: [partitioner, max_message_bytes, compacted]
      properties:
        partitioner: {type: string, description: The value of `chronik.partitioner`.}
        max_message_bytes: {type: integer, format: int64, description: 'Maximum size of a record batch, in bytes.'}
        compacted: {type: boolean, description: 'Whether the topic is compacted. If so, every record requires a key.'}
        validated: {type: boolean, description: True if the topic validates records against schemas. Otherwise absent.}
    ConfigEntry:
      type: object
      required: [name, value, default, is_default]
      properties:
        name: {type: string}
        value: {type: string}
        default: {type: string}
        is_default: {type: boolean}
        description: {type: string, description: What the config does., x-go-type-skip-optional-pointer: true}
    TopicList:
      type: object
      required: [topics]
      properties:
        topics:
          type: array
          items: {$ref: '#/components/schemas/Topic'}
        next_page_token:
          type: string
          description: Pass as `page_token` to get the next page. Absent on the last page.
    AddPartitions:
      type: object
      additionalProperties: false
      required: [count]
      properties:
        count: {type: integer, format: int32, minimum: 1, description: The new total number of partitions.}
        force:
          type: boolean
          default: false
          description: Add partitions to a compacted topic even though keys may then map to different partitions.
        validate_only: {type: boolean, description: 'If true, only check the request, and return the topic as it is.'}
    TopicReplication:
      type: object
      additionalProperties: false
      required: [replication_factor]
      properties:
        replication_factor: {type: integer, format: int32, minimum: 1, description: The number of replicas of each partition.}
        throttle_bytes_per_second: {$ref: '#/components/schemas/Throttle'}
        validate_only: {type: boolean, description: 'If true, only check the request, and return the topic as it is.'}
    Partition:
      type: object
      required: [partition, leader, leader_epoch, replicas, isr]
      properties:
        partition: {type: integer, format: int32}
        leader: {type: integer, format: int32, description: 'The leader''s node ID, or 0 if there is no leader.'}
        leader_epoch: {type: integer, format: int32}
        partition_epoch: {type: integer, format: int32}
        replicas:
          type: array
          items: {type: integer, format: int32}
          description: The IDs of the nodes that hold a replica. The first is the preferred leader.
        isr: {type: array, items: {type: integer, format: int32}, description: The in-sync replicas (ISR).}
        eligible:
          type: array
          items: {type: integer, format: int32}
          description: >-
            Replicas that are not in sync but have all acknowledged records and can be elected leader. Absent if there
            are none.
        waiting_for:
          type: array
          items: {type: integer, format: int32}
          description: >-
            Present while the partition is offline because a restarted replica must compare its log with those on these
            nodes before it leads. Start them, or run an unclean election.
        target:
          type: array
          items: {type: integer, format: int32}
          description: The replicas after the current reassignment completes. Absent if none is in progress.
        under_spread:
          type: boolean
          description: >-
            Whether the replicas are in fewer racks than they could be. Present only in the list of a topic's
            partitions, and absent during a reassignment or if no node has a rack.
        log_start_offset: {$ref: '#/components/schemas/Offset'}
        high_watermark: {$ref: '#/components/schemas/Offset'}
        last_stable_offset: {$ref: '#/components/schemas/Offset'}
        bytes: {type: integer, format: int64, description: 'The partition''s size on this node''s disk, in bytes.'}
        local_start_offset:
          type: integer
          format: int64
          description: >-
            The first offset on the leader's disk. Earlier records are read from the object store. This field and the
            next two are present only for a tiered topic.
        remote_end_offset: {type: integer, format: int64, description: The first offset that is not in tiered storage yet.}
        remote_bytes:
          type: integer
          format: int64
          description: The size of the records in tiered storage, including those that are also on the disks.
        warnings:
          type: array
          items: {type: string}
          description: Present in the response to a reassignment that leaves fewer replicas.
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
            If the request has `timestamp`, the offset of the first record at or after that time, or the high watermark
            if there is none.
        timestamp:
          type: integer
          format: int64
          description: The timestamp of the record at `offset`, in Unix milliseconds. Absent if there is no such record.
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
        topic: {type: string, description: The topic name. Present in reads of several topics.}
        partition: {type: integer, format: int32}
        offset: {$ref: '#/components/schemas/Offset'}
        timestamp: {type: integer, format: int64, description: 'The record''s timestamp, in Unix milliseconds.'}
        key: {type: [string, 'null']}
        key_encoding: {$ref: '#/components/schemas/Encoding'}
        value: {type: [string, 'null'], description: 'The record''s value, or null for a tombstone.'}
        encoding: {$ref: '#/components/schemas/Encoding'}
        json:
          description: >-
            The value as a JSON document. Present if the request has `value=json` and the value is valid JSON, or
            `value=decoded` and the value is valid JSON or was decoded.
        schema_id: {type: integer, format: int32, description: The ID of the schema that `json` was decoded with.}
        schema_error: {type: string, description: Why the value could not be decoded. It is in `value` as stored.}
        key_json: {description: 'The decoded key, if it has a schema ID. `key` has the key as stored.'}
        key_schema_id: {type: integer, format: int32, description: The ID of the schema that `key_json` was decoded with.}
        key_schema_error: {type: string, description: Why a key with a schema ID could not be decoded.}
        headers:
          type: array
          items: {$ref: '#/components/schemas/Header'}
    Search:
      type: object
      description: The progress of a search since the start of this request.
      required: [scanned_records, scanned_bytes, left_records, failed]
      properties:
        scanned_records: {type: integer, format: int64}
        scanned_bytes: {type: integer, format: int64, description: 'The stored size of the scanned batches, in bytes.'}
        left_records: {type: integer, format: int64, description: Approximate number of records left to scan.}
        failed:
          type: integer
          format: int64
          description: The number of records that were skipped because the expression could not be evaluated.
        first_failure: {type: string, description: The first skipped record and the reason.}
        type_mismatch:
          type: string
          description: >-
            The first record whose result would differ if a string equaled the number or boolean that it spells, as `"2"` and 2.
            A JSON page also has it in `warnings`.
    Missed:
      type: array
      description: >-
        Ranges of offsets that were deleted before this read or group reached them. Reading continues after each range.
        A range counts offsets, not records: it may have held only aborted records or transaction markers.
        An element with `rewound_from` reports a rewind instead, and its range is empty.
      items:
        type: object
        required: [partition, offset, log_start_offset]
        properties:
          topic: {type: string, description: The topic name. Present in polls and in reads of several topics.}
          partition: {type: integer, format: int32}
          damaged: {type: boolean, description: Present if the records were lost to damage. Earlier records may still exist.}
          offset: {type: integer, format: int64, description: The first missing offset.}
          log_start_offset: {type: integer, format: int64, description: The offset at which the read continued.}
          rewound_from:
            type: integer
            format: int64
            description: >-
              The reader's former position. A recovery, a restore or a forced promotion has lost the records from `offset`
              up to it, and new records get their offsets. The read continued at the first of them.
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
        cursor: {type: string, description: Pass as `cursor` to continue the read.}
        more: {type: boolean, description: Whether more records were available when the page was created.}
        search: {$ref: '#/components/schemas/Search'}
        missed: {$ref: '#/components/schemas/Missed'}
        closed: {$ref: '#/components/schemas/Closed'}
        may_be_truncated: {$ref: '#/components/schemas/MayBeTruncated'}
        warnings: {type: array, items: {type: string}, description: Present if the search has a `type_mismatch`.}
    Closed:
      type: boolean
      description: Present in a read by key that has reached the end of a closed stream.
    MayBeTruncated:
      type: boolean
      description: >-
        Present in a read of a key's history from its beginning, if retention, a trim, compaction or expiry may have removed
        a part of it. A later page has it if the key was erased since the previous page.
    Erasure:
      type: object
      required: [id, url, topic, state, requested_at, due_at, remaining]
      properties:
        id: {type: string}
        url: {type: string, description: The path of the progress.}
        topic: {type: string}
        state: {type: string, enum: [pending, done], description: 'The state is `done` once `remaining` is empty.'}
        requested_at: {type: string, format: date-time}
        due_at:
          type: string
          format: date-time
          description: When the records leave all running replicas and standbys, and tiered storage, at the latest.
        remaining:
          type: array
          items: {$ref: '#/components/schemas/ErasureHolder'}
        warnings: {type: array, items: {type: string}}
    ErasureHolder:
      type: object
      description: A place that may still have the erased records.
      required: [kind, detail]
      properties:
        kind: {type: string, description: '`replica`, `tiered_storage`, `backup`, `restore_points`, `standby` or `queue`.'}
        partition: {type: integer, format: int32}
        node: {type: integer, format: int32}
        name: {type: string, description: The name of a standby or a queue.}
        until: {type: string, format: date-time, description: 'When the records leave it, if that is known.'}
        detail: {type: string}
    PartitionPosition:
      type: object
      required: [partition, next_offset, high_watermark, log_start_offset]
      properties:
        topic: {type: string, description: The topic name. Present in reads of several topics.}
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
        cursor: {type: string, description: Pass as `cursor` to continue the read.}
        more: {type: boolean, description: Whether more records were available when the page was created.}
        search: {$ref: '#/components/schemas/Search'}
        missed: {$ref: '#/components/schemas/Missed'}
        closed: {$ref: '#/components/schemas/Closed'}
        may_be_truncated: {$ref: '#/components/schemas/MayBeTruncated'}
        warnings:
          type: array
          items: {type: string}
          description: >-
            Present if compaction can make the next page skip records, because the topic has too many partitions for a
            cursor to hold their offsets, or if the search has a `type_mismatch`.
        partitions:
          type: array
          items: {$ref: '#/components/schemas/PartitionPosition'}
    BatchRecord:
      type: object
      description: >-
        A record to write. Records returned by a read are accepted unchanged. If `offset` is present, `topic`,
        `partition` and `offset` describe the record's source, not its destination, and `timestamp` is preserved
        exactly.


        Set either `value` or `json`. If both are present, exactly one must be null, and that one is ignored.
      additionalProperties: false
      properties:
        key: {type: [string, 'null']}
        key_encoding: {$ref: '#/components/schemas/Encoding'}
        value:
          description: >-
            The record's value. A string is stored as text, or decoded from base64 according to `encoding`. Null writes
            a tombstone. Any other JSON value is stored as compact JSON text.
          x-go-type: '*string'
          x-go-type-skip-optional-pointer: true
          x-omitempty: false
        json:
          description: The value as any JSON document, including a string or null. It is stored as JSON text.
          x-go-type-skip-optional-pointer: true
        encoding: {$ref: '#/components/schemas/Encoding'}
        headers:
          type: array
          items: {$ref: '#/components/schemas/Header'}
        timestamp:
          type: integer
          format: int64
          description: >-
            The record's timestamp, in Unix milliseconds. It is negative before 1970, and -1 means none. Unless the record
            has an `offset`, a positive integer with 10 digits is read as seconds, and one with 16 digits as microseconds.
            The server also accepts seconds with a fraction. An invalid timestamp rejects only its record, unless a JSON
            batch has `expect_offset` or `Producer-Seq`.
        partition: {type: integer, format: int32, minimum: 0, maximum: 2147483647}
        topic: {type: string, description: The topic that the record was read from. Allowed only with `offset`.}
        offset: {$ref: '#/components/schemas/Offset'}
        key_json:
          description: The key as any JSON document. It applies if `key` is absent or the request has `key_schema`.
        schema_id: {type: integer, format: int32, description: From a decoded read. Allowed only with `offset`.}
        schema_error: {type: string, description: From a decoded read. Allowed only with `offset`.}
        key_schema_id: {type: integer, format: int32, description: From a decoded read. Allowed only with `offset`.}
        key_schema_error: {type: string, description: From a decoded read. Allowed only with `offset`.}
        delay:
          type: string
          description: As the query parameter `delay`, for this record. The server also accepts a number of seconds.
        deliver_at:
          type: string
          description: As the query parameter `deliver_at`, for this record. The server also accepts a number.
    BatchDocument:
      type: object
      description: A `BatchRecord` with `json`. Use `BatchRecord` in new code.
      deprecated: true
      x-deprecated-reason: Batch takes a BatchRecord, which has the same fields.
      additionalProperties: false
      required: [json]
      properties:
        key: {type: [string, 'null']}
        key_encoding: {$ref: '#/components/schemas/Encoding'}
        json: {description: The value as a JSON document.}
        headers:
          type: array
          items: {$ref: '#/components/schemas/Header'}
        timestamp: {type: integer, format: int64}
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
        failed: {type: integer, format: int32, description: The number of records that failed.}
        written:
          type: integer
          format: int64
          description: The number of records written. Present only in a summary response (`return=minimal`).
        missing_keys:
          type: integer
          format: int64
          description: The number of records written without a key because they lack the `key_field`. Absent if it is 0.
        warnings:
          type: array
          items: {type: string}
          description: >-
            Present if the body had no record, or was written as one record but looks like a file name or a file without its
            line breaks. Also present if a conditional append begins a history that retention or compaction will cut.
    BatchResultItem:
      type: object
      description: The position of a stored record or record batch, or the error that it failed with.
      properties:
        partition: {type: integer, format: int32}
        offset: {$ref: '#/components/schemas/Offset'}
        last_offset: {type: integer, format: int64, description: The last offset of a Kafka record batch.}
        timestamp: {type: integer, format: int64}
        duplicate: {type: boolean}
        error: {$ref: '#/components/schemas/Problem'}
        line:
          type: integer
          format: int64
          description: The line number in a line-based body, starting at 1. Present only with `error`.
        index:
          type: integer
          format: int32
          description: The index in `records` or in an array of events, starting at 0. Present only with `error`, in a summary or for an event.
    Produced:
      type: object
      required: [partition, offset, timestamp, duplicate]
      properties:
        partition: {type: integer, format: int32}
        offset: {$ref: '#/components/schemas/Offset'}
        timestamp: {type: integer, format: int64, description: 'The record''s timestamp, in Unix milliseconds.'}
        duplicate: {type: boolean, description: Whether an earlier request already wrote this record.}
        warnings:
          type: array
          items: {type: string}
          description: Present if a conditional append begins a history that retention or compaction will cut.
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
        token: {type: string, maxLength: 255, description: The new fence token. An empty string removes the fence.}
        expect:
          type: [string, 'null']
          maxLength: 255
          description: >-
            The expected current token, or an empty string to expect none. A mismatch returns 412 `fenced`. If omitted,
            any current token is replaced.
    TransactionRequest:
      type: object
      additionalProperties: false
      properties:
        id:
          type: string
          minLength: 1
          maxLength: 249
          description: >-
            An idempotency key for the transaction, scoped to the user. Without it or an `Idempotency-Key` header, the
            request is not safe to retry.
        produce:
          type: array
          minItems: 1
          items: {$ref: '#/components/schemas/TransactionRecord'}
        commit: {$ref: '#/components/schemas/TransactionCommit'}
    TransactionRecord:
      type: object
      description: A `BatchRecord` with its destination topic.
      additionalProperties: false
      required: [topic]
      properties:
        topic: {type: string}
        key: {type: [string, 'null']}
        key_encoding: {$ref: '#/components/schemas/Encoding'}
        value: {description: See `BatchRecord`.}
        json: {description: See `BatchRecord`.}
        key_json: {description: See `BatchRecord`.}
        encoding: {$ref: '#/components/schemas/Encoding'}
        headers:
          type: array
          items: {$ref: '#/components/schemas/Header'}
        timestamp: {type: integer, format: int64}
        partition: {type: integer, format: int32, minimum: 0, maximum: 2147483647}
        delay: {type: string, description: See `BatchRecord`.}
        deliver_at: {type: string, description: See `BatchRecord`.}
    TransactionCommit:
      type: object
      description: >-
        The offsets to commit: either the `ack` from a poll, or explicit `offsets` for a `group` that has no members.
      additionalProperties: false
      properties:
        ack: {type: string}
        ack_records:
          type: integer
          format: int64
          minimum: 0
          description: Acknowledge only this many records from the start of the response that `ack` came from.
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
        duplicate:
          type: boolean
          description: >-
            Whether an earlier request already committed this transaction. If so, `records` has the original positions.
        visible:
          type: boolean
          description: >-
            Whether every partition has received the commit. If false, the remaining partitions receive it as soon as
            they are reachable. Readers see the records once older transactions in the same partitions have also
            finished.
        records:
          type: array
          description: The positions of the records, in request order.
          items: {$ref: '#/components/schemas/TransactionPlace'}
    TransactionStatus:
      type: object
      required: [state, changed]
      properties:
        state:
          type: string
          enum: [in_progress, committed]
          x-enum-varnames: [RequestInProgress, RequestCommitted]
        changed:
          type: integer
          format: int64
          description: When the transaction started or was committed, in Unix milliseconds.
        owner:
          type: string
          description: >-
            The principal that sent the transaction. Absent if it was anonymous or started before all nodes stored
            owners.
        records:
          type: array
          description: The positions of the records, in request order. Present once the transaction is committed.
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
        next_page_token:
          type: string
          description: Pass as `page_token` to get the next page. Absent on the last page.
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
        timeout_ms:
          type: integer
          format: int64
          description: How long a transaction may stay open before it is aborted, in milliseconds.
        started: {type: integer, format: int64, description: 'When the open transaction started, in Unix milliseconds.'}
        changed: {type: integer, format: int64, description: 'When the ID was last used, in Unix milliseconds.'}
        coordinator: {type: integer, format: int32, description: The node ID of the transaction coordinator.}
        partitions:
          type: array
          description: The partitions in the open transaction. Not included in lists.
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
        next_page_token:
          type: string
          description: Pass as `page_token` to get the next page. Absent on the last page.
    Login:
      type: object
      required: [principal, roles, enforced, accounts]
      properties:
        principal:
          type: string
          description: '`User:NAME`, `Root:file`, or `User:ANONYMOUS` for an unauthenticated caller.'
        roles: {type: array, items: {type: string}}
        token: {type: string, description: The ID of the token that authenticated the request.}
        expires_at: {type: string, format: date-time}
        enforced: {type: boolean, description: Whether this node requires authentication and applies ACLs.}
        accounts: {type: boolean, description: Whether the cluster has user accounts to log in with.}
    # In Go, openapi-generator names the constructor of Login NewLogin, so no schema can have that name. `title` and
    # `x-go-name` keep the released type names in other generators. The same applies to CreatedUser and IssuedToken.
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
        authorization_endpoint: {type: string, description: The URL of the identity provider's login page.}
        client_id: {type: string}
        scope: {type: string, example: openid profile email}
    OIDCCode:
      type: object
      additionalProperties: false
      required: [code, code_verifier, redirect_uri]
      properties:
        code: {type: string, minLength: 1, maxLength: 8192}
        code_verifier:
          type: string
          minLength: 43
          maxLength: 128
          description: The PKCE code verifier for the challenge.
        redirect_uri:
          type: string
          minLength: 1
          maxLength: 2048
          description: The redirect URI that was sent with the challenge.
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
        The origin of the password: generated by Chronik (`made`), chosen by a person (`chosen`), or not set (`none`). A
        chosen password may be guessable from a stolen backup.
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
        password: {type: string, maxLength: 256, description: The password. At least 12 characters.}
        no_password:
          type: boolean
          description: Create the user without a password. The user can authenticate with API tokens only.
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
        password: {type: string, description: The generated password. It cannot be retrieved later.}
    PasswordChange:
      type: object
      additionalProperties: false
      properties:
        old_password:
          type: string
          maxLength: 256
          description: The current password. Required when users change their own.
        password: {type: string, maxLength: 256}
        validate_only:
          type: boolean
          description: If true, only check the request and report `unchanged`. This needs the same permission as a change, and a mismatch is audited.
    NewPassword:
      type: object
      properties:
        password: {type: string, description: The generated password. It cannot be retrieved later.}
        unchanged: {type: boolean, description: True if the user already had this password. Otherwise absent.}
    Grant:
      type: object
      additionalProperties: false
      required: [operations, type, name]
      properties:
        operations: {type: array, minItems: 1, maxItems: 16, items: {type: string}}
        type: {type: string, description: 'The resource type: `Topic`, `Group`, `Cluster` or `TransactionalId`.'}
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
        expires_at: {type: string, format: date-time, description: When the token expires. Absent if it never does.}
    TokenList:
      type: object
      required: [tokens]
      properties:
        tokens: {type: array, items: {$ref: '#/components/schemas/Token'}}
    TokenSpec:
      type: object
      additionalProperties: false
      properties:
        owner:
          type: string
          maxLength: 64
          description: The user who owns the token. Defaults to the caller. Only administrators can name another user.
        note: {type: string, maxLength: 249}
        scope:
          type: array
          maxItems: 100
          items: {$ref: '#/components/schemas/Grant'}
          description: Limits the token to these permissions. If omitted, the token has all its owner's permissions.
        expires_in_seconds:
          type: integer
          format: int64
          minimum: 0
          description: The token's lifetime, in seconds. Defaults to 90 days. With 0, the token never expires.
    IssuedToken:
      title: NewToken
      x-go-name: NewToken
      type: object
      required: [id, token]
      properties:
        id: {type: string}
        token: {type: string, description: The token's secret. It cannot be retrieved later.}
        expires_at: {type: string, format: date-time}
    SignedURLSpec:
      type: object
      additionalProperties: false
      required: [topic]
      properties:
        topic: {type: string, description: 'The topic. It need not exist yet, except for `get_job`.'}
        operation:
          type: string
          enum: [read, follow, get_key, write, get_job, read_stream, write_stream]
          description: >-
            `read` (the default) allows pages and streams of records. `follow` allows the same, and its URL has
            `format=messages` for `EventSource`. `get_key` allows reading the current value of `key` in a compacted topic.
            `write` allows writing single records. `get_job` allows waiting for the job at `partition` and `offset` in `queue`,
            and reading its state, progress, result and last error. `read_stream` allows reading and following the Durable Stream
            named `key`, and `write_stream` allows appending to it and closing it.
        partition: {type: integer, format: int32, minimum: 0, description: Allow only this partition.}
        key: {type: string, minLength: 1, description: Allow only the records with this key. A write gets this key.}
        where:
          type: string
          maxLength: 4096
          description: For `read` and `follow`, allow only the records for which this CEL expression is true.
        schema:
          type: string
          description: For `write`, encode the values with this version of the topic's schema, or `latest`.
        keep_headers:
          type: array
          maxItems: 16
          items: {type: string}
          description: For `write`, store these request headers in the record, with their names in lower case.
        idempotency_header:
          type: string
          description: >-
            For `write`, use this request header as the `Idempotency-Key`, and store it like those of `keep_headers`. A request
            without it is rejected.
        success_status:
          type: integer
          format: int32
          minimum: 200
          maximum: 204
          description: >-
            For `write`, the status of every successful response, also for a duplicate: 200, 201, 202 or 204, which has no body.
            Use 200 for a sender that retries after any other status.
        expires_in_seconds:
          type: integer
          format: int64
          minimum: 1
          maximum: 316224000
          description: The URL's lifetime, in seconds. Defaults to an hour.
        queue: {type: string, description: 'For `get_job`, the queue.'}
        offset: {type: integer, format: int64, minimum: 0, description: "For `get_job`, the offset of the job's record."}
    SignedURL:
      type: object
      required: [url, path, expires_at]
      properties:
        url: {type: string, description: 'The signed URL, with the scheme and `Host` of this request.'}
        path: {type: string, description: The path and query of the URL. They are valid at every node.}
        expires_at:
          type: string
          format: date-time
          description: When the URL expires. This is earlier than requested if the caller's token or certificate expires first.
        warnings:
          type: array
          items: {type: string}
          description: >-
            Present if `key`, `where` or `partition` was null, and so does not restrict the URL, if `key` or `where` was not
            UTF-8, or if the URL expires earlier than `expires_in_seconds` asks.
    PatternType:
      type: string
      description: >-
        Whether `name` matches exactly (`literal`) or as a prefix (`prefixed`). The literal name `*` matches all
        resources.
      enum: [literal, prefixed]
    ACL:
      type: object
      additionalProperties: false
      required: [principal, operation, type, name]
      properties:
        principal:
          type: string
          maxLength: 249
          description: '`User:NAME`, `Role:NAME`, or `User:*` for all authenticated users.'
        operation:
          type: string
          description: >-
            A Kafka operation name: `All`, `Read`, `Write`, `Create`, `Delete`, `Alter`, `Describe`, `DescribeConfigs`
            or `AlterConfigs`.
        type: {type: string, description: 'The resource type: `Topic`, `Group`, `Cluster` or `TransactionalId`.'}
        name: {type: string, minLength: 1, maxLength: 249}
        pattern: {$ref: '#/components/schemas/PatternType'}
        host: {type: string, maxLength: 64, description: Restricts the ACL to this client address.}
        deny: {type: boolean, description: Whether the ACL denies the operation. A deny ACL overrides all allow ACLs.}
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
          description: The client's IP address. If omitted, ACLs restricted to an address are ignored.
        roles:
          type: array
          maxItems: 256
          items: {type: string, maxLength: 256}
          description: Roles to assume in addition to the user's stored roles, such as `oidc:GROUP`.
    ACLAnswer:
      type: object
      required: [allowed]
      properties:
        allowed: {type: boolean, description: Whether a node that applies ACLs would allow the operation.}
        reason: {type: string, description: 'Why the operation is denied: `login`, `acl`, `deny_acl` or `scope`.'}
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
        refusals_dropped:
          type: integer
          format: int64
          description: The number of entries dropped from `refusals` because the list was full.
        node_id: {type: integer, format: int32, description: The node that recorded `refusals`.}
        warnings:
          type: array
          items: {type: string}
          description: Problems that require an administrator, each with its remedy.
    Refusal:
      type: object
      required: [principal, operation, type, name, host, last_at, count]
      properties:
        principal: {type: string}
        operation:
          type: string
          description: >-
            Together with `type` and `name`, the missing permission. All three are empty if no permission is missing.
        type: {type: string}
        name: {type: string}
        host: {type: string}
        last_at: {type: string, format: date-time}
        count: {type: integer, format: int64}
        reason:
          type: string
          description: >-
            Why the request was denied: `login`, `credentials`, `revoked`, `acl`, `deny_acl`, `scope`, `admin`,
            `signed_url`, `filtered` or `other`.
        token: {type: string, description: The ID of the client's token.}
        protocol: {type: string, description: '`http` or `kafka`.'}
        request: {type: string, description: 'The route or Kafka API of the latest occurrence, if known.'}
        served:
          type: boolean
          description: Whether the node served the request only because it does not enforce security.
        advice:
          type: string
          description: How to make the request succeed. Ends with a command to run, if one applies.
    Quota:
      type: object
      required: [limits]
      properties:
        user:
          type: string
          description: >-
            The user name, or `<default>` for all users without their own quota. Absent if the quota is not tied to a
            user.
        client_id:
          type: string
          description: 'The client ID: `client.id` for Kafka clients, or the `Log-Client-Id` header over HTTP.'
        limits:
          type: object
          description: >-
            Per-second limits: `producer_byte_rate`, `consumer_byte_rate`, `controller_mutation_rate` and
            `request_rate`.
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
        protocol_type:
          type: string
          description: '`consumer` for a group that reads topics. Empty until the first member joins.'
        members:
          type: integer
          format: int32
          description: The number of members. This and the following fields require `lag=true`.
        topics:
          type: array
          items: {type: string}
          description: The topics that the group's members read or that it has committed offsets for.
        lag: {type: integer, format: int64, description: The number of unread offsets across all partitions.}
        committed:
          type: integer
          format: int64
          description: >-
            The sum of the group's committed offsets. Its rate of change is the consumption rate. Absent if there are
            none.
        error:
          type: string
          description: An error code that explains why `lag` omits partitions whose end offset is unknown.
    GroupType:
      type: string
      description: >-
        The group's rebalance protocol. With `classic`, one member assigns the partitions. With `consumer` (KIP-848),
        the coordinator does. A group is `consumer` while any member uses that protocol. HTTP members can be in both.
      enum: [classic, consumer]
    GroupState:
      type: string
      description: >-
        The group's state, as in Kafka:


        - `Empty`: the group has no members.

        - `PreparingRebalance`: the group is waiting for members to join.

        - `CompletingRebalance`: partitions are being assigned.

        - `Stable`: the members are consuming.

        - `Assigning` (`consumer` protocol): a new assignment is pending.

        - `Reconciling` (`consumer` protocol): some members have not yet taken over their assigned partitions.
      enum: [Empty, PreparingRebalance, CompletingRebalance, Stable, Assigning, Reconciling]
    Group:
      type: object
      required: [group, type, state, generation, protocol_type, protocol, coordinator, members, partitions, lag]
      properties:
        group: {type: string}
        type: {$ref: '#/components/schemas/GroupType'}
        state: {$ref: '#/components/schemas/GroupState'}
        generation:
          type: integer
          format: int32
          description: Increases with each rebalance. With the `consumer` protocol, this is the group epoch.
        protocol_type: {type: string}
        protocol: {type: string, description: The partition assignment strategy.}
        coordinator: {type: integer, format: int32, description: The node ID of the group coordinator.}
        members:
          type: array
          items: {$ref: '#/components/schemas/GroupMember'}
        partitions:
          type: array
          items: {$ref: '#/components/schemas/GroupPartition'}
        lag: {type: integer, format: int64, description: 'The total lag across all partitions, in offsets.'}
    GroupMember:
      type: object
      required: [member, protocol, client_id, host, leader, session_ms, topics, assignment]
      properties:
        member: {type: string}
        protocol: {type: string, enum: [http, kafka]}
        instance: {type: string, description: The instance ID of a static member.}
        client_id: {type: string, description: The client ID that the member reported.}
        host: {type: string}
        leader: {type: boolean}
        session_ms: {type: integer, format: int64}
        topics:
          type: array
          items: {type: string}
          description: The topics that the member subscribes to.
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
        committed:
          type: integer
          format: int64
          description: The committed offset, which is the next offset to read. Absent if there is none.
        log_start_offset: {type: integer, format: int64}
        end: {type: integer, format: int64, description: The offset after the partition's last committed record.}
        lag:
          type: integer
          format: int64
          description: >-
            The number of offsets between `committed` and `end`, including those without a record. Counted from the log
            start if there is no committed offset, or if that offset was deleted.
        member: {type: string, description: The member that the partition is assigned to.}
        error: {type: string, description: An error code that explains why the partition's offsets are unknown.}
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
        metadata: {type: string, description: Client-defined metadata stored with the offset.}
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
          description: The cluster configs that were set explicitly.
          additionalProperties: {type: string}
        entries:
          type: array
          items: {$ref: '#/components/schemas/EntryBackup'}
        producers:
          type: array
          items: {$ref: '#/components/schemas/ProducerBackup'}
        next_producer_id:
          type: integer
          format: int64
          description: The next producer ID to assign. All existing IDs are lower.
        applied_index:
          type: integer
          format: int64
          description: >-
            The index of the last metadata log entry that the node has applied. Returned only by
            `/v1/cluster/backup/known`.
        internal_topics:
          type: array
          description: >-
            The internal topics, which store group offsets and transaction outcomes. Returned only by
            `/v1/cluster/backup/known`.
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
        attach: {$ref: '#/components/schemas/RestoreAttach'}
    RestoreAttach:
      type: object
      description: >-
        A restore point in the nodes' object store. The cluster takes over its directory, so that tiered topics can read
        their records there, and the cluster that used it stops uploading and deleting.
      additionalProperties: false
      required: [directory, point_number, point_time]
      properties:
        directory: {type: string, format: uuid, description: 'The directory, which is named by the ID of the cluster that created it.'}
        point_number: {type: integer, format: int64}
        point_time: {type: string, format: date-time}
    TopicBackup:
      type: object
      additionalProperties: false
      required: [id, name, partitions, configs, created_at, born]
      properties:
        id: {type: string, format: uuid}
        name: {type: string}
        partitions: {type: integer, format: int32, minimum: 1, maximum: 10000}
        replication_factor:
          type: integer
          format: int32
          minimum: 1
          description: Absent if no replication factor was set explicitly.
        configs:
          type: object
          description: The configs that were set explicitly.
          additionalProperties: {type: string}
        created_at: {type: string, format: date-time}
        born: {type: integer, format: int32, description: The number of partitions that the topic was created with.}
        leader_epochs:
          type: array
          maxItems: 10000
          items: {type: integer, format: int32, minimum: 0}
          description: >-
            For a restore, the initial leader epoch of each partition. It must be higher than the epoch of the
            partition's batches.
    BackupKeys:
      type: object
      required: [keys]
      properties:
        keys:
          type: array
          description: The key from the current secret file and, during a rotation, that from the previous one.
          items: {$ref: '#/components/schemas/BackupKey'}
    BackupKey:
      type: object
      required: [fingerprint, key]
      properties:
        fingerprint: {type: string, description: "Identifies the secret file's CA, as `chronik secret check` shows it."}
        key: {type: string, contentEncoding: base64, description: An AES-256 key.}
    StorageStatus:
      type: object
      required: [configured, ok, nodes]
      properties:
        configured: {type: boolean, description: Whether any live node has an object store.}
        ok: {type: boolean, description: Whether a store is configured and no problem is known.}
        store: {type: string, description: The store's URL without parameters.}
        directory: {type: string, description: 'The directory below `store` with the objects: the cluster''s ID, or that of a predecessor after `--attach`.'}
        error: {type: string, description: The most important problem.}
        newest_point: {$ref: '#/components/schemas/RestorePoint'}
        newest_point_age_ms: {type: integer, format: int64, description: The age of the newest point. It also grows while nothing changes.}
        current_at: {type: string, format: date-time, description: 'The newest point has every change before this time, except in its stale partitions.'}
        stored_bytes: {type: integer, format: int64, description: The size of the cluster's objects at the last cleanup. Absent before the first.}
        in_progress:
          type: object
          description: Present while a point is being created. `done` and `partitions` are 0 while leaders upload their backlog.
          required: [done, partitions, retries]
          properties:
            retries: {type: integer, format: int32, description: How often it has started over because a partition was unavailable.}
            done: {type: integer, format: int32}
            partitions: {type: integer, format: int32}
        nodes:
          type: array
          items: {$ref: '#/components/schemas/NodeStorageStatus'}
        topic_restores:
          type: array
          description: The first 100 running or failed topic restores, by name. Only an administrator sees them. They do not affect `ok`.
          items: {$ref: '#/components/schemas/TopicRestore'}
        verification: {$ref: '#/components/schemas/StorageVerification'}
        pending_deletions: {type: integer, format: int32, description: How many deleted topics stay on the disks until a restore point has them.}
    StorageVerification:
      type: object
      description: The result of reading the backup back. Absent until the upgrade to release 0.5.0 is finalized.
      required: [completed_pass, repaired, damaged]
      properties:
        point_time: {type: string, format: date-time, description: The time of the newest retained point that was read back without damage.}
        point_age_ms: {type: integer, format: int64, description: The age of that point.}
        completed_pass: {type: integer, format: int64, description: The number of the last pass that has read the whole backup. 0 before the first.}
        completed_at: {type: string, format: date-time, description: When that pass ended.}
        running_since: {type: string, format: date-time, description: Present while a pass runs.}
        error: {type: string, description: Why the verification does not advance. It is retried.}
        repaired: {type: integer, format: int64, description: How many objects it has had uploaded again.}
        damaged: {type: integer, format: int32, description: How many ranges of records or points cannot be read and were not repaired.}
        damage:
          type: array
          description: Up to 30 of them, with tiered storage and the newest points first. Only an administrator sees them.
          items: {$ref: '#/components/schemas/StorageDamage'}
    StorageDamage:
      type: object
      description: '`points` has the numbers of the affected restore points. `records` is absent if their own objects are damaged.'
      required: [reason]
      properties:
        records: {$ref: '#/components/schemas/DamagedRecords'}
        points: {$ref: '#/components/schemas/NumberRange'}
        tiered: {type: boolean, description: Whether readers of a tiered topic are affected too.}
        reason: {type: string, description: What is wrong with the first object of the range.}
        repair_error: {type: string, description: Why the partition's leader could not try a repair. It is retried hourly.}
    DamagedRecords:
      type: object
      required: [topic, topic_id, partition, offsets]
      properties:
        topic: {type: string}
        topic_id: {type: string}
        partition: {type: integer, format: int32}
        offsets: {$ref: '#/components/schemas/NumberRange'}
    NumberRange:
      type: object
      description: Both ends are included.
      required: [first, last]
      properties:
        first: {type: integer, format: int64}
        last: {type: integer, format: int64}
    VerificationRequest:
      type: object
      required: [pass]
      properties:
        pass: {type: integer, format: int64, description: The number of a pass that begins after the request.}
    StorageConfirmation:
      type: object
      additionalProperties: false
      required: [change]
      properties:
        change:
          type: string
          description: >-
            `settings` adopts the flags of the live nodes, which can shorten the retention or end the backup. `loss` stops
            reporting the points that are known to be damaged or missing. `owner` takes the backup over from another copy of
            the cluster.
    NodeStorageStatus:
      type: object
      required: [id, alive, pending_bytes, sent_bytes, upload_lag_ms]
      properties:
        id: {type: integer, format: int32, description: The node's ID.}
        alive: {type: boolean}
        store: {type: string, description: The node's own store. Absent if it has none or did not respond.}
        pending_bytes: {type: integer, format: int64, description: An estimate of what the node has yet to upload.}
        upload_lag_ms: {type: integer, format: int64, description: How long the oldest of those records has waited.}
        sent_bytes: {type: integer, format: int64, description: 'What the node has sent since it started, including unfinished uploads.'}
        error: {type: string, description: Why the node cannot upload.}
    RestorePoint:
      type: object
      required: [number, time, cluster_id, topics, partitions, stale_partitions]
      properties:
        number: {type: integer, format: int64, description: The position among the cluster's points.}
        time: {type: string, format: date-time, description: 'When its end offsets had been chosen, or when it was complete if it reflects a deletion in between.'}
        cluster_id: {type: string}
        topics: {type: integer, format: int32}
        partitions: {type: integer, format: int32}
        stale_partitions: {type: integer, format: int32, description: 'How many partitions were unavailable, including internal ones. They are repeated from the previous point.'}
        stale:
          type: array
          description: The first ten of them.
          items: {$ref: '#/components/schemas/StalePartition'}
        error: {type: string, description: Why the point is unreadable. Its counts are then 0.}
        damage: {type: string, description: Present if the verification has found that the point cannot be restored whole.}
        nodes: {type: array, items: {type: string}, description: 'The addresses of up to ten nodes, and the controller''s host name. Absent in points of 0.4.0.'}
        topic_names: {type: array, items: {type: string}, description: The first ten topics.}
        deleted_topics:
          type: array
          description: Up to ten topics that the point has as they were at their deletion. Only a topic restore uses them.
          items:
            type: object
            required: [topic, topic_id, deleted_at]
            properties:
              topic: {type: string}
              topic_id: {type: string, format: uuid}
              deleted_at: {type: string, format: date-time}
    StalePartition:
      type: object
      required: [topic, partition, reason]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        as_of: {type: string, format: date-time, description: The last point at which it was available. Absent if it is restored empty.}
        first_offset:
          type: integer
          format: int64
          description: Replaces `has_gaps` in points of 0.4.0, which have only the records from this offset on.
        has_gaps: {type: boolean, description: 'The partition is up to date, but has lost tiered objects. The point has all other records.'}
        reason: {type: string}
    RestorePointList:
      type: object
      required: [points]
      properties:
        points:
          type: array
          items: {$ref: '#/components/schemas/RestorePoint'}
        next_page_token: {type: string, description: Present if older points follow.}
    RestorePointRequest:
      type: object
      required: [requested_at]
      properties:
        requested_at: {type: string, format: date-time}
        point: {$ref: '#/components/schemas/RestorePoint'}
    TopicRestoreRequest:
      type: object
      additionalProperties: false
      properties:
        source: {type: string, description: The topic's name in the restore point. Defaults to the name in the path.}
        at:
          type: string
          description: >-
            Selects the newest point that has the topic at or before this time, such as `2026-01-31T12:00:00Z` or `-2h`. A
            time without a zone is UTC. Defaults to `latest`.
        groups: {type: boolean, description: Also restores the offsets of groups that have no active members.}
        allow_stale: {type: boolean, description: Accepts a point that may have parts of transactions because of stale partitions.}
        allow_gaps: {type: boolean, description: 'Restores the intact records of a damaged topic, and lists the rest in `gaps`.'}
        replication_factor:
          type: integer
          format: int32
          minimum: 1
          description: Defaults to that of the source. A higher `min.insync.replicas` is lowered to it.
    TopicRestore:
      type: object
      required: [topic, topic_id, source, point_time, groups, state, started_at, partitions, total_offsets, copied_offsets, restored_groups]
      properties:
        topic: {type: string}
        topic_id: {type: string, format: uuid}
        source: {type: string}
        point_time: {type: string, format: date-time, description: The time of the restore point.}
        groups: {type: boolean, description: As in the request.}
        state: {type: string, description: '`running`, `complete` or `failed`.'}
        started_at: {type: string, format: date-time}
        ended_at: {type: string, format: date-time}
        partitions: {type: integer, format: int32}
        total_offsets: {type: integer, format: int64, description: Includes the offsets of compacted records and transaction markers.}
        copied_offsets: {type: integer, format: int64, description: Those that all live replicas have. A new controller counts them again.}
        restored_groups: {type: integer, format: int32, description: How many groups got their offsets.}
        warnings:
          type: array
          description: An earlier topic with the same name, stale partitions, skipped groups, and queues that deliver the records again.
          items: {type: string}
        error: {type: string, description: 'Why the restore has failed, or why a running one does not advance.'}
        deleted_at: {type: string, format: date-time, description: Present if the source is restored as it was at its deletion.}
        backup_id: {type: string, description: Present if a client uploads the records. `copied_offsets` is then 0 until the end.}
        gap_count: {type: integer, format: int32, description: How many parts of the backup were damaged.}
        gaps: {type: array, description: The first 50 of them., items: {$ref: '#/components/schemas/BackupGap'}}
    BackupGap:
      type: object
      additionalProperties: false
      required: [topic, partition, reason]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        offsets: {$ref: '#/components/schemas/NumberRange'}
        partial: {type: boolean, description: 'Records are restored at these offsets, but some may be missing or outdated.'}
        reason: {type: string, description: 'What is damaged. Without `offsets`, no record is lost.'}
    TopicUpload:
      type: object
      additionalProperties: false
      required: [backup_id, point_time, source, source_id, leader_epochs]
      properties:
        backup_id: {type: string, description: Identifies the records. Only a request with the same id resumes the restore.}
        point_time: {type: string, format: date-time, description: The time of the backup.}
        source: {type: string, description: The topic's name in the backup.}
        source_id: {type: string, format: uuid, description: Its id there.}
        replication_factor: {type: integer, format: int32, minimum: 1}
        configs: {type: object, additionalProperties: {type: string}}
        born: {type: integer, format: int32, description: How many partitions it was created with.}
        leader_epochs: {type: array, items: {type: integer, format: int32}, description: 'For each partition, an epoch above those of its batches.'}
        entries: {type: array, items: {$ref: '#/components/schemas/EntryBackup'}, description: The backup's entries about the topic.}
        total_offsets: {type: integer, format: int64}
        groups: {type: boolean, description: Whether the last request restores the offsets of groups.}
        gap_count: {type: integer, format: int32}
        gaps: {type: array, items: {$ref: '#/components/schemas/BackupGap'}}
    TopicUploadResult:
      type: object
      additionalProperties: false
      required: [topic_id, partitions]
      properties:
        topic_id: {type: string, format: uuid}
        partitions:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [first, start, end]
            properties:
              first: {type: integer, format: int64, description: The first offset of the first batch.}
              start: {type: integer, format: int64, description: The log start offset.}
              end: {type: integer, format: int64, description: The offset after the last batch.}
        offsets:
          type: array
          items:
            type: object
            additionalProperties: false
            required: [group, partition, offset]
            properties:
              group: {type: string}
              partition: {type: integer, format: int32}
              offset: {type: integer, format: int64}
              metadata: {type: string}
    StorageCheck:
      type: object
      required: [ok, nodes]
      properties:
        ok: {type: boolean, description: Whether the check passed on every node.}
        nodes:
          type: array
          items: {$ref: '#/components/schemas/NodeStorageCheck'}
    NodeStorageCheck:
      type: object
      required: [id, ok, duration_ms]
      properties:
        id: {type: integer, format: int32, description: The node's ID.}
        ok: {type: boolean}
        store: {type: string, description: The store's URL without parameters. Absent if the node has none or did not respond.}
        duration_ms: {type: integer, format: int64, description: How long the check took. 0 if it could not start.}
        error: {type: string, description: What failed and what to fix. Absent if the check passed.}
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
          description: The partitions to reset. Defaults to all.
        to:
          type: string
          x-go-type: OffsetResetTo
          description: >-
            The new position:


            - `earliest`: the start of the log.

            - `latest`: the current end of the log.

            - `offset`: the value of `offset`, or the nearest offset in the log.

            - `timestamp`: the first record at or after `timestamp`, or the end of the log if there is none.

            - A time in the format of a read's `from` parameter: like `timestamp`, for that time.
          examples: [earliest, latest, offset, timestamp, '2026-12-17T10:00']
        offset: {type: integer, format: int64, minimum: 0, maximum: 9007199254740991}
        timestamp:
          type: integer
          format: int64
          minimum: 0
          maximum: 9007199254740991
          description: >-
            A time in Unix milliseconds. An integer with 10 digits is read as seconds, and one with 16 digits as
            microseconds.
        metadata:
          type: string
          maxLength: 4096
          description: Metadata to store with the offsets. Consumers can read it.
        mirrored:
          type: boolean
          description: >-
            For restoring a backup: store the offsets as if a mirror had copied them. They do not expire, and a mirror
            may overwrite them.
        dry_run: {type: boolean, default: false, description: Return the result without changing any offsets.}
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
        from: {type: integer, format: int64, description: The previous committed offset. Absent if there was none.}
        to: {type: integer, format: int64, description: The new committed offset.}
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
          description: The topics to read. As with a write, a missing topic is created if automatic creation is allowed.
        member:
          type: string
          pattern: '^http\.[0-9a-f]{8}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{4}-[0-9a-f]{12}$'
          description: >-
            The member ID from the first poll's response. To make the first poll safe to retry, generate an ID in the
            same format yourself. If omitted, the poll joins as a new member.
        instance:
          type: string
          minLength: 1
          maxLength: 249
          description: >-
            An instance ID for static membership. A new process that polls with the same `instance` and no `member`
            replaces the member and takes over its partitions without a rebalance.
        ack:
          type: string
          maxLength: 65536
          description: The `ack` from the previous response. Send it after you have processed the records.
        ack_records:
          type: integer
          format: int64
          minimum: 0
          maximum: 1000
          description: >-
            Acknowledge only this many records from the start of the response that `ack` came from. The rest are
            redelivered before any new records. Defaults to all.
        from:
          type: string
          x-go-type: Start
          default: earliest
          description: >-
            Where to start in partitions that have no committed offset: `earliest`, `latest`, or a time in the format of
            a read's `from` parameter. The first poll that is assigned a partition determines its start. A partition that is
            added after the group has started in its topic is read from its beginning.
        limit:
          type: integer
          format: int32
          minimum: 1
          maximum: 1000
          default: 1000
          description: Maximum number of records to return.
        max_bytes:
          type: integer
          format: int64
          minimum: 1
          maximum: 10485760
          default: 1048576
          description: >-
            Approximate maximum size of the records, in bytes. At least one record is returned if any is available.
        min_bytes:
          type: integer
          format: int64
          minimum: 1
          maximum: 10485760
          description: Wait until about this many bytes are available or `wait_ms` elapses.
        value:
          type: string
          enum: [json, decoded]
          description: >-
            Set to `json` to embed values that are valid JSON in a `json` field, or to `decoded` to also convert Avro,
            Protobuf and JSON Schema records to JSON.
        wait_ms:
          type: integer
          format: int64
          minimum: 0
          maximum: 60000
          default: 5000
          description: How long to wait for records or a rebalance, in milliseconds.
        session_ms:
          type: integer
          format: int64
          minimum: 6000
          maximum: 1800000
          default: 30000
          description: >-
            The session timeout: the maximum time between a poll's response and the next poll, in milliseconds.
    GroupPage:
      type: object
      required: [member, assignment, records]
      properties:
        member: {type: string, description: The member ID. Send it with the next poll.}
        generation:
          type: integer
          format: int32
          description: The group's generation. Absent while the member has no partitions.
        assignment:
          type: array
          items: {$ref: '#/components/schemas/Assigned'}
          description: The partitions assigned to the member.
        records:
          type: array
          items: {$ref: '#/components/schemas/GroupRecord'}
        ack:
          type: string
          description: Send with the next poll after you have processed the records. Absent if there are no records.
        missed: {$ref: '#/components/schemas/Missed'}
        missed_ack:
          type: string
          description: >-
            Present instead of `ack` if there is `missed` but no record. Send it as the `ack` of the next poll. Otherwise
            the following polls report the same ranges.
        retry_after_ms:
          type: integer
          format: int64
          description: >-
            Present if no records were returned because the `consumer_byte_rate` quota is exceeded, even though records
            may be available. The value is the remaining throttle time, in milliseconds. You can poll again immediately,
            and that poll waits for the quota.
    Assigned:
      type: object
      required: [topic, partition]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        offset: {type: integer, format: int64, description: The committed offset. Absent if there is none.}
    GroupRecord:
      type: object
      required: [topic, partition, offset, timestamp, key, headers]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        offset: {$ref: '#/components/schemas/Offset'}
        timestamp: {type: integer, format: int64, description: 'The record''s timestamp, in Unix milliseconds.'}
        key: {type: [string, 'null']}
        key_encoding: {$ref: '#/components/schemas/Encoding'}
        value: {type: [string, 'null'], description: 'The record''s value, or null for a tombstone.'}
        encoding: {$ref: '#/components/schemas/Encoding'}
        json:
          description: >-
            The value as a JSON document. Present if the poll has `"value":"json"` and the value is valid JSON, or
            `"value":"decoded"` and the value is valid JSON or was decoded.
        schema_id: {type: integer, format: int32, description: The ID of the schema that `json` was decoded with.}
        schema_error: {type: string, description: Why the value could not be decoded. It is in `value` as stored.}
        key_json: {description: 'The decoded key, if it has a schema ID. `key` has the key as stored.'}
        key_schema_id: {type: integer, format: int32, description: The ID of the schema that `key_json` was decoded with.}
        key_schema_error: {type: string, description: Why a key with a schema ID could not be decoded.}
        headers:
          type: array
          items: {$ref: '#/components/schemas/Header'}
    QueueSettings:
      type: object
      additionalProperties: false
      properties:
        topics:
          type: array
          maxItems: 100
          items: {type: string}
          description: >-
            The topics to read: at least one, unless the queue exists and has none. As with a write, a missing topic is
            created if automatic creation is allowed.
        from:
          type: [string, 'null']
          description: >-
            Where the queue starts in a topic when that topic is added: `earliest` (the default), `latest`, or a time in
            the format of a read's `from` parameter. A change does not move the queue in the topics that it already reads.
        state_from:
          type: [string, 'null']
          description: >-
            The name of another queue, for a rename or for a topic that moves between queues. Each added topic that this
            other queue reads too starts with a copy of its state instead of at `from`, so finished, canceled and dead
            jobs are not repeated. It requires Read on that queue's group. The name is not stored, and has no effect if no
            topic is added.
        lock_ms:
          type: [integer, 'null']
          format: int64
          minimum: 100
          maximum: 43200000
          description: How long a worker holds a record, in milliseconds. Defaults to 30,000.
        timeout_ms:
          type: [integer, 'null']
          format: int64
          minimum: 100
          maximum: 604800000
          description: >-
            The time limit of each delivery to a worker, in milliseconds. One second after it, the lock ends despite renewals,
            and the delivery has failed. Defaults to null, which is no limit.
        max_age_ms:
          type: [integer, 'null']
          format: int64
          minimum: 1000
          maximum: 31622400000
          description: >-
            A job is not delivered later than this after it first became due, in milliseconds. It is skipped instead, or is dead
            if a delivery has failed. A skip raises the alert `ChronikQueueSkipsJobs`. Defaults to null, which is no limit.
        max_deliveries:
          type: [integer, 'null']
          format: int32
          minimum: 1
          maximum: 1000
          description: The number of failed deliveries after which a record is dead. Defaults to 5.
        max_locked:
          type: [integer, 'null']
          format: int32
          minimum: 1
          maximum: 100000
          description: Maximum number of locked records in each partition. Defaults to 2,000.
        backoff_ms:
          type: [array, 'null']
          maxItems: 32
          items: {type: integer, format: int64, minimum: 0, maximum: 604800000}
          description: >-
            The delays after the first, second and later failures, in milliseconds, before jitter. The last one repeats,
            and an empty list means no delay. Defaults to `[1000, 10000, 60000, 600000]`.
        dead_letter_topic:
          type: [string, 'null']
          description: >-
            The topic that dead records are copied to, or null for none. Defaults to the queue's name followed by `.dead`.
        ordering:
          type: [string, 'null']
          description: >-
            `none` (the default) or `key`. With `key`, a record is delivered only after all earlier records with its key in
            its partition are done or dead.
        priority:
          type: [string, 'null']
          description: >-
            `none` (the default) or `topics`. With `topics`, the jobs of a topic are delivered only while the topics before it in
            `topics` have no job to deliver. A request that turns this on for several topics must also have `topics`.
        latest_per_key:
          type: [boolean, 'null']
          description: If true, a waiting or delayed job is skipped once its partition has a later job with its key. Defaults to false.
        result_ttl_ms:
          type: [integer, 'null']
          format: int64
          minimum: 1000
          maximum: 31622400000
          description: >-
            How long the result of an accepted job is kept, in milliseconds. Results are stored in the topic that has the queue's
            name followed by `.results`. Defaults to null, which keeps no results.
        paused:
          type: [boolean, 'null']
          description: >-
            A paused queue delivers and skips nothing, but still takes acknowledgements. PUT changes it only if it is true or
            false.
        where:
          type: [string, 'null']
          description: >-
            Deliver only the records that match this expression, in the language of a read's `where` parameter. The others
            are skipped, as are records for which it fails because of their content, such as a missing field. Such a failure
            raises the alert `ChronikQueueSkipsJobs`. A record that exceeds the expression's cost limit becomes dead. Defaults to null.
        rate_limit: {$ref: '#/components/schemas/QueueRateLimit'}
        push: {$ref: '#/components/schemas/QueuePushSettings'}
        validate_only:
          type: boolean
          description: >-
            If true, only check the request, and respond with 200 and the settings that the queue would have. Its topics
            need not exist yet. Secrets and headers for an existing webhook are compared, which requires DescribeConfigs
            on the group; see `changed_secrets`.
        name: {type: string, readOnly: true, description: Ignored.}
        needs_owner: {type: boolean, readOnly: true, description: Ignored.}
        has_kafka_configs: {type: boolean, readOnly: true, description: Ignored.}
        changed_secrets: {type: array, items: {type: string}, readOnly: true, description: Ignored.}
        warnings: {type: array, items: {type: string}, readOnly: true, description: Ignored.}
        dead_letter_owner: {type: string, readOnly: true, description: Ignored.}
        created_at: {type: string, format: date-time, readOnly: true, description: Ignored.}
        waiting: {type: integer, format: int64, readOnly: true, description: Ignored.}
        locked: {type: integer, format: int64, readOnly: true, description: Ignored.}
        delayed: {type: integer, format: int64, readOnly: true, description: Ignored.}
        dead: {type: integer, format: int64, readOnly: true, description: Ignored.}
        expired: {type: integer, format: int64, readOnly: true, description: Ignored.}
        oldest_ms: {type: integer, format: int64, readOnly: true, description: Ignored.}
        blocked: {type: string, readOnly: true, description: Ignored.}
        filter_error: {type: string, readOnly: true, description: Ignored.}
        incomplete: {type: boolean, readOnly: true, description: Ignored.}
        partitions: {type: array, items: {$ref: '#/components/schemas/QueuePartition'}, readOnly: true, description: Ignored.}
    QueueRateLimit:
      type: [object, 'null']
      description: >-
        Limits the deliveries of the whole cluster to workers and to the endpoint, including retries. They are spread
        evenly over the period. Unused allowance accumulates up to a tenth of `deliveries`, or one. Null means no limit.
      additionalProperties: false
      required: [deliveries]
      properties:
        deliveries: {type: integer, format: int32, minimum: 1, maximum: 1000000, description: Deliveries per period.}
        period_ms: {type: integer, format: int64, minimum: 1000, maximum: 86400000, description: 'Defaults to 1,000.'}
    QueuePushSettings:
      type: [object, 'null']
      # has_authorization is not among the properties, because a generated Go client has a method HasAuthorization.
      description: >-
        Sends each record to an HTTP endpoint as a signed webhook. The only other field that is accepted is
        `has_authorization`, as GET returns it. If it is true, a PUT without `authorization` keeps the stored one, unless
        it changes `url`.
      properties:
        url:
          type: string
          description: >-
            The endpoint, which the node's `--push-allow` must permit. Required when push is turned on. Changing it
            discards the stored `authorization` and `headers`, which the response names in `warnings`.
        concurrency:
          type: [integer, 'null']
          format: int32
          minimum: 1
          maximum: 256
          description: Maximum number of requests in flight from each node. Defaults to 16.
        timeout_ms:
          type: [integer, 'null']
          format: int64
          minimum: 100
          maximum: 300000
          description: The timeout of each request, in milliseconds. Defaults to 15,000.
        authorization:
          type: [string, 'null']
          description: The value of each request's `Authorization` header. It is never returned.
        value:
          type: [string, 'null']
          description: >-
            `raw` (default) sends each value as stored. `decoded` sends Avro, Protobuf and JSON Schema records as JSON.
        content_type:
          type: [string, 'null']
          description: >-
            The `Content-Type` of requests, of up to 255 bytes.
            `auto`, the default when push is turned on, sends JSON objects and arrays as
            `application/json` unless the record has a more specific type. `record` sends the record's `content-type`
            header, or `application/octet-stream` without one. A media type such as `application/xml` applies to every
            value. A PUT without this field keeps the current setting.
        headers:
          type: [object, 'null']
          additionalProperties: {type: [string, 'null']}
          description: >-
            Up to 20 headers to add to each request, by name. Their values are never returned. PATCH changes only the headers
            that it names, and null removes one.
        header_names:
          type: array
          items: {type: string}
          description: >-
            As GET returns it. A PUT keeps the stored headers with these names. A request that changes `url` gets 400 unless
            `headers` has them again.
        secret:
          type: [string, 'null']
          description: >-
            The signing secret to use instead of a generated one: `whsec_` and the base64 of 24 to 64 bytes. If it replaces
            another, requests are signed with both for 24 hours. It is never returned.
        rotate_secret:
          type: [boolean, 'null']
          description: If true, generate a new signing secret. Requests are also signed with the previous one for 24 hours.
        owner: {type: string, readOnly: true, description: Ignored.}
        error: {type: string, readOnly: true, description: Ignored.}
        error_since: {type: string, format: date-time, readOnly: true, description: Ignored.}
        probing: {type: boolean, readOnly: true, description: Ignored.}
    QueuePush:
      type: [object, 'null']
      description: Push delivery, or null if it is off.
      required: [url, concurrency, timeout_ms, has_authorization]
      properties:
        url: {type: string}
        concurrency: {type: integer, format: int32}
        timeout_ms: {type: integer, format: int64}
        has_authorization: {type: boolean}
        header_names: {type: array, items: {type: string}, description: The names of the custom headers. Absent if there are none.}
        value: {type: string, description: '`decoded` if records are sent as JSON. Otherwise absent.'}
        content_type: {type: string, description: '`auto`, `record` or a media type. If it is absent, the setting is `record`.'}
        owner:
          type: string
          description: The user who last changed the queue, and whose permissions and quota apply to push delivery.
        secret: {type: string, description: The signing secret. Only the response that generated it has it.}
        error: {type: string, description: The latest error. Absent unless the endpoint is failing.}
        error_since: {type: string, format: date-time, description: When the endpoint began to fail.}
        probing: {type: boolean, description: True if delivery has stopped until a probe of the endpoint succeeds.}
    Queue:
      type: object
      description: >-
        A queue's settings, which `QueueSettings` describes, and its counts. Topics that the user may not describe are
        omitted, also from the counts. With `strict=true`, the request fails instead.
      required: [name, topics, from, lock_ms, max_deliveries, max_locked, backoff_ms, ordering, paused, created_at,
                 waiting, locked, delayed, dead, expired, oldest_ms]
      properties:
        name: {type: string}
        topics:
          type: array
          items: {type: string}
        from: {type: string}
        lock_ms: {type: integer, format: int64}
        timeout_ms: {type: integer, format: int64, description: Absent if there is no limit.}
        max_age_ms: {type: integer, format: int64, description: Absent if there is no limit.}
        max_deliveries: {type: integer, format: int32}
        max_locked: {type: integer, format: int32}
        backoff_ms:
          type: array
          items: {type: integer, format: int64}
        dead_letter_topic:
          type: [string, 'null']
          description: Null if there is none. Absent if the user may not describe it.
        dead_letter_owner:
          type: string
          description: The user whose permission and quota apply to dead letters. Absent if none is known, or with the topic.
        ordering: {type: string}
        priority: {type: string, description: '`topics`, which are then in the order of their priority. Absent if there is no priority.'}
        latest_per_key: {type: boolean, description: Absent if false.}
        result_ttl_ms: {type: integer, format: int64, description: Absent if the queue keeps no results.}
        paused: {type: boolean}
        where: {type: string, description: Absent if the queue delivers all records.}
        rate_limit: {$ref: '#/components/schemas/QueueRateLimit'}
        push: {$ref: '#/components/schemas/QueuePush'}
        needs_owner:
          type: boolean
          description: >-
            True if the owner of the webhook, the dead letters or the filter can no longer log in, as after its API token
            has ended. To take over, send those settings again.
        has_kafka_configs: {type: boolean, description: True if the queue has settings that only Kafka clients can see and change.}
        changed_secrets:
          type: array
          items: {type: string}
          description: >-
            Only with `validate_only`: the fields of the request, such as `push.secret` or `push.headers.X-Key`, that differ
            from the stored ones. The audit log records each such response.
        warnings:
          type: array
          items: {type: string}
          description: >-
            Present in the response to a change that delivers existing records, that skips or reorders jobs, that has no
            effect on the topics that the queue already reads, or that discards the webhook or one of its headers without naming it.
            Also returned with `validate_only`.
        created_at: {type: string, format: date-time}
        waiting:
          type: integer
          format: int64
          description: >-
            Records that wait for a worker. For the part of the log that the queue has not examined yet, this counts
            offsets, which can include delayed records and transaction markers.
        locked: {type: integer, format: int64, description: Records that a worker holds.}
        delayed: {type: integer, format: int64, description: Records that wait for their delivery time or a retry.}
        dead: {type: integer, format: int64, description: Dead records that have not been redriven.}
        expired:
          type: integer
          format: int64
          description: Records that retention or a trim deleted before they were done.
        oldest_ms:
          type: integer
          format: int64
          description: How long the oldest unfinished record has been due, in milliseconds, or 0 if there is none.
        blocked: {$ref: '#/components/schemas/QueueBlocked'}
        filter_error:
          type: string
          description: >-
            Present while `where` has failed on all recent records of a partition, or a partition waits because `where` cannot
            be applied, or after a mismatch of types until 100 more records have matched. It names the first such partition.
            The cause needs Read on the queue and on that topic.
        incomplete:
          type: boolean
          description: True if some partitions are unavailable. The counts then cover only the others.
        partitions:
          type: array
          items: {$ref: '#/components/schemas/QueuePartition'}
          description: Present only when you get a single queue.
    QueuePartition:
      type: object
      description: The counts of one partition, as in `Queue`. They are absent if the partition is unavailable.
      required: [topic, partition]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        waiting: {type: integer, format: int64}
        locked: {type: integer, format: int64}
        delayed: {type: integer, format: int64}
        dead: {type: integer, format: int64}
        expired: {type: integer, format: int64}
        oldest_ms: {type: integer, format: int64}
        blocked: {$ref: '#/components/schemas/QueueBlocked'}
        unavailable: {type: boolean, description: True if the partition's leader did not report its state.}
        last_failure:
          type: string
          description: >-
            The latest reason for a release, a rejection or a failed dead letter since the leader last changed. Without Read
            on the queue and on the topic, it has only the kind of failure.
        last_failure_at: {type: string, format: date-time}
    QueueBlocked:
      type: string
      description: >-
        `max_locked`, `max_delayed`, `filter_waiting` or `result_failed` if a partition delivers no new records, or `dead_letter_failed`
        if it holds records whose dead letters cannot be written. Absent if nothing is blocked.
    QueueList:
      type: object
      required: [queues]
      properties:
        queues:
          type: array
          items: {$ref: '#/components/schemas/Queue'}
        next_page_token:
          type: string
          description: Pass as `page_token` to get the next page. Absent on the last page.
    QueueReceive:
      type: object
      additionalProperties: false
      properties:
        topics:
          type: array
          maxItems: 100
          items: {type: string}
          description: >-
            Required to create the queue. As with a write, a missing topic is created if automatic creation is allowed.
            For an existing queue, the queue must read each of them, and also delivers the records of its other topics.
        limit:
          type: integer
          format: int32
          minimum: 1
          maximum: 1000
          description: Maximum number of records to return. Defaults to 1.
        max_bytes:
          type: integer
          format: int64
          minimum: 1
          maximum: 10485760
          description: >-
            Approximate maximum size of the records, in bytes. Defaults to 1 MiB. At least one record is returned if any is
            available.
        wait_ms:
          type: integer
          format: int64
          minimum: 0
          maximum: 60000
          description: How long to wait for the first record, in milliseconds. Defaults to 0.
        lock_ms:
          type: integer
          format: int64
          minimum: 100
          maximum: 43200000
          description: How long to lock the records, in milliseconds. Defaults to the queue's `lock_ms`.
        isolate:
          type: boolean
          description: Set to true if the worker handles records that have `alone`.
        value:
          type: string
          description: >-
            Set to `json` to embed values that are valid JSON in a `json` field, or to `decoded` to also convert Avro,
            Protobuf and JSON Schema records to JSON.
        accept:
          type: array
          maxItems: 1000
          items: {type: string, x-also: {$ref: '#/components/schemas/QueueAccept'}}
          description: The receipts of records that are done. An element can also be an object as in `accept_results`.
        accept_results:
          type: array
          maxItems: 1000
          items: {$ref: '#/components/schemas/QueueAccept'}
          description: Further elements of `accept`, for clients whose types allow only strings there.
        release:
          type: array
          maxItems: 1000
          items: {$ref: '#/components/schemas/QueueRelease'}
        reject:
          type: array
          maxItems: 1000
          items: {$ref: '#/components/schemas/QueueReject'}
        renew:
          type: array
          maxItems: 1000
          items: {$ref: '#/components/schemas/QueueRenew'}
        postpone:
          type: array
          maxItems: 1000
          items: {$ref: '#/components/schemas/QueuePostpone'}
    QueuePage:
      type: object
      description: "`results` and `failed` are present if the request had acknowledgements."
      required: [records]
      properties:
        records:
          type: array
          items: {$ref: '#/components/schemas/QueueRecord'}
        results:
          type: array
          items: {$ref: '#/components/schemas/QueueAckResult'}
          description: One result for each receipt, in the order `accept`, `release`, `reject`, `renew`, `postpone`.
        failed: {type: integer, format: int32, description: The number of results that are not `ok`.}
        retry_after_ms:
          type: integer
          format: int64
          description: >-
            Present if no records were returned because the `consumer_byte_rate` quota is exceeded. The value is the
            remaining throttle time, in milliseconds.
        warnings:
          type: array
          items: {type: string}
          description: Present if the request has created the queue, and it will deliver records that another queue may have finished.
    QueueRecord:
      type: object
      description: A record, as in `GroupRecord`, with its delivery count and receipt.
      required: [topic, partition, offset, timestamp, key, headers, delivery, receipt]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        offset: {$ref: '#/components/schemas/Offset'}
        timestamp: {type: integer, format: int64}
        key: {type: [string, 'null']}
        key_encoding: {$ref: '#/components/schemas/Encoding'}
        value: {type: [string, 'null']}
        encoding: {$ref: '#/components/schemas/Encoding'}
        json: {description: See `GroupRecord`.}
        schema_id: {type: integer, format: int32, description: The ID of the schema that `json` was decoded with.}
        schema_error: {type: string, description: Why the value could not be decoded. It is in `value` as stored.}
        key_json: {description: 'The decoded key, if it has a schema ID. `key` has the key as stored.'}
        key_schema_id: {type: integer, format: int32, description: The ID of the schema that `key_json` was decoded with.}
        key_schema_error: {type: string, description: Why a key with a schema ID could not be decoded.}
        headers:
          type: array
          items: {$ref: '#/components/schemas/Header'}
        delivery: {type: integer, format: int32, description: 'The number of deliveries, including this one.'}
        receipt: {type: string, description: Acknowledges this delivery on any node.}
        timeout_ms: {type: integer, format: int64, description: "The queue's time limit for this delivery, if it has one."}
        max_result_bytes:
          type: integer
          format: int32
          description: The size limit of this job's result, as compact JSON. Absent if the queue keeps no results.
        alone:
          type: boolean
          description: >-
            Only with `isolate`: this can be the last delivery, and an earlier one may have crashed its worker. Finish your other
            jobs, renew this one with `start`, and start no other job until it has ended. Before that renewal, the time limit
            does not run, and an expired lock does not count as a delivery.
    QueueAck:
      type: object
      additionalProperties: false
      properties:
        accept:
          type: array
          maxItems: 1000
          items: {type: string, x-also: {$ref: '#/components/schemas/QueueAccept'}}
          description: The receipts of records that are done. An element can also be an object as in `accept_results`.
        accept_results:
          type: array
          maxItems: 1000
          items: {$ref: '#/components/schemas/QueueAccept'}
          description: Further elements of `accept`, for clients whose types allow only strings there.
        release:
          type: array
          maxItems: 1000
          items: {$ref: '#/components/schemas/QueueRelease'}
        reject:
          type: array
          maxItems: 1000
          items: {$ref: '#/components/schemas/QueueReject'}
        renew:
          type: array
          maxItems: 1000
          items: {$ref: '#/components/schemas/QueueRenew'}
        postpone:
          type: array
          maxItems: 1000
          items: {$ref: '#/components/schemas/QueuePostpone'}
    QueueAccept:
      type: object
      description: A record that is done, with its result.
      additionalProperties: false
      required: [receipt]
      properties:
        receipt: {type: string}
        result: {description: 'Any JSON value of up to 256 KiB. The first accept of a job decides its result, which is absent if this field is.'}
        result_error: {type: string, description: 'Why the worker cannot send the result, instead of `result`. A long text is truncated.'}
    QueueRelease:
      type: object
      description: A record to deliver again. After `max_deliveries` deliveries, it is dead instead.
      additionalProperties: false
      required: [receipt]
      properties:
        receipt: {type: string}
        delay_ms:
          type: integer
          format: int64
          minimum: 0
          maximum: 604800000
          description: The delay before the next delivery, in milliseconds. Defaults to the queue's backoff.
        reason: {type: string, description: As in `QueueReject`.}
        traceback: {type: string, description: As in `QueueReject`.}
    QueuePostpone:
      type: object
      description: A record to deliver again later. This delivery does not count toward `max_deliveries`.
      additionalProperties: false
      required: [receipt, delay_ms]
      properties:
        receipt: {type: string}
        delay_ms:
          type: integer
          format: int64
          minimum: 0
          maximum: 604800000
          description: The delay before the next delivery, in milliseconds.
    QueueReject:
      type: object
      description: A record that is dead, without further deliveries.
      additionalProperties: false
      required: [receipt]
      properties:
        receipt: {type: string}
        reason:
          type: string
          description: Why the record failed. It becomes a header of the dead letter. A long text is truncated.
        traceback:
          type: string
          description: Where the handler failed. Beyond 4,096 bytes, its beginning and its end are kept.
    QueueRenew:
      type: object
      description: A record whose lock is extended. Its receipt stays valid.
      additionalProperties: false
      required: [receipt]
      properties:
        receipt: {type: string}
        lock_ms:
          type: integer
          format: int64
          minimum: 100
          maximum: 43200000
          description: How long to lock the record from now, in milliseconds. Defaults to the queue's `lock_ms`.
        start: {type: boolean, description: Set to true before you run a record that has `alone`.}
        progress: {description: 'Any JSON value of up to 1 KiB, which the job shows while this lock lasts. A change of the leader clears it.'}
    QueueAckResults:
      type: object
      required: [results, failed]
      properties:
        results:
          type: array
          items: {$ref: '#/components/schemas/QueueAckResult'}
          description: One result for each receipt, in the order `accept`, `release`, `reject`, `renew`, `postpone`.
        failed: {type: integer, format: int32, description: The number of results that are not `ok`.}
    QueueAckResult:
      type: object
      required: [receipt, status]
      properties:
        receipt: {type: string}
        status:
          type: string
          description: >-
            `ok`, `expired` if the worker no longer holds the record, `result_rejected` if the record is accepted without the
            result that was sent, or `error`.
        error: {$ref: '#/components/schemas/Problem'}
        result_error: {type: string, description: Why the result was rejected.}
    QueueRedriven:
      type: object
      required: [redriven]
      properties:
        redriven: {type: integer, format: int64, description: The number of records that are available again.}
        next_page_token:
          type: string
          description: Present if a search has not reached its end. Repeat the request with it as `page_token`.
        failed:
          type: integer
          format: int64
          description: The number of records that this request skipped because `where` could not be evaluated.
        first_failure: {type: string, description: The first skipped record and the reason.}
    QueueRedrive:
      type: object
      description: Selects dead records with either `jobs` or `where`. With neither, all are selected.
      additionalProperties: false
      properties:
        jobs:
          type: array
          minItems: 1
          maxItems: 1000
          items: {$ref: '#/components/schemas/QueueJobID'}
          description: If one of them is not dead, and has not been redriven before, the request fails and changes nothing.
        where: {type: string, description: An expression as in a search of the queue's dead letters.}
        page_token: {type: string, maxLength: 1024, description: Continues a request with the same `where`.}
    QueueJobSelection:
      type: object
      description: Selects jobs either with `jobs`, or with `state` and `where` as a list of jobs does.
      additionalProperties: false
      properties:
        jobs:
          type: array
          minItems: 1
          maxItems: 1000
          items: {$ref: '#/components/schemas/QueueJobID'}
          description: If one of them does not exist, the request fails and changes nothing. Jobs that the change does not apply to stay as they are.
        state: {type: string, description: A state as in a list of jobs.}
        where: {type: string, description: An expression as in a list of jobs.}
        page_token: {type: string, maxLength: 1024, description: Continues a request with the same `state` and `where`.}
    QueueJobsChanged:
      type: object
      required: [changed]
      properties:
        changed: {type: integer, format: int64, description: The number of jobs that this request has changed.}
        next_page_token:
          type: string
          description: Present if a search has not reached its end. Repeat the request with it as `page_token`.
        failed:
          type: integer
          format: int64
          description: The number of records that this request skipped because `where` could not be evaluated.
        first_failure: {type: string, description: The first skipped record and the reason.}
    QueueJobID:
      type: object
      description: A record in one of the queue's topics.
      additionalProperties: false
      required: [topic, partition, offset]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32, minimum: 0}
        offset: {$ref: '#/components/schemas/Offset'}
    QueueJob:
      type: object
      description: The state of one record in a queue.
      required: [topic, partition, offset, state]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        offset: {$ref: '#/components/schemas/Offset'}
        state:
          type: string
          description: >-
            `waiting`, `delayed`, `locked`, `accepted`, `dead`, `canceled` (also by a purge), `skipped` (it precedes the
            queue's start, does not match `where`, exceeded `max_age_ms`, or has a later job with `latest_per_key`), or `done` if it
            has ended and the queue no longer knows how.
        detail: {type: string, description: 'Why the job is skipped, or what else it waits for, such as its key.'}
        deliveries:
          type: integer
          format: int32
          description: Deliveries that counted since the last redrive or resend, including a current lock. Absent if unknown.
        redrives: {type: integer, format: int32, description: How often the job was redriven or resent. Absent if never.}
        due_at: {type: string, format: date-time, description: When a delayed job becomes due.}
        locked_until: {type: string, format: date-time, description: When the lock of a locked job expires.}
        worker: {type: string, description: The worker that holds a locked job.}
        started_at: {type: string, format: date-time, description: When that worker received the job.}
        progress: {description: What that worker has last reported with a renewal.}
        result: {description: "The result of an accepted job. Absent if the worker sent none, in lists, and with `result_error`."}
        result_error:
          type: string
          description: Why an accepted job has no result although the queue keeps results, for example because it was too large or has expired.
        last_error: {type: string, description: 'The reason of the latest failed delivery, truncated to 256 bytes.'}
        last_error_at: {type: string, format: date-time}
        last_traceback: {type: string, description: 'The traceback of that failure, if the worker sent one and it is still kept.'}
        record:
          $ref: '#/components/schemas/Record'
          description: Present in a list of jobs, unless the record can no longer be read.
    QueueJobList:
      type: object
      required: [jobs]
      properties:
        jobs:
          type: array
          items: {$ref: '#/components/schemas/QueueJob'}
        failed:
          type: integer
          format: int64
          description: The number of records that this request skipped because `where` could not be evaluated.
        first_failure: {type: string, description: The first skipped record and the reason.}
        next_page_token:
          type: string
          description: Pass as `page_token` to get the next page. Absent on the last page.
    QueueActivity:
      type: object
      required: [workers, history]
      properties:
        workers:
          type: array
          items: {$ref: '#/components/schemas/QueueWorker'}
          description: Up to 1,000 workers that hold jobs, wait for a job, or have asked for one in the last 30 seconds, sorted by name.
        history:
          type: array
          items: {$ref: '#/components/schemas/QueueMinute'}
          description: The last 60 minutes, oldest first. The last element is the current minute.
        incomplete: {type: boolean, description: 'True if a node did not respond, so that its workers and counts are missing.'}
    QueueWorker:
      type: object
      required: [name, locked]
      properties:
        name: {type: string, description: "The header `Log-Worker`, an IP address, the client ID of a Kafka consumer, or the node that sends a webhook."}
        locked: {type: integer, format: int64, description: The number of jobs that it holds.}
    QueueMinute:
      type: object
      required: [time, completed, failed]
      properties:
        time: {type: string, format: date-time, description: The start of the minute.}
        completed: {type: integer, format: int64, description: The jobs that were accepted.}
        failed: {type: integer, format: int64, description: 'The deliveries that failed, whether or not a retry followed.'}
    QueueDeadLetters:
      type: object
      required: [jobs]
      properties:
        jobs:
          type: array
          items: {$ref: '#/components/schemas/QueueJob'}
        failed:
          type: integer
          format: int64
          description: The number of records that this request skipped because `where` could not be evaluated.
        first_failure: {type: string, description: The first skipped record and the reason.}
        next_page_token:
          type: string
          description: Pass as `page_token` to get the next page. Absent on the last page.
    QueuePurge:
      type: object
      additionalProperties: false
      properties:
        include_dead: {type: boolean, description: 'If true, dead jobs are canceled too. Their dead letters stay in their topic.'}
    QueuePurged:
      type: object
      required: [purged]
      properties:
        purged: {type: integer, format: int64, description: 'The number of canceled jobs. In a long backlog, this counts offsets.'}
    WebhookAttempt:
      type: object
      description: One request to a queue's endpoint.
      required: [time, duration_ms, result, url, node, webhook_id]
      properties:
        time: {type: string, format: date-time, description: When the request began.}
        duration_ms: {type: integer, format: int64}
        result: {type: string, description: '`succeeded` after a 2xx response, and otherwise `failed`.'}
        url: {type: string, description: The endpoint at that time.}
        node: {type: integer, format: int32, description: The node that sent the request.}
        webhook_id: {type: string}
        test: {type: boolean, description: 'True for a test request, which has no record.'}
        topic: {type: string}
        partition: {type: integer, format: int32}
        offset: {$ref: '#/components/schemas/Offset'}
        delivery: {type: integer, format: int32, description: The request's `Log-Delivery` header.}
        status: {type: integer, format: int32, description: The response's status code. Absent if there was no response.}
        error: {type: string, description: Why the attempt failed.}
        response:
          type: string
          description: >-
            Up to 1,024 bytes of the response body, with invalid UTF-8 replaced and the queue's credentials removed. It is
            untrusted: escape it before you show it.
        response_truncated: {type: boolean, description: True if the body was longer.}
    WebhookAttempts:
      type: object
      required: [attempts]
      properties:
        attempts:
          type: array
          items: {$ref: '#/components/schemas/WebhookAttempt'}
        next_page_token:
          type: string
          description: Pass as `page_token` to get the next page. Absent on the last page.
    ScheduleSettings:
      type: object
      additionalProperties: false
      properties:
        cron:
          type: string
          description: >-
            Five fields: minute, hour, day of the month, month and day of the week. `@hourly`, `@daily`, `@weekly`,
            `@monthly` and `@yearly` also work.
        timezone: {type: [string, 'null'], description: An IANA time zone such as `Europe/Berlin`. Defaults to `UTC`.}
        topic:
          type: string
          description: As with a write, a missing topic is created if automatic creation is allowed.
        record: {$ref: '#/components/schemas/ScheduleRecord'}
        missed:
          type: [string, 'null']
          description: >-
            Which due times are written after downtime: the `latest` one (the default), `all` (the latest 1,000), or `none`.
            The others raise the alert `ChronikScheduleMissed`.
        paused:
          type: [boolean, 'null']
          description: Due times during a pause are never written. PUT changes it only if it is true or false.
        validate_only: {type: boolean, description: 'If true, only check the request, and respond with 200 and the schedule as it would be.'}
        name: {type: string, readOnly: true, description: Ignored.}
        needs_owner: {type: boolean, readOnly: true, description: Ignored.}
        owner: {type: string, readOnly: true, description: Ignored.}
        created_at: {type: string, format: date-time, readOnly: true, description: Ignored.}
        next_runs: {type: array, items: {type: string, format: date-time}, readOnly: true, description: Ignored.}
        last_runs: {type: array, items: {$ref: '#/components/schemas/ScheduleRun'}, readOnly: true, description: Ignored.}
        error: {type: string, readOnly: true, description: Ignored.}
        error_since: {type: string, format: date-time, readOnly: true, description: Ignored.}
    ScheduleRecord:
      type: object
      description: >-
        The record that each run writes, of up to 16 KiB, with fields as in `BatchRecord`. Set either `value` or `json`. A run
        adds the headers `chronik-schedule`, with the schedule's name, and `chronik-schedule-time`, with the due time in Unix
        milliseconds. A value that is given as JSON gets the header `content-type: application/json`, unless the record has a
        content type. In a response, the value is always the string `value`.
      additionalProperties: false
      properties:
        key: {type: [string, 'null']}
        key_encoding: {$ref: '#/components/schemas/Encoding'}
        value: {description: 'A string is stored as text, null as a tombstone, and any other JSON value as compact JSON text.'}
        json: {description: The value as any JSON document.}
        encoding: {$ref: '#/components/schemas/Encoding'}
        headers:
          type: array
          items: {$ref: '#/components/schemas/Header'}
        partition: {type: integer, format: int32, minimum: 0, maximum: 2147483647}
    Schedule:
      type: object
      description: A schedule's settings, which `ScheduleSettings` describes, and its runs.
      required: [name, cron, timezone, topic, missed, paused, created_at, next_runs, last_runs]
      properties:
        name: {type: string}
        cron: {type: string}
        timezone: {type: string}
        topic: {type: string}
        record:
          $ref: '#/components/schemas/ScheduleRecord'
          description: >-
            Absent in a list, and for a user who has not supplied it and may not read the topic. A scoped token also
            needs Read on the topic in its scope, unless its request has the record.
        missed: {type: string}
        paused: {type: boolean}
        owner:
          type: string
          description: The user who last changed the schedule, and whose current permissions and quota apply to its writes.
        needs_owner: {type: boolean, description: 'True if the owner can no longer log in, as after its API token has ended.'}
        created_at: {type: string, format: date-time}
        next_runs:
          type: array
          items: {type: string, format: date-time}
          description: The next five due times, or one in a list, with the offset of `timezone`. Empty while paused.
        last_runs:
          type: array
          items: {$ref: '#/components/schemas/ScheduleRun'}
          description: The last five runs, or one in a list, newest first.
        error: {type: string, description: Why a due record cannot be written. Absent unless the schedule is failing.}
        error_since: {type: string, format: date-time}
    ScheduleRun:
      type: object
      description: A record that a schedule has written.
      required: [due_at, written_at, topic, partition, offset]
      properties:
        due_at: {type: string, format: date-time}
        written_at: {type: string, format: date-time}
        topic: {type: string}
        partition: {type: integer, format: int32}
        offset: {$ref: '#/components/schemas/Offset'}
        manual: {type: boolean, description: True if a user has started the run.}
        skipped: {type: integer, format: int64, description: The number of due times before this one that were missed and not written.}
    ScheduleList:
      type: object
      required: [schedules]
      properties:
        schedules:
          type: array
          items: {$ref: '#/components/schemas/Schedule'}
        next_page_token:
          type: string
          description: Pass as `page_token` to get the next page. Absent on the last page.
    MirrorSettings:
      type: object
      additionalProperties: false
      required: [source, topics]
      properties:
        source:
          type: array
          items: {type: string}
          description: Kafka bootstrap addresses as HOST:PORT. The nodes must allow them and all advertised brokers with `--mirror-allow`.
        topics:
          type: array
          items: {type: string}
          description: Names of the topics to copy, in which `*` matches anything. Internal topics are never copied.
        exclude_topics:
          type: array
          items: {type: string}
          description: Names or patterns of topics to omit.
        groups:
          type: [array, 'null']
          items: {type: string}
          description: Names or patterns of the consumer groups whose offsets are copied. Defaults to all. An empty list selects none.
        schemas: {type: string, description: The URL of a schema registry whose schemas are imported with their IDs.}
        standby:
          type: boolean
          description: >-
            Copy a whole Chronik cluster, with its topic IDs, accounts, schemas, queues and schedules. This cluster must be empty
            unless `adopt` is set, and responds to changes with 503 `read_only` until the promotion. Set `topics` to `["*"]`.
        acls: {type: boolean, description: Copy the ACLs of the mirrored topics and groups.}
        replication_factor: {type: integer, format: int32, description: The number of local replicas. Defaults to the node's default.}
        configs:
          type: object
          additionalProperties: {type: string}
          description: Topic configs that override those of the source.
        throttle: {type: integer, format: int64, description: 'A limit in bytes per second for copying and verifying, at least 1024. 0 means no limit.'}
        adopt: {type: boolean, description: 'Continue existing local topics that match the source, as in a failback.'}
        allow_plaintext: {type: boolean, description: Allow logins without TLS.}
        source_tls: {type: boolean, description: Connect to the brokers with TLS. `source_ca` and `source_cert` imply it.}
        source_mechanism:
          type: string
          description: >-
            `PLAIN`, `SCRAM-SHA-256`, `SCRAM-SHA-512`, `OAUTHBEARER` or `AWS_MSK_IAM`. Defaults to `OAUTHBEARER` with
            `source_token_url`, and otherwise to `SCRAM-SHA-512` with a user.
        source_user: {type: string, description: 'The user name for the brokers, the OAuth client ID, or the AWS access key ID.'}
        source_password:
          type: string
          writeOnly: true
          description: The password or secret of `source_user`, or a fixed token for `OAUTHBEARER`. It is never returned.
        source_token_url:
          type: string
          description: The OAuth endpoint that issues tokens for the client credentials. The nodes must allow it with `--mirror-allow`.
        source_token_scope: {type: string, description: 'The scopes to request from `source_token_url`, separated by spaces.'}
        source_token_ca: {type: string, description: The CA certificates of `source_token_url` as PEM. Defaults to the system's CAs.}
        source_extensions:
          type: object
          additionalProperties: {type: string}
          description: SASL extensions for `OAUTHBEARER`. They are returned, so they must not be secret.
        source_session_token: {type: string, writeOnly: true, description: The session token of temporary AWS credentials. It is never returned.}
        source_ca: {type: string, description: The CA certificates of the brokers as PEM. Defaults to the system's CAs.}
        source_cert: {type: string, description: A client certificate for the brokers as PEM.}
        source_key: {type: string, writeOnly: true, description: The private key of `source_cert` as PEM. It is never returned.}
        schemas_user: {type: string, description: The user name for the registry.}
        schemas_password: {type: string, writeOnly: true, description: The password of `schemas_user`. It is never returned.}
        schemas_ca: {type: string, description: The CA certificates of the registry as PEM. Defaults to the system's CAs.}
        schemas_cert: {type: string, description: A client certificate for the registry as PEM.}
        schemas_key: {type: string, writeOnly: true, description: The private key of `schemas_cert` as PEM. It is never returned.}
    MirrorList:
      type: object
      required: [mirrors]
      properties:
        mirrors:
          type: array
          items: {$ref: '#/components/schemas/Mirror'}
    Mirror:
      type: object
      required: [name, state, settings, created_at, topic_count, stopped_partitions, lag_records, lag_seconds, sync]
      properties:
        name: {type: string}
        state: {type: string, description: '`mirroring`, `paused`, `promoting` or `promoted`.'}
        settings: {$ref: '#/components/schemas/MirrorSettings'}
        created_at: {type: string, format: date-time}
        source_cluster_id: {type: string}
        error: {type: string, description: 'A failure that is being retried, or why the mirror is paused.'}
        warnings:
          type: array
          items: {type: string}
          description: What will differ from the source, such as patterns that match nothing and narrowed ACLs.
        topic_count: {type: integer, format: int32}
        stopped_partitions: {type: integer, format: int32}
        lag_records: {type: integer, format: int64, description: The offsets between the local and the source's high watermark. It is -1 instead of 0 while a part is unknown.}
        lag_seconds: {type: number, format: double, description: How far the copy is behind the source. It is -1 instead of 0 while a part is unknown.}
        sync:
          type: array
          items: {$ref: '#/components/schemas/MirrorSync'}
        promotion: {$ref: '#/components/schemas/MirrorPromotion'}
        set_aside:
          type: array
          items: {type: string}
          description: What a standby has done with local data that its source lacks, newest first.
        topics:
          type: array
          items: {$ref: '#/components/schemas/MirrorTopic'}
          description: Absent in a list.
    MirrorSync:
      type: object
      description: The synchronization of one kind of metadata.
      required: [kind, count]
      properties:
        kind: {type: string, description: '`topics`, `groups`, `schemas` or `acls`. A standby has `metadata`, `state` and `groups`.'}
        synced_at: {type: string, format: date-time, description: The time of the last success. Absent before the first.}
        count: {type: integer, format: int32, description: 'The number of topics, groups, schema versions or ACLs.'}
        error: {type: string, description: Why the last attempt failed.}
        skipped:
          type: array
          items: {type: string}
          description: What was not copied, each with its reason.
    MirrorTopic:
      type: object
      required: [name, state, lag_records, lag_seconds, partitions]
      properties:
        name: {type: string}
        state: {type: string, description: '`mirroring`, `paused`, `stopped`, `promoting` or `promoted`.'}
        reason: {$ref: '#/components/schemas/MirrorReason'}
        detail: {type: string, description: Explains the reason of the topic or of its first stopped partition.}
        lag_records: {type: integer, format: int64, description: The offsets between the local and the source's high watermark. It is -1 instead of 0 while a part is unknown.}
        lag_seconds: {type: number, format: double, description: How far the copy is behind the source. It is -1 instead of 0 while a part is unknown.}
        skipped_configs:
          type: array
          items: {type: string}
          description: Configs of the source that were not copied, as NAME=VALUE.
        partitions:
          type: array
          items: {$ref: '#/components/schemas/MirrorPartition'}
    MirrorPartition:
      type: object
      required: [partition, local_end, source_end, state, lag_records, lag_seconds]
      properties:
        partition: {type: integer, format: int32}
        local_end: {type: integer, format: int64, description: 'The local high watermark, or -1 if it is unknown.'}
        source_end: {type: integer, format: int64, description: 'The last known high watermark of the source, or -1.'}
        source_seen_at: {type: string, format: date-time, description: When `source_end` was last confirmed.}
        state: {type: string, description: '`mirroring`, `paused`, `stopped`, `promoting` or `promoted`.'}
        reason: {$ref: '#/components/schemas/MirrorReason'}
        detail: {type: string, description: 'Explains the reason, or a failure that is being retried.'}
        lag_records: {type: integer, format: int64, description: The offsets between the local and the source's high watermark. It is -1 instead of 0 while a part is unknown.}
        lag_seconds: {type: number, format: double, description: How far the copy is behind the source. It is -1 instead of 0 while a part is unknown.}
        lost:
          type: array
          items: {$ref: '#/components/schemas/MirrorRange'}
          description: Offsets that the source deleted before they were copied.
        needs_verify:
          type: boolean
          description: Tombstones may be missing, so a planned promotion requires a successful verification.
    MirrorReason:
      type: string
      description: >-
        Why copying has stopped: `gap` (the source deleted records that were not copied), `diverged` (the source has other
        records), `bad_batch` (a batch is corrupt or too large), `topic_exists` (a local topic has the name), `create_failed`
        (the local topic cannot be created yet), `source_deleted`, or `source_replaced` (the topic or cluster has a new ID).
        A promoted topic has `source_written` if its source has received records since the promotion.
    MirrorRange:
      type: object
      required: [from, to]
      properties:
        from: {type: integer, format: int64, description: The first offset.}
        to: {type: integer, format: int64, description: The offset after the last one.}
    MirrorTopicPatterns:
      type: array
      minItems: 1
      items: {type: string}
      description: Names of topics, in which `*` matches anything. Omit it to select the whole mirror.
    MirrorSelection:
      type: object
      additionalProperties: false
      properties:
        topics: {$ref: '#/components/schemas/MirrorTopicPatterns'}
    MirrorResume:
      type: object
      additionalProperties: false
      properties:
        topics: {$ref: '#/components/schemas/MirrorTopicPatterns'}
        skip_gap: {type: boolean, description: 'Continue after records that the source has deleted, and record the lost range.'}
    MirrorPromote:
      type: object
      additionalProperties: false
      properties:
        topics: {$ref: '#/components/schemas/MirrorTopicPatterns'}
        force: {type: boolean, description: Do not wait for the source. Records that are not copied yet will be missing.}
        dry_run: {type: boolean, description: Only return the current blockers or the report.}
        quiet_for_ms:
          type: integer
          format: int64
          minimum: 0
          maximum: 86400000
          description: How long the source must have had no writes. Defaults to 10000.
        timeout_ms:
          type: integer
          format: int64
          minimum: 1
          maximum: 86400000
          description: How long a planned promotion may wait. Defaults to 300000.
    MirrorPromotion:
      type: object
      description: The progress or the report of a promotion. A mirror shows its latest one.
      required: [id, state, force, topics, started_at]
      properties:
        id: {type: integer, format: int64, description: Counts the promotions of the mirror. 0 for a dry run.}
        state: {type: string, description: '`running`, `complete`, `failed` or `dry_run`.'}
        force: {type: boolean}
        topics:
          type: array
          items: {type: string}
          description: The topics that are promoted.
        started_at: {type: string, format: date-time}
        ended_at: {type: string, format: date-time}
        blockers:
          type: array
          items: {type: string}
          description: What a planned promotion waits for, or why it has failed.
        warnings:
          type: array
          items: {type: string}
          description: What may be missing.
        clamped_groups:
          type: array
          items: {type: string}
          description: Groups whose offsets at the source were beyond the local log.
        schemas_synced_at: {type: string, format: date-time, description: The time of the last schema import.}
        partitions:
          type: array
          items: {$ref: '#/components/schemas/MirrorPromotedPartition'}
          description: Includes those of earlier forced promotions. Absent in a list of mirrors.
    MirrorPromotedPartition:
      type: object
      required: [topic, partition, local_end, source_end, missing]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        local_end: {type: integer, format: int64, description: 'The local high watermark, or -1 if it is unknown.'}
        source_end: {type: integer, format: int64, description: 'The last known high watermark of the source, or -1.'}
        source_seen_at: {type: string, format: date-time, description: When `source_end` was last confirmed.}
        missing: {type: integer, format: int64, description: The offsets that the source is known to have had beyond `local_end`.}
    MirrorVerifyLine:
      type: object
      description: The result of a partition, or an object with only `heartbeat`, `end` or `error`.
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        result: {type: string, description: '`equal`, `different`, or `failed` if the partition could not be compared.'}
        from: {type: integer, format: int64, description: The first offset that both sides hold.}
        to: {type: integer, format: int64, description: The offset after the last one that both sides hold.}
        records:
          type: integer
          format: int64
          description: The number of local records in the range, or for a compacted topic that of its keys with a value.
        compacted: {type: boolean}
        sha256: {type: string, description: 'The checksum of the records, if they are equal and not compacted.'}
        offset: {type: integer, format: int64, description: The offset of the first difference.}
        detail: {type: string, description: Explains the difference or the failure.}
        heartbeat: {$ref: '#/components/schemas/MirrorVerifySummary'}
        end: {$ref: '#/components/schemas/MirrorVerifySummary'}
        error: {$ref: '#/components/schemas/Problem'}
    MirrorVerifySummary:
      type: object
      description: The number of results so far, in total and of each kind.
      required: [partitions, equal, different, failed]
      properties:
        partitions: {type: integer, format: int32}
        equal: {type: integer, format: int32}
        different: {type: integer, format: int32}
        failed: {type: integer, format: int32}
    Cluster:
      type: object
      required:
        [cluster_id, node_id, controller, nodes, offline_partitions, under_replicated_partitions, raft, limits]
      properties:
        cluster_id: {type: string}
        node_id: {type: integer, format: int32, description: The ID of the responding node.}
        controller: {type: integer, format: int32, description: 'The controller''s node ID, or 0 if none is known.'}
        as_of:
          type: string
          format: date-time
          description: >-
            When the responding node lost contact with the last controller. The information about other nodes and
            partitions dates from that time and may be stale. Absent while there is a controller.
        version: {type: string, description: The version of the responding node.}
        read_only: {type: string, description: Why the cluster rejects changes with 503 `read_only`. Absent if it accepts them.}
        max_format_version:
          type: integer
          description: The newest version of stored formats that this node supports. Absent before 0.5.0.
        trace_url:
          type: string
          description: >-
            The URL template of the trace viewer (`--trace-url`), with `{trace_id}` as a placeholder. Absent if none is
            configured.
        nodes:
          type: array
          items: {$ref: '#/components/schemas/Node'}
        topics: {type: integer, format: int32}
        partitions: {type: integer, format: int32}
        offline_partitions: {type: integer, format: int32}
        under_replicated_partitions: {type: integer, format: int32}
        damaged_ranges: {type: integer, description: The number of damaged ranges that no node has repaired. Absent before 0.6.0.}
        damage:
          type: array
          items: {$ref: '#/components/schemas/DamagedRange'}
          description: Those ranges in the topics that the user may describe, at most 1,000 for each node.
        racks:
          type: array
          items: {$ref: '#/components/schemas/Rack'}
          description: The racks, sorted by name. Absent if no node has a rack.
        under_spread_partitions:
          type: integer
          format: int32
          description: >-
            The number of partitions whose replicas are in fewer racks than they could be. Nodes that are down count as
            possible locations, and a node without a rack counts as a rack of its own. Absent if no node has a rack.
        one_rack_partitions:
          type: integer
          format: int32
          description: How many of the under-spread partitions have all replicas in one rack. Absent if no node has a rack.
        quorum_needs_one_rack:
          type: boolean
          description: >-
            Whether one of `racks` holds the quorum although the cluster has several racks. A node without a rack counts
            as a rack of its own. Absent if no node has a rack.
        raft: {$ref: '#/components/schemas/Raft'}
        limits: {$ref: '#/components/schemas/Limits'}
    Rack:
      type: object
      required: [name, nodes, voters, holds_quorum]
      properties:
        name: {type: string}
        nodes: {type: array, items: {type: integer, format: int32}, description: The IDs of the nodes in the rack.}
        voters:
          type: array
          items: {type: integer, format: int32}
          description: Those of the nodes that vote in the metadata Raft group.
        holds_quorum:
          type: boolean
          description: >-
            Whether the voters outside this rack are too few for a majority. If such a rack is lost, there is no
            controller, and therefore no failover.
    Node:
      type: object
      required: [id, http, kafka, peer, alive]
      properties:
        id: {type: integer, format: int32}
        http:
          type: string
          description: >-
            The node's HTTP address for clients of the listener that received this request. Empty if it has none for
            them.
        kafka: {type: string, description: The same address for Kafka clients.}
        peer: {type: string}
        rack: {type: string, description: The node's `--rack`. Absent if it has none.}
        alive: {type: boolean}
        down_since:
          type: string
          format: date-time
          description: When the controller declared the node down, or when the node left. Absent while it is alive.
        draining: {type: boolean, description: Whether the node is draining. A draining node is not given leadership.}
        health:
          type: string
          description: >-
            `healthy`, `slow_disk`, `slow_network`, or `probation` after the node was slow or failed repeatedly. A node
            that is not healthy leads only the partitions that no healthier replica can lead. Independent of `alive`.
        health_reason: {type: string, description: Why the node is not healthy. Absent if it is.}
        clock_offset_ms:
          type: integer
          format: int64
          description: >-
            How far the node's clock is ahead of the median of the nodes' clocks, or behind it if negative. Absent if the
            responding node cannot read that clock, and in responses to changes.
        verified_since:
          type: string
          format: date-time
          description: >-
            The time of the last complete scrub: the node has written or verified all of its segments since then. For other
            nodes than the responding one, it may be up to an hour too early. Present only in the cluster's description.
        voter:
          type: boolean
          description: Whether the node votes in the metadata Raft group. A node that joins starts as a learner.
        leaders: {type: integer, format: int32, description: The number of partitions that the node leads.}
        replicas: {type: integer, format: int32, description: The number of replicas on the node.}
        reassigning:
          type: integer
          format: int32
          description: The number of the node's replicas that are being moved to other nodes.
        bytes_left:
          type: integer
          format: int64
          description: >-
            Approximate number of bytes left to replicate before those replicas are removed. Present only when you get a
            single node, and absent if a leader did not respond in time.
    ClusterLoad:
      type: object
      required: [bucket_seconds, nodes]
      properties:
        bucket_seconds:
          type: array
          items: {type: number, format: double}
          description: The upper bounds of the `commit_cycles` buckets, in seconds and in ascending order.
        nodes:
          type: array
          items: {$ref: '#/components/schemas/NodeLoad'}
    LagHistory:
      type: object
      required: [samples]
      properties:
        samples:
          type: array
          items: {$ref: '#/components/schemas/LagSample'}
          description: Oldest first. There is no sample for a time at which the groups could not be listed.
    LagSample:
      type: object
      required: [age_seconds, lag]
      properties:
        age_seconds: {type: number, format: double, description: The time since the sample was taken.}
        lag: {type: integer, format: int64, description: The sum of the groups' lag.}
        incomplete:
          type: boolean
          description: >-
            True if `lag` may be too low, because a coordinator or a leader did not respond, or because the cluster had more
            than 10,000 groups.
    LoadHistory:
      type: object
      required: [bucket_seconds, samples]
      properties:
        bucket_seconds:
          type: array
          items: {type: number, format: double}
          description: The upper bounds of the `commit_cycles` buckets, in ascending order.
        samples:
          type: array
          items: {$ref: '#/components/schemas/LoadSample'}
          description: Up to 61 samples, oldest first.
    LoadSample:
      type: object
      required: [age_seconds, nodes]
      properties:
        age_seconds: {type: number, format: double, description: The time since the sample was taken.}
        nodes:
          type: array
          items: {$ref: '#/components/schemas/NodeLoad'}
    NodeLoad:
      type: object
      required: [id, answered]
      properties:
        id: {type: integer, format: int32}
        answered: {type: boolean, description: 'Whether the node responded. If false, only `id` is known.'}
        appended_records: {type: integer, format: int64, description: The number of records accepted for writing.}
        appended_bytes: {type: integer, format: int64, description: 'The size of those records, in bytes.'}
        read_bytes:
          type: integer
          format: int64
          description: The size of the batches returned to readers, in bytes.
        commit_cycles:
          type: array
          items: {type: integer, format: int64}
          description: >-
            A non-cumulative histogram of commit cycle durations, including fsync. It has one count for each bound in
            `bucket_seconds`, and a final count for cycles above the highest bound.
        disk_free_bytes:
          type: integer
          format: int64
          description: Free space on the disk of the node's data directory, in bytes.
        disk_total_bytes:
          type: integer
          format: int64
          description: The size of that disk, in bytes. Absent in the history, and if the node does not report it.
        log_bytes:
          type: integer
          format: int64
          description: >-
            The size of the node's logs, as leader and as follower, in bytes. Absent in the history, and if the node
            does not report it.
        disk_full: {type: boolean, description: Whether the node is rejecting writes because its disk is full.}
    Drain:
      type: object
      additionalProperties: false
      properties:
        replicas: {type: boolean, default: false, description: Also move the node's replicas to other nodes.}
        throttle_bytes_per_second: {$ref: '#/components/schemas/Throttle'}
    ControllerMove:
      type: object
      additionalProperties: false
      required: [node]
      properties:
        node:
          type: integer
          format: int32
          description: The ID of the new controller. It must be a live voter in the metadata Raft group.
    Controller:
      type: object
      required: [controller, term]
      properties:
        controller: {type: integer, format: int32}
        term: {type: integer, format: int64, description: The Raft term of the metadata group.}
    Election:
      type: object
      additionalProperties: false
      properties:
        topic: {type: string, description: The topic to elect leaders for. Defaults to all topics.}
        partition:
          type: integer
          format: int32
          minimum: 0
          description: The partition to elect a leader for. Defaults to all partitions of the topic.
        unclean:
          type: boolean
          default: false
          description: Allow an unclean election, which may lose records. Requires `topic` and `partition`.
        leader:
          type: integer
          format: int32
          minimum: 1
          description: >-
            The node to elect in an unclean election. Defaults to the live replica with the highest epoch, then the
            longest log.
        dry_run:
          type: boolean
          default: false
          description: Return the plan for the unclean election without running it.
    Elected:
      type: object
      required: [elected]
      properties:
        elected: {type: integer, format: int32, description: The number of partitions whose leader changed.}
        plan: {$ref: '#/components/schemas/ElectionPlan'}
    RecoveryRequest:
      type: object
      additionalProperties: false
      properties:
        topic: {type: string, description: The topic to recover. Defaults to all topics.}
        dry_run: {type: boolean, description: 'Return the plans, and change nothing.'}
        accept_data_loss: {type: boolean, description: Must be true unless `dry_run` is.}
    Recovery:
      type: object
      required: [offline, failed, partitions]
      properties:
        offline: {type: integer, description: The number of partitions that were offline.}
        failed: {type: integer, description: 'How many of them stay offline, or would after a dry run.'}
        partitions:
          type: array
          description: The offline partitions of the topics that the user may describe, sorted by topic and number.
          items: {$ref: '#/components/schemas/PartitionRecovery'}
        damaged: {type: integer, description: The number of partitions that had damaged records.}
        still_damaged: {type: integer, description: 'How many of them stay damaged, or would after a dry run.'}
        damage:
          type: array
          description: The damaged partitions of the topics that the user may describe, sorted by topic and number.
          items: {$ref: '#/components/schemas/DamageRecovery'}
    DamageRecovery:
      type: object
      required: [topic, partition, lost, aborted, unreachable_nodes]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        lost:
          type: array
          description: The offsets without an intact copy. Empty if the partition was repaired without a loss.
          items: {$ref: '#/components/schemas/OffsetRange'}
        aborted:
          type: array
          description: The offsets within which transactions are aborted in this partition, because their markers are lost.
          items: {$ref: '#/components/schemas/OffsetRange'}
        unreachable_nodes:
          type: array
          description: The replicas that did not respond. They may have an intact copy.
          items: {type: integer, format: int32}
        backup_error: {type: string, description: 'Why the continuous backup, which may have an intact copy, was not read.'}
        error: {type: string, description: Why the partition stays damaged.}
    OffsetRange:
      type: object
      required: [first_offset, last_offset]
      properties:
        first_offset: {type: integer, format: int64}
        last_offset: {type: integer, format: int64}
    DamagedRange:
      type: object
      description: Offsets that a node cannot read from its replica.
      required: [node, topic, partition, first_offset, last_offset, may_have_markers]
      properties:
        node: {type: integer, format: int32}
        topic: {type: string}
        partition: {type: integer, format: int32}
        first_offset: {type: integer, format: int64}
        last_offset: {type: integer, format: int64}
        may_have_markers: {type: boolean, description: Whether the outcome of transactions may depend on the range.}
    PartitionRecovery:
      type: object
      required: [topic, partition]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        plan: {$ref: '#/components/schemas/ElectionPlan'}
        error: {type: string, description: Why the partition stays offline.}
    ElectionPlan:
      type: object
      description: The effect of an unclean election. Returned for a dry run and for a recovery.
      required: [leader, replicas]
      properties:
        leader: {type: integer, format: int32, description: The replica that would become the leader.}
        lost_from_offset:
          type: integer
          format: int64
          description: >-
            The log end offset of the new leader. Records acknowledged at or above this offset would be lost, and their
            offsets reused. Absent if that node runs an older release.
        replicas: {type: array, items: {$ref: '#/components/schemas/ReplicaLog'}}
    ReplicaLog:
      type: object
      description: The state of one replica. The log fields are absent if its node is down or runs an older release.
      required: [node, alive, complete]
      properties:
        node: {type: integer, format: int32}
        alive: {type: boolean}
        complete:
          type: boolean
          description: >-
            Whether the replica had all acknowledged records when it last ran. If so, restarting its node with the same
            disk loses nothing.
        log_start_offset: {$ref: '#/components/schemas/Offset'}
        log_end_offset: {$ref: '#/components/schemas/Offset'}
        last_epoch:
          type: integer
          format: int32
          description: The leader epoch of the replica's last record, or -1 if it has no records.
        truncated_offsets:
          type: integer
          format: int64
          description: >-
            The minimum number of offsets that would be truncated from the replica's log to follow the new leader.
    Reassignment:
      type: object
      additionalProperties: false
      required: [replicas]
      properties:
        replicas:
          type: array
          items: {type: integer, format: int32}
          description: The IDs of the nodes that should hold the partition, with the preferred leader first.
        throttle_bytes_per_second: {$ref: '#/components/schemas/Throttle'}
    SpreadRequest:
      type: object
      additionalProperties: false
      properties:
        dry_run: {type: boolean, description: 'Return the plan, and change nothing.'}
        throttle_bytes_per_second:
          type: integer
          format: int64
          minimum: 0
          description: >-
            The bytes per second that each node may send for the moves: at least 1024, or 0 for no limit. If omitted, a
            running spread keeps its throttle, and a new one has none.
        max_moves:
          type: integer
          format: int32
          minimum: 1
          maximum: 1000
          description: >-
            How many partitions may be moved at once, including those that a drain or a reassignment moves. If omitted,
            a running spread keeps its limit, and a new one has 16.
    SpreadStatus:
      type: object
      required: [running, moving, remaining]
      properties:
        running: {type: boolean}
        started_at: {type: string, format: date-time, description: Absent unless a spread is running.}
        throttle_bytes_per_second: {$ref: '#/components/schemas/Throttle'}
        max_moves: {type: integer, format: int32, description: Absent unless a spread is running.}
        planned:
          type: integer
          format: int32
          description: The number of moves when the spread started. Absent unless a spread is running.
        moving:
          type: integer
          format: int32
          description: The number of partitions that are being reassigned, by a spread or otherwise.
        remaining: {$ref: '#/components/schemas/SpreadPlan'}
    SpreadPlan:
      type: object
      description: >-
        The moves that have not started. `moves` and `skipped` each list at most `limits.page` partitions, and only
        those of topics that the caller may describe. The totals count all partitions.
      required: [total_moves, total_skipped, moves, skipped, nodes]
      properties:
        total_moves: {type: integer, format: int32}
        total_skipped: {type: integer, format: int32}
        moves: {type: array, items: {$ref: '#/components/schemas/SpreadMove'}}
        skipped: {type: array, items: {$ref: '#/components/schemas/SpreadSkip'}}
        nodes: {type: array, items: {$ref: '#/components/schemas/SpreadNode'}}
    SpreadMove:
      type: object
      required: [topic, partition, from, to, reason]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        from: {type: array, items: {type: integer, format: int32}, description: The current replicas.}
        to:
          type: array
          items: {type: integer, format: int32}
          description: The new replicas. The first is the preferred leader.
        reason:
          type: string
          description: >-
            `racks` if the partition is in too few racks, `replicas` to balance replicas, or `leaders` to balance
            preferred leaders, which copies no data.
    SpreadSkip:
      type: object
      description: A partition that cannot be moved now.
      required: [topic, partition, reason, detail]
      properties:
        topic: {type: string}
        partition: {type: integer, format: int32}
        reason:
          type: string
          description: '`moving`, `offline`, `under_replicated`, or `no_rack` if no node of another rack is available.'
        detail: {type: string, description: The cause and what to do about it.}
    SpreadNode:
      type: object
      description: A node's replicas and preferred leaderships, before and after the moves.
      required: [id, replicas, replicas_after, leaders, leaders_after]
      properties:
        id: {type: integer, format: int32}
        rack: {type: string, description: Absent if the node has none.}
        excluded:
          type: string
          description: '`down`, `draining` or `full` if the node gets no replicas for that reason. Otherwise absent.'
        replicas: {type: integer, format: int32}
        replicas_after: {type: integer, format: int32}
        leaders: {type: integer, format: int32}
        leaders_after: {type: integer, format: int32}
    Throttle:
      type: integer
      format: int64
      minimum: 1024
      description: >-
        The maximum rate, in bytes per second, at which each node sends data to new replicas until they are in sync.
        Unlimited by default. In-sync replicas are never throttled. All partitions being moved share a node's rate, and
        if their throttles differ, the highest applies. To change the rate, repeat the request with a new value. The
        rate must exceed the partitions' write rate, or the new replicas never catch up.
    Raft:
      type: object
      required: [term, commit, applied, last_index, voters, learners]
      properties:
        term: {type: integer, format: int64}
        commit: {type: integer, format: int64}
        applied: {type: integer, format: int64}
        last_index:
          type: integer
          format: int64
          description: The index of the last entry in this node's metadata log.
        voters: {type: array, items: {type: integer, format: int32}}
        learners: {type: array, items: {type: integer, format: int32}}
    Limits:
      type: object
      description: This node's limits. A topic's `max.message.bytes` may be lower.
      required:
        [record_bytes, batch_bytes, batch_records, control_bytes, in_flight_bytes, read_records, read_bytes,
         wait_seconds, record_headers, record_header_bytes, key_bytes, page, heartbeat_seconds,
         append_timeout_seconds]
      properties:
        record_bytes:
          type: integer
          format: int64
          examples: [1048576]
          description: Maximum size of a record, in bytes.
        batch_bytes:
          type: integer
          format: int64
          examples: [10485760]
          description: Maximum size of a batch, in bytes.
        batch_records:
          type: integer
          format: int32
          examples: [10000]
          description: Maximum number of records in a batch.
        control_bytes:
          type: integer
          format: int64
          examples: [1048576]
          description: Maximum size of a request body that contains no records, in bytes.
        in_flight_bytes:
          type: integer
          format: int64
          examples: [268435456]
          description: Maximum total size of the request bodies that the node holds at once, in bytes.
        read_records:
          type: integer
          format: int32
          examples: [1000]
          description: Maximum number of records in a page.
        read_bytes: {type: integer, format: int64, examples: [10485760], description: Maximum value of `max_bytes`.}
        wait_seconds:
          type: number
          format: double
          examples: [60]
          description: Maximum value of `wait`, in seconds.
        record_headers:
          type: integer
          format: int32
          examples: [100]
          description: Maximum number of headers in a record.
        record_header_bytes:
          type: integer
          format: int32
          examples: [32768]
          description: Maximum total size of a record's headers, in bytes.
        key_bytes:
          type: integer
          format: int32
          examples: [32768]
          description: Maximum size of a record key, in bytes.
        page:
          type: integer
          format: int32
          examples: [1000]
          description: Maximum number of items in a page of a list.
        heartbeat_seconds:
          type: number
          format: double
          examples: [15]
          description: Maximum time between heartbeats on an idle stream, in seconds.
        append_timeout_seconds:
          type: number
          format: double
          examples: [30]
          description: How long a write waits for its acknowledgment, in seconds.
    Problem:
      type: object
      description: An error, in the problem details format of RFC 9457.
      required: [type, title, status, detail, code, retryable, outcome, trace_id]
      properties:
        type:
          type: string
          format: uri-reference
          description: A link to the error code's entry in this document.
        title: {type: string, description: A short summary. It is the same for every error with this code.}
        status: {type: integer, format: int32, description: The HTTP status code.}
        detail: {type: string, description: What is wrong with this request and how to fix it.}
        code: {$ref: '#/components/schemas/ErrorCode'}
        retryable: {type: boolean, description: Whether the same request can succeed later.}
        outcome:
          type: string
          enum: [not_applied, unknown]
          description: >-
            `not_applied` means that the request changed nothing. `unknown` means that it may have been applied or may
            still be, so retry only if the request is idempotent. Once a request has started a write that is not known
            to have been rejected, its outcome is `unknown` regardless of the error code.
        doc_url:
          type: string
          format: uri-reference
          description: The path at which every node serves the manual's entry for the error code. Releases before 0.6.0 omit it.
        trace_id: {type: string, description: Identifies the request in the node's log and in traces.}
        field: {type: string, description: The invalid field of the request body.}
        line: {type: integer, format: int64, description: 'The invalid line of the request body, starting at 1.'}
        index:
          type: integer
          format: int64
          description: The index of the invalid record in a transaction, a batch or an array of events, starting at 0.
        written: {type: integer, format: int64, description: 'The number of records that a failed upload has stored. If it is not 0, `outcome` is `unknown`.'}
        failed: {type: integer, format: int64, description: 'The number of errors in a failed upload. Records after an error that stopped it are not counted.'}
        parameter: {type: string, description: The name of the invalid parameter.}
        current_offset:
          type: integer
          format: int64
          description: The actual offset that the precondition was compared with.
        log_start_offset: {type: integer, format: int64, description: The first offset that can still be read.}
        high_watermark: {type: integer, format: int64, description: The offset after the last committed record.}
        expected_seq: {type: integer, format: int64, description: The sequence number that the partition expects next.}
        leader: {type: integer, format: int32, description: The node ID of the partition's leader.}
        leader_url:
          type: string
          description: The leader's address, as `https://host:port`, or `host:port` without TLS.
        limit: {type: integer, format: int64, description: The limit that was exceeded.}
        retry_after_ms:
          type: integer
          format: int64
          description: How long to wait before retrying, in milliseconds.
    ErrorCode:
      type: string
      description: >-
        A stable, machine-readable error code. `components.x-problems` lists the status, retryability, outcome and
        remedy of each code.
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
        - unknown_queue
        - invalid_queue
        - invalid_receipt
        - name_in_use
        - too_many_queues
        - job_state
        - push_not_configured
        - unknown_schedule
        - schedule_exists
        - too_many_schedules
        - already_applied
        - outcome_lost
        - not_upgraded
        - lock_expired
        - queue_exists
        - invalid_mirror
        - unknown_mirror
        - mirrored_topic
        - mirror_active
        - promotion_blocked
        - mirror_exists
        - source_unavailable
        - read_only
        - invalid_schema
        - schema_not_found
        - corrupt_batch
        - invalid_batch
        - invalid_compression
        - truncated_body
        - partition_required
        - transactional_batch
        - unauthenticated
        - invalid_credentials
        - invalid_signature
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
        - unknown_stream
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
        - unknown_restore_point
        - unknown_transaction
        - node_state
        - cluster_not_empty
        - not_restoring
        - unusable_restore_point
        - object_store_not_configured
        - object_store_taken
        - stream_mismatch
        - stream_closed
        - record_lost
        - stream_replaced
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
        - not_implemented
        - not_leader
        - no_leader
        - no_controller
        - not_enough_brokers
        - not_enough_replicas
        - offset_not_available
        - coordinator_unavailable
        - coordinator_loading
        - group_rebalancing
        - object_store_unavailable
        - shutting_down
        - not_ready
        - canceled
        - store_failed
        - outcome_unknown
        - disk_full
  # Each entry is a row of docs/reference/ERRORS.md (`make docs`).
    RegistryError:
      type: object
      required: [error_code, message]
      properties:
        error_code:
          type: integer
          format: int32
          description: The HTTP status, usually followed by two digits that name the cause, such as 40401 for an unknown subject.
        message: {type: string}
        trace_id: {type: string, description: 'Of a server error, for searching the log.'}
    RegistrySchemaRequest:
      type: object
      properties:
        schema:
          type: string
          description: >-
            The text of the schema. A registration with only `metadata` or `ruleSet` uses the subject's latest schema.
        schemaType: {type: string, description: '`AVRO` (the default), `PROTOBUF` or `JSON`.'}
        references: {type: array, items: {$ref: '#/components/schemas/RegistryReference'}}
        metadata: {type: object, additionalProperties: true, description: Stored with the schema.}
        ruleSet: {type: object, additionalProperties: true, description: 'Stored with the schema, for serializers to run.'}
        id: {type: integer, format: int32, description: 'The id to use, in the mode `IMPORT`.'}
        version: {type: integer, format: int32, description: 'The version number to use, in the mode `IMPORT`.'}
        guid: {type: string, description: 'The GUID to use, in the mode `IMPORT`.'}
    RegistryReference:
      type: object
      required: [name, subject, version]
      properties:
        name: {type: string, description: 'The Avro type name, Protobuf import path or JSON Schema URL that the schema uses.'}
        subject: {type: string}
        version: {type: integer, format: int32}
    RegistryRegistered:
      type: object
      required: [id, version, guid]
      properties:
        id: {type: integer, format: int32}
        version: {type: integer, format: int32}
        guid: {type: string}
    RegistrySchema:
      type: object
      description: A schema. `subject` and `version` are absent if it was requested by id or GUID.
      required: [id, guid, schema]
      properties:
        subject: {type: string}
        version: {type: integer, format: int32}
        id: {type: integer, format: int32}
        guid: {type: string}
        schemaType: {type: string, description: '`PROTOBUF` or `JSON`. Absent for Avro.'}
        references: {type: array, items: {$ref: '#/components/schemas/RegistryReference'}}
        metadata: {type: object, additionalProperties: true}
        ruleSet: {type: object, additionalProperties: true}
        schema: {type: string, description: The text of the schema.}
        deleted: {type: boolean, description: The version is soft-deleted.}
        maxId: {type: integer, format: int32, description: The highest id that the registry has assigned.}
    RegistrySubjectVersion:
      type: object
      required: [subject, version]
      properties:
        subject: {type: string}
        version: {type: integer, format: int32}
    RegistryContextID:
      type: object
      required: [context, id]
      properties:
        context: {type: string}
        id: {type: integer, format: int32}
    RegistryCompatibility:
      type: object
      required: [is_compatible]
      properties:
        is_compatible: {type: boolean}
        messages: {type: array, items: {type: string}}
    RegistryConfig:
      type: object
      description: Other fields are the settings that were stored without being interpreted.
      additionalProperties: true
      properties:
        compatibilityLevel: {type: string, description: See `compatibility` of `RegistryConfigUpdate`.}
        normalize: {type: boolean}
    RegistryConfigUpdate:
      type: object
      description: A missing field is unchanged. Other fields are stored without being interpreted.
      additionalProperties: true
      properties:
        compatibility:
          type: string
          description: >-
            `BACKWARD` (the default), `BACKWARD_TRANSITIVE`, `FORWARD`, `FORWARD_TRANSITIVE`, `FULL`, `FULL_TRANSITIVE` or
            `NONE`.
        normalize: {type: boolean, description: Normalize every schema as the parameter `normalize` does.}
    RegistryMode:
      type: object
      required: [mode]
      properties:
        mode: {type: string, description: '`READWRITE` (the default), `READONLY`, `READONLY_OVERRIDE` or `IMPORT`.'}
    RegistryClusterID:
      type: object
      required: [id, scope]
      properties:
        id: {type: string}
        scope: {type: object, additionalProperties: true}
    RegistryServerVersion:
      type: object
      required: [version]
      properties:
        version: {type: string}
  x-problems:
    bad_request:
      title: The request is malformed
      status: 400
      retryable: false
      outcome: not_applied
      description: The request is invalid in a way that has no more specific code. Correct what `detail` describes.
    invalid_json:
      title: The body is not valid JSON
      status: 400
      retryable: false
      outcome: not_applied
      description: The body, or one of its lines, cannot be parsed. Fix the JSON syntax.
    unknown_field:
      title: The body has an unknown field
      status: 400
      retryable: false
      outcome: not_applied
      description: Fields are checked strictly. Remove the field named in `field`, or correct its spelling.
    invalid_field:
      title: A field has an invalid type or value
      status: 400
      retryable: false
      outcome: not_applied
      description: Correct the field named in `field`. `detail` describes the expected value.
    unknown_parameter:
      title: The query has an unknown parameter
      status: 400
      retryable: false
      outcome: not_applied
      description: Query parameters are checked strictly. Remove the one named in `parameter`, or correct its spelling.
    invalid_parameter:
      title: A parameter has an invalid value
      status: 400
      retryable: false
      outcome: not_applied
      description: Correct the query parameter, path segment or header named in `parameter`.
    invalid_encoding:
      title: A value does not match its declared encoding
      status: 400
      retryable: false
      outcome: not_applied
      description: Send text as UTF-8, and binary data as standard base64 with padding.
    invalid_topic:
      title: The topic name is not valid
      status: 400
      retryable: false
      outcome: not_applied
      description: >-
        Use 1 to 249 characters from `a-z`, `A-Z`, `0-9`, `.`, `_` and `-`. The names `.` and `..` are not allowed.
    invalid_config:
      title: The topic config is not valid
      status: 400
      retryable: false
      outcome: not_applied
      description: The config name is unknown or its value is not allowed. `detail` names the config.
    invalid_partitions:
      title: The partition count is not valid
      status: 400
      retryable: false
      outcome: not_applied
      description: >-
        The count is out of range, is below the current count, or would remap the keys of a compacted topic without
        `force`. On a read, the topics have too many partitions for that kind of read.
    invalid_replication_factor:
      title: The replication factor is not valid
      status: 400
      retryable: false
      outcome: not_applied
      description: >-
        The replication factor is out of range, or the replica list is inconsistent, for example because it names a node
        twice.
    invalid_page_token:
      title: The page_token is not valid
      status: 400
      retryable: false
      outcome: not_applied
      description: Pass the previous page's `next_page_token` unchanged, or omit the token to start over.
    invalid_cursor:
      title: The cursor is not valid for this read
      status: 400
      retryable: false
      outcome: not_applied
      description: >-
        The cursor was altered or belongs to a different read. Pass it unchanged with the same topics and `order`, or
        omit it to start over.
    invalid_producer:
      title: The producer headers are not valid
      status: 400
      retryable: false
      outcome: not_applied
      description: >-
        Send `Producer-Id`, `Producer-Epoch` and `Producer-Seq` together, once each. Do not combine them with
        `Idempotency-Key` or with Kafka record batches.
    invalid_group:
      title: The group id is not valid
      status: 400
      retryable: false
      outcome: not_applied
      description: Use 1 to 249 bytes of UTF-8 without control characters.
    invalid_ack:
      title: The ack is not valid for this member
      status: 400
      retryable: false
      outcome: not_applied
      description: The `ack` was altered or belongs to another group or member. Send it unchanged, or poll without it.
    corrupt_batch:
      title: The record batch is corrupt
      status: 400
      retryable: false
      outcome: not_applied
      description: A Kafka record batch has a wrong length or checksum, or cannot be decoded. Check the encoder.
    invalid_batch:
      title: The record batch is not valid
      status: 400
      retryable: false
      outcome: not_applied
      description: >-
        The batch is not a valid version 2 record batch, has too many records or headers, or has a record without a key
        for a compacted topic.
    invalid_compression:
      title: The body cannot be decompressed
      status: 400
      retryable: false
      outcome: not_applied
      description: The body does not match its `Content-Encoding`. Send valid gzip or zstd data, or remove the header.
    truncated_body:
      title: The body is truncated
      status: 400
      retryable: false
      outcome: not_applied
      description: Fewer bytes arrived than the request declared. Check `Content-Length` and send the whole body.
    partition_required:
      title: The condition requires an explicit partition
      status: 400
      retryable: false
      outcome: not_applied
      description: >-
        `expect_offset`, `fence`, `Producer-Seq` and Kafka record batches apply to one partition, so add the `partition`
        parameter. `expect_key_offset` also needs `partition` if the key has records in several partitions.
    transactional_batch:
      title: Transactional and control batches are not accepted here
      status: 400
      retryable: false
      outcome: not_applied
      description: Use `POST /v1/transactions` or a transactional Kafka producer instead.
    unauthenticated:
      title: Authentication is required
      status: 401
      retryable: false
      outcome: not_applied
      description: Send an `Authorization` header with a token, or with a user name and password.
    invalid_credentials:
      title: The user name, password or token is wrong
      status: 401
      retryable: false
      outcome: not_applied
      description: Check the user name and password, or whether the token was revoked.
    invalid_signature:
      title: The signature of the URL is invalid
      status: 401
      retryable: false
      outcome: not_applied
      description: Use the whole signed URL and add parameters with `&`, or request a new one.
    credentials_expired:
      title: The token, session or signed URL has expired
      status: 401
      retryable: false
      outcome: not_applied
      description: Log in again, or create a new API token or signed URL.
    forbidden:
      title: Permission is denied
      status: 403
      retryable: false
      outcome: not_applied
      description: >-
        The caller lacks a permission, which `detail` describes. Ask an administrator for an ACL, or use a token with a
        wider scope.
    weak_password:
      title: The password is too weak
      status: 400
      retryable: false
      outcome: not_applied
      description: >-
        Use at least 12 printable ASCII characters that are not all the same, or omit the password to have one
        generated.
    unknown_user:
      title: The user, token or ACL does not exist
      status: 404
      retryable: false
      outcome: not_applied
      description: Check the user name, token ID or ACL against the current list.
    security_not_ready:
      title: Not all nodes are ready for this security change
      status: 409
      retryable: false
      outcome: not_applied
      description: Make sure that all nodes are running, upgraded and started with `--secret-file`.
    quota_exceeded:
      title: The quota is exceeded
      status: 429
      retryable: true
      outcome: not_applied
      description: >-
        The user or client is over its rate limit. Retry after `Retry-After`, or ask an administrator to raise the
        quota.
    tls_required:
      title: TLS is required
      status: 403
      retryable: false
      outcome: not_applied
      description: >-
        Use `https://`. If the request contained credentials, change them, because they were sent unencrypted.
    user_exists:
      title: The user already exists
      status: 409
      retryable: false
      outcome: not_applied
      description: Choose another name, or update the existing user.
    too_many_logins:
      title: Too many logins are in progress
      status: 429
      retryable: true
      outcome: not_applied
      description: Retry after `Retry-After`. Reuse a session or an API token instead of logging in repeatedly.
    identity_provider_unavailable:
      title: The identity provider is unreachable
      status: 503
      retryable: true
      outcome: not_applied
      description: Retry. If the error persists, check that the node can reach `--oidc-issuer`.
    cross_origin:
      title: The cross-origin request is not allowed
      status: 403
      retryable: false
      outcome: not_applied
      description: >-
        A browser sent the request from another origin. To allow that origin (CORS), add it to `--allowed-origins`.
    host_not_allowed:
      title: The Host header is not allowed
      status: 403
      retryable: false
      outcome: not_applied
      description: Connect with a host name that the node accepts, or add the name to `--allowed-hosts`.
    reserved_topic:
      title: The topic name is reserved
      status: 403
      retryable: false
      outcome: not_applied
      description: Clients cannot create, write to, trim or delete internal topics. Choose another name.
    stale_producer_epoch:
      title: The producer was fenced by a newer instance
      status: 403
      retryable: false
      outcome: not_applied
      description: Another instance of this producer has a higher epoch. Stop this instance.
    not_found:
      title: The path was not found
      status: 404
      retryable: false
      outcome: not_applied
      description: >-
        No operation has this path, or the feature is not enabled on this node. `/openapi.json` lists all paths.
    unknown_topic:
      title: The topic does not exist
      status: 404
      retryable: false
      outcome: not_applied
      description: Check the name, or create the topic.
    unknown_partition:
      title: The partition does not exist
      status: 404
      retryable: false
      outcome: not_applied
      description: Partitions are numbered from 0. Check the topic's partition count.
    unknown_stream:
      title: The stream does not exist
      status: 404
      retryable: false
      outcome: not_applied
      description: The stream was never created, was deleted, or has expired. Create it with `PUT`.
    unknown_key:
      title: The key does not exist
      status: 404
      retryable: false
      outcome: not_applied
      description: The key was never written or has been deleted.
    unknown_node:
      title: The node does not exist
      status: 404
      retryable: false
      outcome: not_applied
      description: '`GET /v1/cluster` lists the node IDs.'
    unknown_record:
      title: There is no record at the offset
      status: 404
      retryable: false
      outcome: not_applied
      description: >-
        The offset has not been written yet, was compacted away, or holds a transaction marker or fence change. Compare
        it with `high_watermark`.
    record_aborted:
      title: The record's transaction was aborted
      status: 404
      retryable: false
      outcome: not_applied
      description: Skip the record, or read it with `isolation=read_uncommitted`.
    unknown_group:
      title: The group does not exist
      status: 404
      retryable: false
      outcome: not_applied
      description: Check the group ID. A group is created by its first poll or offset reset.
    unknown_member:
      title: The group member does not exist
      status: 404
      retryable: false
      outcome: not_applied
      description: The member has left the group, or its session has expired.
    method_not_allowed:
      title: The method is not allowed for this path
      status: 405
      retryable: false
      outcome: not_applied
      description: Use one of the methods in the `Allow` response header.
    not_acceptable:
      title: None of the accepted media types is available
      status: 406
      retryable: false
      outcome: not_applied
      description: Request a format that `detail` lists, with `Accept` or `format`.
    request_timeout:
      title: Reading the request body timed out
      status: 408
      retryable: true
      outcome: not_applied
      description: >-
        The request body was idle for longer than `--body-timeout`, or `--lines-timeout` for a line-based body. Retry,
        and send the body without long pauses.
    topic_exists:
      title: The topic already exists
      status: 409
      retryable: false
      outcome: not_applied
      description: >-
        Choose another name. To create a topic only if it is missing, use `PUT /v1/topics/{topic}` with settings that
        match the existing topic.
    not_compacted:
      title: The topic is not compacted
      status: 409
      retryable: false
      outcome: not_applied
      description: Key operations require `cleanup.policy=compact`. In other topics, search with `/records?key=KEY`.
    sequence_gap:
      title: The sequence number is out of order
      status: 409
      retryable: false
      outcome: not_applied
      description: An earlier write from this producer is missing. Resend from `expected_seq`.
    duplicate_sequence:
      title: The sequence number is a duplicate whose offset is no longer known
      status: 409
      retryable: false
      outcome: not_applied
      description: The record was already stored, but its offset is no longer known. Do not send it again.
    node_state:
      title: The node's state does not allow this operation
      status: 409
      retryable: false
      outcome: not_applied
      description: >-
        For example, a node that is running or still holds replicas cannot be removed. `detail` names the condition to
        fix.
    cluster_not_empty:
      title: The cluster is not empty
      status: 409
      retryable: false
      outcome: not_applied
      description: A backup can be restored only into a cluster without topics. Start a new cluster.
    unusable_restore_point:
      title: The restore point is damaged or stale
      status: 409
      retryable: false
      outcome: not_applied
      description: >-
        Select an earlier restore point with `at`. Or set `allow_stale` to accept older data for the partitions that
        were unavailable when the point was created.
    object_store_not_configured:
      title: No object store is configured
      status: 409
      retryable: false
      outcome: not_applied
      description: Start the nodes with `--object-store`.
    object_store_taken:
      title: Another cluster has taken over the backup
      status: 409
      retryable: false
      outcome: not_applied
      description: >-
        Another cluster was restored from this backup with `--attach`, and now writes to it. `detail` names that cluster
        and says what to do.
    not_restoring:
      title: No restore is in progress
      status: 409
      retryable: false
      outcome: not_applied
      description: The cluster, topic or partition is not being restored. Start a restore first.
    conflict:
      title: The request conflicts with a concurrent change
      status: 409
      retryable: true
      outcome: not_applied
      description: Another request changed the same resource first. Retry.
    fenced_generation:
      title: The group has rebalanced
      status: 409
      retryable: false
      outcome: not_applied
      description: >-
        The `ack` is from before the last rebalance. Poll again without `ack`. Unacknowledged records are redelivered.
    fenced_instance:
      title: The member was fenced by another process with the same instance id
      status: 409
      retryable: false
      outcome: not_applied
      description: >-
        Another process joined with the same `instance`. Stop this process, or give each process its own instance ID.
    group_not_empty:
      title: The group has active members
      status: 409
      retryable: false
      outcome: not_applied
      description: Stop the group's consumers or remove its members, then repeat the request.
    inconsistent_protocol:
      title: The group's members use incompatible protocols
      status: 409
      retryable: false
      outcome: not_applied
      description: >-
        The new member has no protocol in common with the existing members. Align their settings, or use another group.
    group_full:
      title: The group has reached its member limit
      status: 409
      retryable: false
      outcome: not_applied
      description: >-
        Remove unused members. Send the same `member` with each poll, so that the poll does not add a new member.
    acknowledged:
      title: The records are already acknowledged
      status: 409
      retryable: false
      outcome: not_applied
      description: >-
        Another request already committed these records, so this transaction was not applied. Poll again without `ack`.
    in_progress:
      title: The same request is already in progress
      status: 409
      retryable: true
      outcome: not_applied
      description: An earlier request with the same `id` is still running. Retry to get its result.
    in_transaction:
      title: An open transaction blocks the request
      status: 409
      retryable: true
      outcome: not_applied
      description: >-
        An open transaction has written the key, or the previous transaction is still finishing. Retry after it commits
        or aborts.
    unknown_restore_point:
      title: No restore point matches
      status: 404
      retryable: false
      outcome: not_applied
      description: Check the topic's name and the time with `chronik storage points --topic NAME`.
    unknown_transaction:
      title: The transaction does not exist
      status: 404
      retryable: false
      outcome: not_applied
      description: The ID was never used, has expired or belongs to another user. Check `id` and `owner`.
    stream_mismatch:
      title: The request does not match the stream
      status: 409
      retryable: false
      outcome: not_applied
      description: >-
        The existing Durable Stream has a different content type or different settings, or has already seen a higher
        `Stream-Seq`. A `HEAD` request shows the stream's settings.
    stream_closed:
      title: The key's stream is closed
      status: 409
      retryable: false
      outcome: not_applied
      description: >-
        The record at `current_offset` has closed the key, so the key accepts no more records. Write to another key, or
        erase this key to use it again.
    record_lost:
      title: The key's newest record was lost
      status: 409
      retryable: false
      outcome: not_applied
      description: >-
        The key's newest record was damaged and has been removed from the log, and returning an older value would be
        wrong. Write or delete the key again.
    stream_replaced:
      title: The offset does not belong to this stream
      status: 410
      retryable: false
      outcome: not_applied
      description: >-
        The Durable Stream was re-created, or a restore or recovery has removed messages that the client has read. Read
        again from the beginning, with the offset `-1`.
    offset_trimmed:
      title: The offset was trimmed
      status: 410
      retryable: false
      outcome: not_applied
      description: Retention or a trim deleted the records. Continue from `log_start_offset`, or read with `clamp=true`.
    offset_conflict:
      title: The partition's next offset does not match the expected offset
      status: 412
      retryable: false
      outcome: not_applied
      description: >-
        The partition does not end at the expected offset. `current_offset` is its next offset. Read the new records
        before you write again.
    fenced:
      title: The fence token does not match
      status: 412
      retryable: false
      outcome: not_applied
      description: Another writer has changed the fence token. Stop writing, or set a new token to take over.
    key_precondition:
      title: The precondition on the key failed
      status: 412
      retryable: false
      outcome: not_applied
      description: >-
        `If-Match`, `If-None-Match` or `expect_key_offset` did not hold. Read the key again, and retry with its current
        `ETag` or with `current_offset`.
    topic_id_mismatch:
      title: The topic was deleted and re-created
      status: 412
      retryable: false
      outcome: not_applied
      description: >-
        The name now belongs to a different topic. Discard stored offsets and cursors, and start over with the new topic
        ID.
    body_too_large:
      title: The body is too large
      status: 413
      retryable: false
      outcome: not_applied
      description: >-
        Send a smaller body, or raise `--max-record-bytes` or `--max-batch-bytes`. An NDJSON upload also gets this error
        if the client leaves too many per-line results unread. Avoid those results with `Prefer: return=minimal`.
    record_too_large:
      title: The record or batch is too large
      status: 413
      retryable: false
      outcome: not_applied
      description: >-
        A record, key, header list or batch exceeds the limit that `detail` names, such as the topic's
        `max.message.bytes`. Send less data or raise the limit.
    decompressed_too_large:
      title: The decompressed body is too large
      status: 413
      retryable: false
      outcome: not_applied
      description: >-
        The decompressed size or the compression ratio exceeds its limit. Split the body, or send it uncompressed.
    unsupported_media_type:
      title: The Content-Type is not supported
      status: 415
      retryable: false
      outcome: not_applied
      description: Set `Content-Type` to a type that the operation accepts, usually `application/json`.
    unsupported_content_encoding:
      title: The Content-Encoding is not supported
      status: 415
      retryable: false
      outcome: not_applied
      description: Use `gzip`, `zstd` or no compression.
    offset_beyond_end:
      title: The offset is beyond the end of the log
      status: 416
      retryable: false
      outcome: not_applied
      description: Use an offset up to `high_watermark`, or read with `clamp=true`.
    idempotency_mismatch:
      title: The Idempotency-Key was already used with a different body
      status: 422
      retryable: false
      outcome: not_applied
      description: >-
        The `Idempotency-Key` or transaction `id` was already used for different content. Retry with the original
        content, or use a new key for new content.
    throttled:
      title: Too many requests are in flight
      status: 429
      retryable: true
      outcome: not_applied
      description: >-
        The node has too much pending work, such as writes or searches. Retry after `Retry-After` and reduce
        concurrency. If `detail` names `--client-state-bytes`, the node has no memory for a new producer name or group.
    too_many_bytes_in_flight:
      title: Too many bytes are in flight on this node
      status: 429
      retryable: true
      outcome: not_applied
      description: >-
        The request bodies that the node holds have reached `--max-in-flight-bytes`, or the responses that it holds have
        reached twice that amount. Retry after `Retry-After` and reduce concurrency.
    internal:
      title: An internal error occurred
      status: 500
      retryable: false
      outcome: unknown
      description: Search the log of the node for the `trace_id` to find the cause.
    corrupt_log:
      title: The stored log is corrupt at this offset
      status: 500
      retryable: false
      outcome: not_applied
      description: >-
        Stored data cannot be read. Search the node's log for the `trace_id`, and follow the `ChronikCorruption`
        runbook.
    not_implemented:
      title: This part of the protocol is not supported
      status: 501
      retryable: false
      outcome: not_applied
      description: >-
        Chronik does not implement two features of the Durable Streams protocol: forks and subscriptions.
    not_leader:
      title: This node is not the partition's leader
      status: 503
      retryable: true
      outcome: not_applied
      description: Leadership has moved. Retry, on `leader_url` if it is present.
    no_leader:
      title: The partition has no leader
      status: 503
      retryable: true
      outcome: not_applied
      description: >-
        A failover is in progress, or no eligible replica is up. Retry. If the error persists, check which nodes are
        down.
    no_controller:
      title: The controller is unreachable
      status: 503
      retryable: true
      outcome: not_applied
      description: >-
        An election is in progress, or this node cannot reach a majority of the cluster. Retry, or use another node.
    not_enough_brokers:
      title: Too few nodes are registered
      status: 503
      retryable: true
      outcome: not_applied
      description: >-
        There are too few nodes for the requested replicas. Start more nodes, or lower the replication factor.
    not_enough_replicas:
      title: Too few replicas are in sync
      status: 503
      retryable: true
      outcome: not_applied
      description: >-
        The ISR is smaller than `min.insync.replicas`. Retry. If the error persists, bring back the missing replicas.
    offset_not_available:
      title: The new leader's high watermark is not available yet
      status: 503
      retryable: true
      outcome: not_applied
      description: The partition's leader has just changed. Retry.
    coordinator_unavailable:
      title: The group has no coordinator
      status: 503
      retryable: true
      outcome: not_applied
      description: >-
        The group or transaction coordinator is failing over or unreachable. Retry. Transactions also return this error
        until all nodes run a release that supports them.
    coordinator_loading:
      title: The coordinator is loading its state
      status: 503
      retryable: true
      outcome: not_applied
      description: The coordinator has just started or moved to another node. Retry.
    group_rebalancing:
      title: The group is rebalancing
      status: 503
      retryable: true
      outcome: not_applied
      description: Partitions are being reassigned among the members. Retry.
    object_store_unavailable:
      title: The object store is unavailable
      status: 503
      retryable: true
      outcome: not_applied
      description: The detail names the cause. Test the store with `chronik storage check`, then retry.
    shutting_down:
      title: The node is shutting down
      status: 503
      retryable: true
      outcome: not_applied
      description: Retry on another node, or after the restart.
    not_ready:
      title: The node is not ready
      status: 503
      retryable: true
      outcome: not_applied
      description: >-
        The node is starting, or a readiness check fails. Retry, or use another node. `GET /readyz?verbose` lists the
        checks.
    unknown_queue:
      title: The queue does not exist
      status: 404
      retryable: false
      outcome: not_applied
      description: >-
        Check the name with `GET /v1/queues`. To create the queue, use PUT, or send a receive request that has `topics`.
    invalid_queue:
      title: The queue's name or settings are not valid
      status: 400
      retryable: false
      outcome: not_applied
      description: Correct what `detail` names.
    invalid_receipt:
      title: The receipt is not valid for this queue
      status: 400
      retryable: false
      outcome: not_applied
      description: Send the receipt unchanged, to the queue that returned it. Receipts of a deleted queue are not valid.
    name_in_use:
      title: A queue and a consumer group cannot have the same name
      status: 409
      retryable: false
      outcome: not_applied
      description: >-
        Choose another name, or delete the group or queue that has this name.
    job_state:
      title: The job's state does not allow this
      status: 409
      retryable: false
      outcome: not_applied
      description: >-
        The job has ended, or is locked by a worker. `detail` names its state. Look the job up before you try again.
    push_not_configured:
      title: The queue has no push endpoint
      status: 409
      retryable: false
      outcome: not_applied
      description: >-
        Set the queue's `push.url` first.
    unknown_schedule:
      title: The schedule does not exist
      status: 404
      retryable: false
      outcome: not_applied
      description: >-
        Check the name, or create the schedule with PUT.
    schedule_exists:
      title: The schedule already exists
      status: 412
      retryable: false
      outcome: not_applied
      description: >-
        The request had `If-None-Match: *`. Use PATCH to change the schedule.
    too_many_schedules:
      title: The cluster has reached its limit of schedules
      status: 409
      retryable: false
      outcome: not_applied
      description: >-
        Delete schedules that are no longer used.
    too_many_queues:
      title: The cluster has reached its limit of queues
      status: 409
      retryable: false
      outcome: not_applied
      description: Delete queues that are no longer used.
    already_applied:
      title: An earlier request with this Idempotency-Key was applied
      status: 409
      retryable: false
      outcome: not_applied
      description: >-
        The earlier response cannot be returned again, because responses that are large or contain a password are not
        stored. To apply the request again, use a new `Idempotency-Key`.
    outcome_lost:
      title: An earlier request with this Idempotency-Key may have been applied
      status: 500
      retryable: false
      outcome: unknown
      description: >-
        The result of the earlier request was lost, for example in a crash. Check the current state, and use a new
        `Idempotency-Key` to repeat the request.
    not_upgraded:
      title: Not all nodes support this feature yet
      status: 409
      retryable: false
      outcome: not_applied
      description: Upgrade every node of the cluster, then retry.
    lock_expired:
      title: The lock has expired
      status: 409
      retryable: false
      outcome: not_applied
      description: >-
        The worker held the job for longer than its lock, so the job has been or will be delivered again. Renew locks in
        time, or use a longer `lock_ms`.
    queue_exists:
      title: The queue already exists
      status: 412
      retryable: false
      outcome: not_applied
      description: The request had `If-None-Match`. To change the existing queue, omit that header, or use PATCH.
    invalid_mirror:
      title: The mirror's name or settings are not valid
      status: 400
      retryable: false
      outcome: not_applied
      description: Correct what `detail` names. The nodes must allow the source's addresses with `--mirror-allow`.
    unknown_mirror:
      title: The mirror does not exist
      status: 404
      retryable: false
      outcome: not_applied
      description: Check the name. `GET /v1/mirrors` lists the mirrors.
    mirrored_topic:
      title: The topic is a read-only mirror
      status: 409
      retryable: false
      outcome: not_applied
      description: Send the request to the source cluster, or promote the topic with `chronik mirror promote`.
    mirror_active:
      title: The mirror has topics that are not promoted
      status: 409
      retryable: false
      outcome: not_applied
      description: >-
        Promote the mirror's topics, which ends their copying, and then delete the mirror.
    promotion_blocked:
      title: The promotion is blocked
      status: 409
      retryable: false
      outcome: not_applied
      description: Resolve the cause that `detail` names, or promote with `force`, which may lose records.
    mirror_exists:
      title: The mirror already exists
      status: 412
      retryable: false
      outcome: not_applied
      description: The request had `If-None-Match`. To replace the mirror's settings, omit that header.
    read_only:
      title: The cluster is a standby, or its standby has taken over
      status: 503
      retryable: true
      outcome: not_applied
      description: >-
        Send the request to the other cluster of the pair (the source or its standby). During a planned promotion, both
        clusters reject changes for a few seconds.
    source_unavailable:
      title: The mirror's source is unavailable
      status: 503
      retryable: true
      outcome: not_applied
      description: The source is unreachable or rejects the login. Check its address, the TLS settings and the credentials.
    invalid_schema:
      title: A record does not match its schema
      status: 422
      retryable: false
      outcome: not_applied
      description: Correct the record and field that `detail` names, or register a schema that allows them.
    schema_not_found:
      title: The subject or version does not exist
      status: 404
      retryable: false
      outcome: not_applied
      description: Register a schema under the subject that `detail` names, or use one of its existing versions.
    canceled:
      title: The request was canceled
      status: 503
      retryable: true
      outcome: unknown
      description: The client disconnected, or the node canceled the request. Retry if the request is idempotent.
    store_failed:
      title: The node's disk failed and the node is stopping
      status: 503
      retryable: true
      outcome: unknown
      description: Retry on another node if the request is idempotent. The log of the failed node has the cause.
    outcome_unknown:
      title: The request timed out and its outcome is unknown
      status: 504
      retryable: true
      outcome: unknown
      description: The request timed out or was interrupted, and may have been applied. Retry if it is idempotent.
    disk_full:
      title: The disk is full
      status: 507
      retryable: true
      outcome: not_applied
      description: >-
        Writes are rejected, but reads still work. Free disk space, for example by shortening retention, then retry.
