package signedurl

import (
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/chroniklog/chronik/server/security"
)

const testKey = "0123456789abcdef0123456789abcdef"

func testIssuer() security.Issuer {
	return security.Issuer{
		Principal: "User:alice", Token: "t0ken", Epoch: 7, Roles: []string{"ops"}, Provider: "idp", Certificates: [][]byte{{1, 2}},
	}
}

func sign(t testing.TB, s Scope) string {
	t.Helper()
	s.Expires = time.Unix(1800000000, 0)
	path, err := Sign([]byte(testKey), testIssuer(), s)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

// use returns the request that a handler would get.
func use(t testing.TB, method, target string, header ...string) (*http.Request, error) {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), method, target, http.NoBody)
	for _, line := range header {
		name, value, _ := strings.Cut(line, ": ")
		r.Header.Add(name, value)
	}
	c := Verify([]byte(testKey), r.URL.Query().Get(SignatureParam))
	if c == nil || !Present(r) {
		t.Fatalf("%s has no valid signature", target)
	}
	return r, c.Restrict(r, r.URL.Query())
}

// URLs that were issued must stay valid after an upgrade.
func TestVersion1(t *testing.T) {
	const issued = "/v1/topics/t/records?expires=1800000000&key=a%20b&signature=AYuqOVRiYIYj5WfjbWK--HyEe4TkVYlHe4-4_QXy_g1ZFSugs" +
		"GicGi6x3o8dWupomjNr9oJYIAeLf9jlwkPOGgoH2Y0VjYMZo7kyhJvPipH8OHbGCbJlr8RIB7GDa3GZgxMcrQ8L29IGuKyz5vNIfn-pUzGc1HB" +
		"LJMt6EdzDTFtUMShZjJb2u3Jc0j1tfWF65MaZ9pUv4zGdwdISZSEntErx7ipiHd9npRddq6iGDXat"
	r, err := use(t, http.MethodPost, issued, "Idempotency-Key: order-17")
	if err != nil || r.URL.RawQuery != "key=a+b" || r.Header.Get("Idempotency-Key") != "YeME5-cEBQ0lT8KWpFYHGw" {
		t.Errorf("query %q, Idempotency-Key %q: %v", r.URL.RawQuery, r.Header.Get("Idempotency-Key"), err)
	}
	_, signature, _ := strings.Cut(issued, "signature=")
	if c := Verify([]byte(testKey), signature); !reflect.DeepEqual(c.Issuer, testIssuer()) || c.Expires != 1800000000 {
		t.Errorf("claims: %+v", c)
	}
}

func TestRestrict(t *testing.T) {
	const records = "/v1/topics/t/records"
	all := sign(t, Scope{Path: records})
	keyed := sign(t, Scope{Path: records, Fixed: url.Values{"key": {"a b&c"}}})
	filtered := sign(t, Scope{Path: records, Fixed: url.Values{"where": {"json.n > 1"}}})
	key := sign(t, Scope{Path: "/v1/topics/t/keys/a%2Fb"})
	write := sign(t, Scope{Write: true, Path: records})
	keyedWrite := sign(t, Scope{Write: true, Path: records, Fixed: url.Values{"key": {"k"}, "schema": {"1"}}})
	edit := func(target, from, to string) string {
		if !strings.Contains(target, from) {
			t.Fatalf("%s lacks %s", target, from)
		}
		return strings.Replace(target, from, to, 1)
	}
	for _, c := range []struct {
		method, target, header string
		query, err             string
	}{
		{method: "GET", target: all},
		{method: "HEAD", target: all + "&cursor=c&key=k&where=true", query: "cursor=c&key=k&where=true"},
		{method: "GET", target: edit(keyed, "a%20b", "%61+b"), query: "key=a+b%26c"},
		{method: "GET", target: edit(key, "%2F", "%2f")},
		{method: "POST", target: write + "&header=b%3D1&header=a%3D2&key=k", query: "header=b%3D1&header=a%3D2&key=k"},
		{method: "POST", target: write, header: "Log-Key: k"},

		{method: "POST", target: all, err: "only GET and HEAD"},
		{method: "GET", target: write, err: "only POST"},
		{method: "PUT", target: key, err: "only GET and HEAD"},
		{method: "GET", target: edit(all, "/t/", "/u/"), err: "changed"},
		{method: "GET", target: edit(all, "/records", "/keys"), err: "changed"},
		{method: "GET", target: edit(all, "expires=18", "expires=19"), err: "changed"},
		{method: "GET", target: edit(all, "expires=1800000000&", ""), err: "changed"},
		{method: "GET", target: edit(keyed, "key=a%20b%26c&", ""), err: "changed"},
		{method: "GET", target: edit(keyed, "key=a", "key=b"), err: "changed"},
		{method: "GET", target: keyed + "&k%65y=other", err: "changed"},
		{method: "GET", target: edit(filtered, "%201", "%200"), err: "changed"},
		{method: "GET", target: keyed + "&where=true", err: `parameter "where"`},
		{method: "GET", target: keyed + "&key_schema=1", err: `parameter "key_schema"`},
		{method: "GET", target: filtered + "&key=k", err: `parameter "key"`},
		{method: "GET", target: all + "&isolation=read_uncommitted", err: `parameter "isolation"`},
		{method: "POST", target: write + "&fence=f", err: `parameter "fence"`},
		{method: "POST", target: keyedWrite + "&partition=1", err: `parameter "partition"`},
		{method: "POST", target: keyedWrite + "&schema=2", err: "changed"},
		{method: "POST", target: keyedWrite, header: "Log-Key: other", err: "sets the key"},
		{method: "POST", target: write, header: "Producer-Id: p", err: "Producer-Id"},
	} {
		r, err := use(t, c.method, c.target, c.header)
		switch {
		case c.err == "" && (err != nil || r.URL.RawQuery != c.query):
			t.Errorf("%s %s: query %q, want %q: %v", c.method, c.target, r.URL.RawQuery, c.query, err)
		case c.err != "" && (err == nil || !strings.Contains(err.Error(), c.err)):
			t.Errorf("%s %s %s: %v, want %q", c.method, c.target, c.header, err, c.err)
		}
	}
}

func FuzzVerify(f *testing.F) {
	_, valid, _ := strings.Cut(sign(f, Scope{Path: "/v1/topics/t/records"}), "signature=")
	f.Add(valid)
	f.Add("")
	for i := range len(valid) {
		f.Add(valid[:i])
		f.Add(valid[:i] + string(valid[i]^1) + valid[i+1:])
	}
	f.Fuzz(func(t *testing.T, signature string) {
		// Each fuzzing process signs its own URL, so another valid signature is one of those.
		c := Verify([]byte(testKey), signature)
		if c == nil && signature == valid || c != nil && signature != valid && strings.HasPrefix(signature, valid[:20]) &&
			!strings.ContainsAny(signature, "\r\n") {
			t.Errorf("%q: %+v", signature, c)
		}
		if Verify([]byte("another key"), signature) != nil || Verify(nil, signature) != nil {
			t.Errorf("%q is valid with another key", signature)
		}
	})
}
