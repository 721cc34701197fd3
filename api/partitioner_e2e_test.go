package api_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/test/servertest"
)

func TestKeysFollowTheTopicsPartitioner(t *testing.T) {
	n := servertest.Start(t)
	for _, hash := range []record.Partitioner{record.PartitionerCRC32, record.PartitionerFNV1a} {
		create(t, n, fmt.Sprintf(`{"name":%q,"partitions":3,"configs":{"cleanup.policy":"compact","chronik.partitioner":%[1]q}}`, hash))
		topic := "/v1/topics/" + string(hash)
		for i := range 8 {
			key := fmt.Sprint("u", i)
			p := hash.Partition([]byte(key), 3)
			call(t, n, fmt.Sprintf("POST %s/partitions/%d/records?key=%s", topic, p, key), []byte("v")).want(http.StatusCreated)
			call(t, n, "GET "+topic+"/keys/"+key, nil).want(http.StatusOK)
			if got := call(t, n, "POST "+topic+"/records?key="+key, []byte("w")).produced(); got.Partition != p {
				t.Errorf("%s: %s was written to partition %d, want %d", hash, key, got.Partition, p)
			}
			call(t, n, "DELETE "+topic+"/keys/"+key, nil).want(http.StatusNoContent)
		}
		p := call(t, n, "GET "+topic+"/keys/u0", nil).problem(http.StatusNotFound, "unknown_key")
		if !strings.Contains(p.Detail, "chronik.partitioner") {
			t.Errorf("a missing key does not mention the config: %s", p.Detail)
		}
		if left, _ := all(t, n, topic+"/keys", noCheck); len(left) > 0 {
			t.Errorf("%s: %d deleted keys are listed", hash, len(left))
		}
	}
}

func TestRetriesSurviveAChangeOfPartitioner(t *testing.T) {
	n := servertest.Start(t)
	create(t, n, `{"name":"t","partitions":5}`)
	write := func(key string) produced {
		return call(t, n, "POST /v1/topics/t/records?key="+key, []byte("v"), header{"Idempotency-Key", key}).produced()
	}
	first := map[string]produced{}
	for round, value := range []string{`"crc32"`, `"fnv1a"`, `null`} {
		for i := range 5 {
			key := fmt.Sprint(round, "-", i)
			first[key] = write(key)
		}
		call(t, n, "PATCH /v1/topics/t", []byte(`{"configs":{"chronik.partitioner":`+value+`}}`),
			header{"Content-Type", "application/merge-patch+json"}).want(http.StatusOK)
		for key, was := range first {
			if got := write(key); !got.Duplicate || got.Partition != was.Partition {
				t.Errorf("%s after a change to %s: %+v, first %+v", key, value, got, was)
			}
		}
	}
}
