# Changes that apicheck reports but that break no program. See docs/COMPATIBILITY.md.
#
# - reason: Why no program breaks.
#   changes:
#     - "the change, exactly as apicheck quotes it"

- reason: >-
    Yield is variadic so that the calls of both releases compile: Yield(from, until) of b56cab4 and Yield() of 227633b.
    No call breaks. docs/COMPATIBILITY.md shows what to write where the method is used as a func value.
  changes:
    - "server/partition: (*State).Yield: changed from func() to func(...int64)"

- reason: >-
    BatchRecord now has the field json, so it accepts every record that either alternative accepted. Both schemas remain.
  changes:
    - "openapi.yaml POST /v1/topics/{topic}/batches: removed `#/components/schemas/BatchRecord, #/components/schemas/BatchDocument` from the `records/items` request property `anyOf` list (media type: application/json)"
    - "openapi.yaml POST /v1/topics/{topic}/batches: the `records/items` request property `type` changed from `any` to `object` (media type: application/json)"

- reason: >-
    The schemas are renamed to IssuedLogin, IssuedToken and CreatedUser, because openapi-generator's Go client does not compile
    with the old names. The JSON and the Go names are unchanged. docs/CLIENTS.md lists what changes in a regenerated client.
  changes:
    - "openapi.yaml: removed the schema `NewLogin`"
    - "openapi.yaml: removed the schema `NewToken`"
    - "openapi.yaml: removed the schema `NewUser`"

- reason: >-
    In a URL, an integer is also a string, so every request remains valid. With the union, generated Java and Go clients sent a type name.
  changes:
    - "openapi.yaml GET /v1/records: `query` request parameter `timestamp` list-of-types was narrowed by removing types `integer`"
    - "openapi.yaml GET /v1/topics/{topic}/partitions/{partition}/offsets: `query` request parameter `timestamp` list-of-types was narrowed by removing types `integer`"
    - "openapi.yaml GET /v1/topics/{topic}/partitions/{partition}/records: `query` request parameter `timestamp` list-of-types was narrowed by removing types `integer`"
    - "openapi.yaml GET /v1/topics/{topic}/records: `query` request parameter `timestamp` list-of-types was narrowed by removing types `integer`"
    - "openapi.yaml POST /v1/topics/{topic}/partitions/{partition}/records: `query` request parameter `timestamp` list-of-types was narrowed by removing types `integer`"
    - "openapi.yaml POST /v1/topics/{topic}/records: `query` request parameter `timestamp` list-of-types was narrowed by removing types `integer`"

- reason: The types moved, and the old names are aliases.
  changes:
    - "api: Error: changed from Error to api/internal/problem.Error"
    - "api: Members: changed from Members to api/internal/problem.Members"
    - "api: NotApplied: changed from Outcome to api/internal/problem.Outcome"
    - "api: Outcome: changed from Outcome to api/internal/problem.Outcome"
    - "api: Problem: changed from Problem to api/internal/problem.Problem"
    - "api: Unknown: changed from Outcome to api/internal/problem.Outcome"
