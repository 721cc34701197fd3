# Changes that apicheck reports but that break no program. See docs/COMPATIBILITY.md.
#
# - reason: Why no program breaks.
#   changes:
#     - "the change, exactly as apicheck quotes it"
