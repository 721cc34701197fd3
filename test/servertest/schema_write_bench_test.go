package servertest

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/storage/record"
)

// BenchmarkSchemaIDCheck compares the median time to produce 100 records of 1 KB with and without
// the id check. The node does not sync, which would hide the difference.
func BenchmarkSchemaIDCheck(b *testing.B) {
	for _, codec := range []record.Codec{record.CodecNone, record.CodecZstd} {
		b.Run(codec.String(), func(b *testing.B) {
			n := Start(b, NoSync())
			sale := addVersion(b, n, "checked-value", schema.Avro, saleAvro)
			call(b, n, "POST /v1/topics", `{"name":"plain"}`, jsonType)
			call(b, n, "POST /v1/topics", `{"name":"checked","configs":{`+requiresID+`}}`, jsonType)
			values, random := make([]string, 100), rand.New(rand.NewPCG(1, 2))
			for i := range values {
				for values[i] = withSchemaID(sale, ""); len(values[i]) < 1000; {
					values[i] += fmt.Sprint("item-", random.IntN(1000))
				}
			}
			c, batch := validationClient(b, n, 12), batchOfValues(codec, values...)
			times := map[string][]time.Duration{}
			for b.Loop() {
				for _, i := range random.Perm(2) {
					topic, start := [...]string{"plain", "checked"}[i], time.Now()
					if code := produceBuiltBatch(b, c, topic, batch).ErrorCode; code != 0 {
						b.Fatalf("error code %d", code)
					}
					times[topic] = append(times[topic], time.Since(start))
				}
			}
			median := func(topic string) float64 { return float64(slices.Sorted(slices.Values(times[topic]))[b.N/2]) }
			b.ReportMetric(median("plain"), "plain-ns")
			b.ReportMetric(median("plain")/median("checked"), "relative-speed")
		})
	}
}
