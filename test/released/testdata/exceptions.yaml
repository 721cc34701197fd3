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
