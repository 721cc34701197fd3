package kafka

// supportClients is the section of docs/KAFKA.md about the client matrix.
// TestMatrixTable in kafka/compat keeps its table equal to what the matrix checks.
const supportClients = `
## Tested clients

` + "`make compat`" + ` runs these libraries against three nodes. Each reads in a consumer group, with ` + "`read_committed`" + `, from the
earliest offset, and otherwise with its default settings. "yes" means that it receives exactly the committed records, once and in
order, waits at the end of the log without spinning, and then receives a new record.

| Library | Large abort | Open transaction | Idle compacted | Trimmed | Fenced | Moved | Restored | Exactly-once loop |
|-|-|-|-|-|-|-|-|-|
| Java 4.3.1 | yes | yes | yes | yes | yes | yes | yes | yes |
| librdkafka (confluent-kafka 2.16.2) | yes | yes | yes | yes | yes | yes | yes | yes |
| franz-go 1.22.2 | yes | yes | yes | yes | yes | yes | yes | yes |
| Sarama 1.62.0 | yes | yes | yes | yes | yes | yes | yes | yes |
| Sarama 1.62.0, ` + "`Version`" + ` 2.1.0 | yes | yes | yes | yes | yes | yes | yes | yes |
| kafka-go 0.4.51 | yes¹ | yes¹ | yes¹ | yes | yes | yes¹ | yes¹ | no² |
| KafkaJS 2.2.4 | yes | yes | yes | yes | yes | yes | yes | yes |
| aiokafka 0.15.0 | yes | yes | yes | yes | yes | yes | yes | yes |
| kafka-python 3.0.13 | yes | yes | yes | yes | yes | yes | yes | yes |

¹ If a log has transactions, kafka-go also returns their markers as messages, with the key ` + "`00 00 00 00` or `00 00 00 01`" + `. The
application must skip them. The same test shows this on Apache Kafka 4.3.1, where kafka-go returns aborted records, too.

² kafka-go's Writer has no transactions.

kafka-python 2.0.2 is not in the matrix. It returns markers and fence records as messages, and fails if it resumes inside a gap at
the end of a compacted log. Use 2.0.6 or later.

| Column | What is tested |
|-|-|
| Large abort | An aborted transaction of 3 MB between committed ones, and aborted transactions at the end of the log. |
| Open transaction | The consumer stops before an open transaction, and continues when it is committed. |
| Idle compacted | Compacted logs with gaps, which end in a tombstone or a marker and are older than ` + "`delete.retention.ms`" + `. |
| Trimmed | Logs whose start was moved into a batch, or to the end. |
| Fenced | Fence records of the HTTP API at the start, in the middle and at the end. |
| Moved | Compacted, trimmed and open logs, reassigned to another node. ` + "`make compat-full`" + ` moves all logs above. |
| Restored | The same logs, restored from a backup into another cluster. |
| Exactly-once loop | A group member copies a topic and commits its offsets in transactions. It aborts one and resumes. |
`
