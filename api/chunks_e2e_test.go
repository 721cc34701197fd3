package api_test

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/test/servertest"
)

func TestMalformedChunksAreTheClientsError(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	create(t, n, `{"name":"t"}`)
	for _, path := range []string{"/v1/topics/t/records", "/v1/topics/t/batches", "/v1/topics"} {
		for _, body := range []string{
			"2\n{}\n0\n\n", "x\r\n{}\r\n0\r\n\r\n", "1\r\n{}\r\n0\r\n\r\n",
			`{"not chunked":"` + strings.Repeat("x", 5000) + "\"}\r\n", "2\r\n{}\r\n0\r\nno colon\r\n\r\n",
		} {
			conn, err := net.Dial("tcp", strings.TrimPrefix(n.URL, "http://"))
			if err != nil {
				t.Fatal(err)
			}
			fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n\r\n%s", path, body)
			resp, err := http.ReadResponse(bufio.NewReader(conn), nil)
			if err != nil || resp.StatusCode != http.StatusBadRequest || !resp.Close {
				t.Errorf("%s with %.40q: %+v, %v", path, body, resp, err)
			}
			_ = conn.Close()
		}
	}
}
