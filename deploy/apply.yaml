# What the service "apply" of compose.yaml creates by default. See docs/guides/APPLY.md.
topics:
  - name: orders
    partitions: 3
