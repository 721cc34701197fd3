package objstore

import (
	"bytes"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chroniklog/chronik/test/s3test"
)

//test:norace
func TestLargeUploadHasAChecksumThatTheStoreVerifies(t *testing.T) {
	for behavior, wantCRC := range map[string]bool{"verifies": true, "ignores": false, "rejects": false} {
		server := s3test.Start(t)
		var damaged atomic.Bool
		server.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
			body, _ := io.ReadAll(r.Body)
			crc := r.Header.Get(crcHeader)
			if strings.HasSuffix(r.URL.Path, "/large") && !damaged.Swap(true) {
				if body[0]++; crc != "" != wantCRC {
					t.Errorf("a store that %s the CRC received %v", behavior, r.Header)
				}
			}
			switch r.Body = io.NopCloser(bytes.NewReader(body)); {
			case crc != "" && behavior == "rejects":
				s3test.Fail(w, http.StatusBadRequest, "InvalidArgument", "")
			case crc != "" && behavior == "verifies" && crc != withCRC(body).UserMetadata[crcHeader]:
				s3test.Fail(w, http.StatusBadRequest, "XAmzContentChecksumMismatch", "")
			default:
				store.ServeHTTP(w, r)
			}
		})
		s, err := Open(server.URL(""))
		if err != nil {
			t.Fatal(err)
		}
		data := make([]byte, minCRCBytes)
		err = s.Put(t.Context(), "large", data[:5], data[5:])
		if objects := server.Objects(); err != nil || len(objects) != 1 || !bytes.Equal(objects["large"], data) {
			t.Errorf("a store that %s the CRC has %d objects: %v", behavior, len(objects), err)
		}
		s.Close()
	}
}
