package servertest

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/config"
)

// A response that waits for memory must not have loaded its batch, or the node would hold a batch for each such response.
func TestLargeBatchIsLoadedOnlyWhenItsResponseHasMemory(t *testing.T) {
	parallel(t)
	const records, recordBytes, readers = 9, 1_000_000, 4 // the responses have 20 MiB, which is room for three batches at most
	n := Start(t, NoSync(), WithConfig(func(c *config.Config) { c.MaxInFlightBytes = 10 << 20 }))
	createSourceTopic(t, n, "t", 1, map[string]string{"max.message.bytes": "10000000"})
	record := fmt.Sprintf(`{"value":%q}`, strings.Repeat("v", recordBytes))
	call(t, n, "POST /v1/topics/t/batches", `{"records":[`+strings.Repeat(record+",", records-1)+record+"]}", jsonType).want(t, http.StatusOK)
	n.Restart() // so that the batch is only on disk

	address := strings.TrimPrefix(n.URL, "http://")
	for range readers {
		conn, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		if err := conn.(*net.TCPConn).SetReadBuffer(4 << 10); err != nil {
			t.Fatal(err)
		}
		fmt.Fprintf(conn, "GET /v1/topics/t/partitions/0/records?from=earliest&format=ndjson HTTP/1.1\r\nHost: %s\r\n\r\n", address)
		if status, err := bufio.NewReader(conn).ReadString('\n'); err != nil || !strings.Contains(status, " 200 ") {
			t.Fatalf("%q, %v", status, err)
		}
	}
	if metricValue(t, n, "chronik_http_response_memory_aborts_total") == 0 {
		t.Error("no response had to wait for memory")
	}
	if loaded := int(counter(t, n, "chronik_read_bytes_total")) / (records * recordBytes); loaded != readers {
		t.Errorf("the batch was loaded %d times for %d responses", loaded, readers)
	}
}
