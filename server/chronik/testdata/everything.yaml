# Every kind of resource, with values that nodes store in another spelling.
x-week: &week {retention.ms: 1w, segment.bytes: 64MiB}
topics:
  - {name: orders, partitions: 2, configs: {<<: *week, retention.ms: 30d}}
  - {name: 007, configs: *week}
  - {name: no, configs: {cleanup.policy: [compact, delete], preallocate: True}}
  - {name: checked, configs: {chronik.value.schema: orders-value}}
queues:
  - {name: triage, topics: [mailers.dead], dead_letter_topic: "007", backoff_ms: none, from: 2027-01-01}
  - name: mailers
    topics: [orders, no]
    from: -90m
    lock_ms: 1m
    timeout_ms: 1h
    max_age_ms: 2d
    max_deliveries: 3
    max_locked: 10
    backoff_ms: [0, 1500ms, 1m]
    ordering: KEY
    where: ' json.type == "paid" '
    rate_limit: {deliveries: 5, period_ms: 1m}
  - name: hooks
    topics: [checked]
    dead_letter_topic: null
    paused: true
    push:
      url: http://hook.invalid/hook # tests replace the host
      concurrency: 2
      timeout_ms: 3s
      value: decoded
      content_type: Record
      authorization_env: QUEUE_HOOKS_AUTHORIZATION
      secret_env: QUEUE_HOOKS_SECRET
      headers_env: {x-api-key: QUEUE_HOOKS_HEADER_X_API_KEY}
      optional_secrets: true
schedules:
  - {name: nightly, cron: "0  3 1 1 *", timezone: europe/berlin, missed: ALL, topic: orders, record: {key: 1e3, json: {b: 1, a: [<x>, 007]}}}
  - name: binary
    cron: "@yearly"
    topic: no
    paused: true
    record: {key: /w==, key_encoding: base64, value: null, partition: 0, headers: [{name: a, value: ""}, {name: b}, {name: "", value: x}]}
schemas:
  - {global: true, compatibility: full}
  - subject: orders-value
    compatibility: backward
    versions:
      - schema: {type: record, name: Order, fields: [{name: total, type: Money}]}
        references: [{name: Money, subject: money, version: 1}]
        metadata: {properties: {owner: shop}}
      - schema: {type: record, name: Order, fields: [{name: total, type: Money}, {name: id, type: int}]}
        references: [{name: Money, subject: money, version: 1}]
        metadata: {}
        compatibility: NONE
  - {subject: money, schema: '{"type": "record", "name": "Money", "fields": [{"name": "cents", "type": "long"}]}'}
  - {subject: events-value, normalize: true, schemaType: json, schema: {type: object, description: "<b>"}}
  - subject: pings-value
    schemaType: PROTOBUF
    schema: |
      syntax = "proto3";
      // A comment.
      message Ping { map<string, int32> counts = 1; }
users:
  - {name: shop, roles: [writers, eu], password_env: USER_SHOP_PASSWORD, optional_secrets: true}
  - {name: robot, no_password: true}
acls:
  - {principal: "User:shop", operation: write, type: topic, name: orders}
  - {principal: "User:shop", operation: write, type: topic, name: orders, pattern: prefixed}
  - {principal: "Role:eu", operation: read, type: topic, name: "*", host: 127.0.0.2, deny: true}
  - {principal: "User:robot", operation: describe, type: cluster}
quotas:
  - {user: shop, limits: {producer_byte_rate: 10MiB, request_rate: 100.5}}
  - {client_id: <default>, limits: {consumer_byte_rate: 1e9}}
