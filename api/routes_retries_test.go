package api

import (
	"net/http"
	"testing"
)

//test:quick
func TestEveryChangeDeclaresWhyItsRetryIsSafe(t *testing.T) {
	for _, rt := range newServer(testDeps(t, &fakeBroker{})).routes() {
		method, _ := rt.split()
		switch in := rt.input; {
		case method == http.MethodGet || method == http.MethodHead:
		case in.retry == 0:
			t.Errorf("%s: add .retried(...) to its input; see type retry", rt.name)
		case in.appends && in.retry != deduplicated:
			t.Errorf("%s appends records, so it must store the Idempotency-Key with them", rt.name)
		case (in.retry == replayed || in.retry == creates) && (in.untimed || in.maxBody != 0):
			t.Errorf("%s is replayed, so it needs the default timeout and body limit", rt.name)
		}
	}
}
