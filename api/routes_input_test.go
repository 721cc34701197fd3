package api

import (
	"net/http"
	"net/url"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/api/internal/request"
)

// collected is a sink that keeps what it is given.
type collected struct {
	known  []string
	values map[string]string
}

func (c *collected) Names() []string { return c.known }

func (c *collected) Set(name, value string) error {
	c.values[name] = value
	return nil
}

// FuzzQuery holds the parser against net/url: what it accepts, net/url reads
// the same, each name once.
func FuzzQuery(f *testing.F) {
	for _, seed := range []string{
		"", "key=u1&partition=0", "offset=5&end=6&limit=1", "key=%00%ff+a", "clamp", "key=%zz", "key=a&key=b", "a;b=c", "&&key=1&",
	} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, raw string) {
		got := collected{known: append([]string{"partition"}, partitionParamNames...), values: map[string]string{}}
		if len(got.known) > 32 {
			t.Fatal("the sink has too many names")
		}
		if err := request.ParseQuery(raw, &got); err != nil {
			return
		}
		want, err := url.ParseQuery(raw)
		if err != nil && !strings.Contains(raw, ";") { // net/url refuses semicolons, we take them as text
			t.Fatalf("accepted %q, net/url: %v", raw, err)
		}
		for name, values := range want {
			if name != "" && (len(values) != 1 || got.values[name] != values[0]) {
				t.Fatalf("%q: %s is %q, net/url has %q", raw, name, got.values[name], values)
			}
		}
	})
}

func TestMalformedProviderLoginIsTheClientsError(t *testing.T) {
	d := testDeps(t, &fakeBroker{})
	d.Security = &fakeSecurity{}
	h := New(d)
	for _, body := range []string{"", "x", `{"code":1}`} {
		if w := (exchange{method: "POST", path: "/v1/login/oidc", body: body, bad: true}).do(t, h); w.Code != http.StatusBadRequest {
			t.Errorf("%q: %d %s", body, w.Code, w.Body)
		}
	}
}
