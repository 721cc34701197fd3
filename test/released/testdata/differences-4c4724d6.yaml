# The tests of this release that fail on purpose in "make behavior". Each entry has these fields:
#
#   reason      What has changed.
#   documented  A quotation from CHANGELOG.md or docs/reference/OLDER-RELEASES.md that tells users about the change.
#   private     true instead of a quotation, if the tests only use a private name that has changed.
#   failure     Text in the failure of each test, so that the entry does not hide an earlier failure.
#   tests       The names of the tests, by suite.

- reason: The mocks count the readiness checks of a waiting request as attempts.
  documented: They send `/readyz` once a second while a request, poll or stream waits, which a custom transport or a mock sees.
  failure: Expected values to be strictly deep-equal
  tests:
    typescript:
      - a producer learns a new max.message.bytes, and keeps the last one if that fails
      - a stream leaves a silent node early if there is another, and becomes more patient if all are slow

- reason: The mock counts a readiness check as an attempt without an idempotency key.
  documented: They send `/readyz` once a second while a request, poll or stream waits, which a custom transport or a mock sees.
  failure: after 4s, with map[:true
  tests:
    go:
      - TestRetryForLimitsAWriteToNodesThatHang

- reason: The mock does not respond to readiness checks, and the tests end during a check without closing their client.
  documented: Checks that have begun can continue for a few seconds after their request was canceled
  failure: timers are left
  tests:
    typescript:
      - a member leaves again if its poll arrives after it has left
      - a stop during an outage also ends a handler's own acknowledgement
      - a worker's stop does not wait for a long poll

- reason: The connection pool's _sockets now groups the sockets by address.
  private: true
  failure: "'str' object has no attribute 'get_extra_info'"
  tests:
    python:
      - test_asyncio.test_client_works_in_any_event_loop_and_keeps_nothing_of_it[1]
      - test_asyncio.test_client_works_in_any_event_loop_and_keeps_nothing_of_it[4]

- reason: A worker's renew also takes the progress of its job.
  private: true
  failure: not enough arguments in call to w.renew
  tests:
    go:
      - TestWorkerKeepsItsLockIfARenewalHangs
      - TestWorkerRenewsUntilTheLockIsLost
