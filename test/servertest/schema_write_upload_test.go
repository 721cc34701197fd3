package servertest

import (
	"io"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/test/wait"
)

func TestSchemaStreamReleasesItsBatchBuffer(t *testing.T) {
	parallel(t)
	n := Start(t, NoSync(), Unchecked())
	addVersion(t, n, "sales", schema.JSON, saleJSON)
	create(t, n, `{"name":"t","configs":{`+requiresSales+`}}`)
	rest, lines := io.Pipe()
	defer lines.Close()
	first := `{"json":{"id":1}}` + strings.Repeat("\n"+strings.Repeat(" ", 100_000), 110) + `{"json":`
	resp, err := n.Client.Post(n.URL+"/v1/topics/t/batches", "application/x-ndjson", io.MultiReader(strings.NewReader(first), rest))
	n.must(err)
	defer resp.Body.Close()
	metric := regexp.MustCompile(`\nchronik_http_body_bytes_in_flight (.*)`)
	wait.Until(t, "the release of the buffer", func() bool {
		held, err := strconv.ParseFloat(string(metric.FindSubmatch(call(t, n, "GET /metrics", "").body)[1]), 64)
		return err == nil && held < 5<<20
	})
	_, err = io.WriteString(lines, `{"id":2}}`)
	n.must(err)
	lines.Close()
	_, err = io.ReadAll(resp.Body)
	n.must(err)
	wantValuesInLogs(t, n, "t", `{"id":1}`, `{"id":2}`)
}
