package api_test

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api"
	"github.com/chroniklog/chronik/test/servertest"
	"github.com/chroniklog/chronik/test/wait"
)

// signURL returns the path of a signed URL.
func signURL(t *testing.T, n *servertest.Node, spec string, as ...header) string {
	t.Helper()
	var signed struct{ URL, Path string }
	a := call(t, n, "POST /v1/signed-urls", []byte(spec), append(as, asJSON)...).want(http.StatusCreated)
	if a.decode(&signed); signed.URL != n.URL+signed.Path || !strings.Contains(string(a.body), signed.URL) {
		t.Fatalf("the URL is not ready to copy: %s", a.body)
	}
	return signed.Path
}

// readAllPages follows the cursors of a signed URL, one record at a time.
func readAllPages(t *testing.T, n *servertest.Node, path string) (all []string) {
	t.Helper()
	for cursor, more := "", true; more; {
		var p struct {
			Records []wire
			Cursor  string
			More    bool
		}
		bad(t, n, "GET "+path+"&limit=1"+cursor, nil).want(http.StatusOK).decode(&p)
		all, cursor, more = append(all, values(p.Records)...), "&cursor="+p.Cursor, p.More
	}
	slices.Sort(all)
	return all
}

func TestSignedURLs(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced())
	admin, alice := header{"Authorization", n.Administrator()}, header{"Authorization", n.Login("alice")}
	call(t, n, "POST /v1/signed-urls", []byte(`{"topic":"orders"}`), asJSON).problem(http.StatusUnauthorized, "unauthenticated")
	call(t, n, "POST /v1/signed-urls", []byte(`{"topic":"orders"}`), asJSON, alice).problem(http.StatusForbidden, "forbidden")
	call(t, n, "POST /v1/acls", []byte(`{"principal":"User:alice","operation":"all","type":"topic","name":"*"}`), asJSON, admin).want(201)
	call(t, n, "POST /v1/topics", []byte(`{"name":"orders","partitions":2}`), asJSON, alice).want(201)
	call(t, n, "POST /v1/topics/orders/batches", []byte(`{"records":[{"key":"a","partition":0,"value":"{\"n\":1}"},
		{"key":"b","partition":0,"value":"{\"n\":2}"},{"key":"a","partition":1,"value":"{\"n\":3}"},
		{"key":"b","partition":1,"value":"{\"secret\":4}"}]}`), asJSON, alice).want(200)

	t.Run("reads", func(t *testing.T) {
		for spec, want := range map[string]string{
			``:                                `{"n":1} {"n":2} {"n":3} {"secret":4}`,
			`,"key":"a"`:                      `{"n":1} {"n":3}`,
			`,"where":"json.n >= 2"`:          `{"n":2} {"n":3}`,
			`,"key":"b","where":"offset < 9"`: `{"n":2} {"secret":4}`,
		} {
			if got := strings.Join(readAllPages(t, n, signURL(t, n, `{"topic":"orders"`+spec+`}`, alice)), " "); got != want {
				t.Errorf("%s: %s, want %s", spec, got, want)
			}
		}
		one := signURL(t, n, `{"topic":"orders","partition":1,"key":"a"}`, alice)
		if got := bad(t, n, "GET "+one+"&format=value", nil).want(200).body; string(got) != `{"n":3}`+"\n" {
			t.Errorf("one partition: %s", got)
		}
		bad(t, n, "GET "+one+"&format=recordbatch", nil).problem(http.StatusBadRequest, "invalid_parameter")
		failing := signURL(t, n, `{"topic":"orders","where":"json[value] == 1"}`, alice)
		if got := bad(t, n, "GET "+failing, nil).want(200).body; strings.Contains(string(got), `"search"`) {
			t.Errorf("a hidden record is described: %s", got)
		}
		call(t, n, "PUT /v1/topics/carts/keys/a%2F%C3%A9", []byte("full"), alice).want(201)
		if got := bad(t, n, "GET "+signURL(t, n, `{"topic":"carts","operation":"get_key","key":"a/é"}`, alice), nil).want(200).body; string(got) != "full" {
			t.Errorf("get_key: %s", got)
		}
	})

	t.Run("missing topic or partition", func(t *testing.T) {
		for code, spec := range map[string]string{"unknown_topic": `"topic":"later"`, "unknown_partition": `"topic":"orders","partition":2`} {
			path := signURL(t, n, `{"operation":"follow",`+spec+`}`, alice)
			if got := string(bad(t, n, "GET "+path, nil).want(200).body); !strings.Contains(got, "retry:") || !strings.Contains(got, code) {
				t.Errorf("EventSource gets %s", got)
			}
			bad(t, n, "GET "+strings.TrimSuffix(path, "&format=messages"), nil).problem(http.StatusNotFound, code)
		}
	})

	t.Run("writes", func(t *testing.T) {
		const spec, form = `{"topic":"hooks","operation":"write","key":"shop"}`, "application/x-www-form-urlencoded"
		first, second, key := signURL(t, n, spec, alice), signURL(t, n, spec, alice), header{"Idempotency-Key", "1"}
		where := bad(t, n, "POST "+first, []byte("a=1"), key, header{"Content-Type", form}, header{"Authorization", "Bearer of the sender"}).
			want(http.StatusCreated).Header.Get("Location")
		stored := bad(t, n, "GET "+where, nil, alice).want(200)
		if h := stored.Header; h.Get("Content-Type") != form || h.Get("Log-Key") != ":c2hvcA==:" || string(stored.body) != "a=1" {
			t.Errorf("stored %q with %v", stored.body, h)
		}
		bad(t, n, "POST "+first, []byte("a=1"), key, header{"Content-Type", form}).want(http.StatusOK)
		long := header{"Content-Type", "multipart/form-data; boundary=" + strings.Repeat("b", 256)}
		bad(t, n, "POST "+first, []byte("a=1"), long).problem(http.StatusBadRequest, "invalid_parameter")
		bad(t, n, "POST "+second, []byte("a=2"), key).want(http.StatusCreated)
		call(t, n, "POST /v1/topics/hooks/records?key=shop", []byte("a=3"), key, alice).want(http.StatusCreated)
	})

	t.Run("denials", func(t *testing.T) {
		path := signURL(t, n, `{"topic":"orders","key":"a"}`, alice)
		_, query, _ := strings.Cut(path, "?")
		for _, what := range []string{
			"POST " + path, "GET " + strings.Replace(path, "key=a&", "", 1), "GET /v1/topics/carts/records?" + query,
			"GET /v1/topics/orders%2Frecords?" + query, "DELETE /v1/topics/orders?" + query, "POST /v1/signed-urls?" + query,
			"GET /v1/login/oidc?" + query,
		} {
			if p := bad(t, n, what, nil, admin).problem(http.StatusForbidden, "forbidden"); strings.Contains(p.Detail, "alice") {
				t.Errorf("%s names the issuer: %s", what, p.Detail)
			}
		}
		for _, suffix := range []string{"A", "?from=earliest", "&signature=x", "&from=%zz", "&amp;signature=x"} {
			a := bad(t, n, "GET "+path+suffix, nil, admin)
			if a.problem(http.StatusUnauthorized, "invalid_signature"); a.Header.Get("WWW-Authenticate") != "" {
				t.Error("a browser would ask for a password")
			}
		}
		wait.UntilState(t, "the audit log names the issuer", func() (bool, any) {
			log := string(call(t, n, "GET /v1/topics/__audit/records?format=value", nil, admin).body)
			return slices.ContainsFunc(strings.Split(log, "\n"), func(e string) bool {
				return strings.Contains(e, `"User:alice"`) && strings.Contains(e, `"reason":"signed_url"`) && strings.Contains(e, `"signed_url":true`)
			}), log
		})
	})

	t.Run("any origin", func(t *testing.T) {
		path, origin := signURL(t, n, `{"topic":"orders"}`, alice), header{"Origin", "https://shop.example"}
		for _, what := range []string{"GET " + path, "GET " + path + "A", "POST " + path} {
			if a := bad(t, n, what, nil, origin); a.Header.Get("Access-Control-Allow-Origin") != "*" {
				t.Errorf("%s: a page cannot read %s", what, a.Status)
			}
		}
		bad(t, n, "GET /v1/topics/orders/records", nil, origin, alice).problem(http.StatusForbidden, "cross_origin")
	})

	t.Run("quota", func(t *testing.T) {
		path := signURL(t, n, `{"topic":"orders","operation":"follow"}`, alice)
		page := strings.TrimSuffix(path, "&format=messages")
		call(t, n, "PATCH /v1/quotas", []byte(`{"user":"alice","limits":{"consumer_byte_rate":1}}`), asJSON, admin).want(200)
		call(t, n, "PATCH /v1/quotas", []byte(`{"user":"alice","client_id":"vip","limits":{"consumer_byte_rate":1e9}}`), asJSON, admin).want(200)
		call(t, n, "POST /v1/topics/orders/records", make([]byte, 10_000), admin).want(201)
		wait.Until(t, "the quota is used up", func() bool {
			return bad(t, n, "GET "+page+"&tail=1", nil, header{"Log-Client-Id", "vip"}).StatusCode == http.StatusTooManyRequests
		})
		call(t, n, "GET /v1/topics/orders/records", nil, alice).problem(http.StatusTooManyRequests, "quota_exceeded")
		// After any status but 200, EventSource would never reconnect.
		if got := string(bad(t, n, "GET "+path, nil).want(200).body); !strings.Contains(got, "event: error") || !strings.Contains(got, "quota_exceeded") ||
			strings.Contains(got, "alice") {
			t.Errorf("a stream over its quota: %s", got)
		}
	})
}

// A URL's expiry ends its stream, for every kind of issuer.
func TestSignedURLExpires(t *testing.T) {
	t.Parallel()
	for _, mode := range []string{"no secret file", "open", "token"} {
		t.Run(mode, func(t *testing.T) {
			t.Parallel()
			var ahead atomic.Int64
			start := time.Now().Truncate(time.Second)
			opts := []servertest.Option{
				servertest.WithClock(func() time.Time { return start.Add(time.Duration(ahead.Load())) }),
				servertest.WithAPILimits(func(l *api.Limits) { l.Heartbeat = time.Second }),
			}
			if mode != "no secret file" {
				opts = append(opts, servertest.WithSecret(t))
			}
			n := servertest.Start(t, opts...)
			var as []header
			if mode == "token" {
				var created struct{ Token string }
				call(t, n, "POST /v1/tokens", []byte(`{}`), asJSON, header{"Authorization", n.Administrator()}).want(201).decode(&created)
				as = []header{{"Authorization", "Bearer " + created.Token}}
			}
			produce(t, n, "t", "first")
			path := signURL(t, n, `{"topic":"t","operation":"follow","expires_in_seconds":600}`, as...)
			// A jump of more than a heartbeat during a write would end the stream as a slow reader.
			ahead.Store(int64(599_600 * time.Millisecond))
			resp, err := (&http.Client{Timeout: time.Minute}).Get(n.URL + path)
			if err != nil {
				t.Fatal(err)
			}
			defer resp.Body.Close()
			events := bufio.NewReader(resp.Body)
			for line := ""; !strings.Contains(line, "first"); {
				if line, err = events.ReadString('\n'); err != nil {
					t.Fatal(err)
				}
			}
			ahead.Store(int64(600_400 * time.Millisecond))
			if rest, err := io.ReadAll(events); err != nil || !strings.Contains(string(rest), "the signed URL expired at") {
				t.Errorf("the stream ends with %s: %v", rest, err)
			}
			bad(t, n, "GET "+path, nil).problem(http.StatusUnauthorized, "credentials_expired")
		})
	}
}

// A URL from before authentication was enforced gives no access afterwards.
func TestAnonymousSignedURLEndsWithAnonymousAccess(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t))
	path, admin := signURL(t, n, `{"topic":"t","operation":"write"}`), header{"Authorization", n.Administrator()}
	bad(t, n, "POST "+path, []byte("x"), header{"Authorization", "Bearer of the sender"}).want(http.StatusCreated)
	if status := string(call(t, n, "GET /v1/security", nil, admin).want(200).body); !strings.Contains(status, `"reason":"login"`) {
		t.Errorf("the status does not show an anonymous client: %s", status)
	}
	bad(t, n, "POST "+path+"&fence=f", []byte("x")).problem(http.StatusForbidden, "forbidden")
	wait.UntilState(t, "the denial is audited", func() (bool, any) {
		log := string(call(t, n, "GET /v1/topics/__audit/records?format=value", nil, admin).body)
		return strings.Contains(log, `"reason":"signed_url"`), log
	})
	call(t, n, "PUT /v1/security", []byte(`{"enforced":true}`), asJSON, admin).want(200)
	bad(t, n, "POST "+path, []byte("x")).problem(http.StatusUnauthorized, "credentials_expired")
}

func TestSignedURLSpecs(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	for fields, field := range map[string]string{
		`"operation":"delete"`: "operation", `"expires_in_seconds":0`: "expires_in_seconds", `"expires_in_seconds":9e17`: "expires_in_seconds",
		`"partition":-1`: "partition", `"key":""`: "key", `"operation":"get_key"`: "key", `"operation":"get_key","key":".."`: "key",
		`"operation":"get_key","key":"k","partition":0`: "partition", `"where":" "`: "where", `"where":"1 +"`: "where",
		`"operation":"write","where":"true"`: "where", `"schema":"1"`: "schema", `"operation":"write","schema":"newest"`: "schema",
	} {
		p := bad(t, n, "POST /v1/signed-urls", fmt.Appendf(nil, `{"topic":"t",%s}`, fields), asJSON).problem(http.StatusBadRequest, "invalid_field")
		if p.Field != field {
			t.Errorf("%s: the error names %q", fields, p.Field)
		}
	}
	var signed struct{ URL string }
	bad(t, n, "POST /v1/signed-urls", []byte(`{"topic":" t ","operation":" Follow"}`), asJSON, header{"X-Forwarded-Proto", "https"}).
		want(http.StatusCreated).decode(&signed)
	if u, err := url.Parse(signed.URL); err != nil || u.Scheme != "https" || u.Path != "/v1/topics/t/records" || u.Query().Get("format") != "messages" {
		t.Errorf("%s: %v", signed.URL, err)
	}
}

func TestSignedURLKeepsAndDeduplicatesByHeaders(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	const write = `{"topic":"hooks","operation":"write"`
	route := "POST " + signURL(t, n, write+`,"keep_headers":[" X-Signature","x-absent"],"idempotency_header":"X-Delivery"}`)
	for i, id := range []string{"a", "a", "b"} {
		a := bad(t, n, route, []byte("{}"), asJSON, header{"x-delivery", id}, header{"X-Signature", fmt.Sprint(i)}, header{"X-Other", "o"})
		if got := a.fields("duplicate"); got != fmt.Sprint(i == 1) {
			t.Errorf("request %d: %s", i, a.body)
		}
	}
	var got string
	for _, r := range get[struct{ Records []wire }](t, n, "/v1/topics/hooks/records?from=earliest").Records {
		got += fmt.Sprintf("%s", r.record(t).Headers)
	}
	const want = "[{x-delivery a} {x-signature 0} {content-type application/json}][{x-delivery b} {x-signature 2} {content-type application/json}]"
	if got != want {
		t.Errorf("stored %s, want %s", got, want)
	}
	bad(t, n, route, []byte("{}")).problem(http.StatusBadRequest, "invalid_parameter")
	bad(t, n, strings.Replace(route, "x-absent", "cookie", 1), []byte("{}")).want(http.StatusForbidden)
	bad(t, n, "POST "+signURL(t, n, write+"}")+"&keep_headers=cookie", []byte("{}")).want(http.StatusForbidden)
	for _, spec := range []string{
		`{"topic":"hooks","keep_headers":["a"]}`, write + `,"keep_headers":["Cookie"]}`, write + `,"keep_headers":["a,b"]}`,
		write + `,"keep_headers":["x-*"]}`, write + `,"keep_headers":["chronik-idempotency"]}`, write + `,"idempotency_header":""}`,
	} {
		bad(t, n, "POST /v1/signed-urls", []byte(spec), asJSON).problem(http.StatusBadRequest, "invalid_field")
	}
}

func TestSignerChoosesTheSuccessStatus(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	// A webhook sender knows nothing of openapi.yaml, whose statuses are those of requests without success_status.
	sender := &servertest.Node{URL: n.URL, Client: &http.Client{Transport: &http.Transport{DisableKeepAlives: true}}}
	for _, status := range []int{200, 202, 204} {
		topic := fmt.Sprint("t", status)
		path := signURL(t, n, fmt.Sprintf(`{"topic":%q,"operation":"write","success_status":%d}`, topic, status))
		bad(t, n, "POST "+strings.Replace(path, "success_status=", "success_status=1", 1), []byte("a")).want(http.StatusForbidden)
		bad(t, n, "POST "+strings.Replace(path, fmt.Sprint("&success_status=", status), "", 1), []byte("a")).want(http.StatusForbidden)
		bad(t, n, "POST "+path+"&timestamp=x", []byte("a")).want(http.StatusBadRequest)
		for range 2 {
			if got := call(t, sender, "POST "+path, []byte("a"), header{"Idempotency-Key", "k"}).want(status); (len(got.body) == 0) != (status == 204) {
				t.Errorf("%d has the body %q", status, got.body)
			}
		}
		if got := firstPage(t, n, topic); len(got) != 1 {
			t.Errorf("%d: %d records", status, len(got))
		}
	}
	plain := signURL(t, n, `{"topic":"t","operation":"write"}`)
	bad(t, n, "POST "+plain, []byte("a")).want(http.StatusCreated)
	bad(t, n, "POST "+plain+"&success_status=200", []byte("a")).want(http.StatusForbidden)
	for _, fields := range []string{`"success_status":200`, `"operation":"write","success_status":203`} {
		bad(t, n, "POST /v1/signed-urls", []byte(`{"topic":"t",`+fields+`}`), asJSON).want(http.StatusBadRequest)
	}
}

func TestSignedWriteStoresBaggageOnlyIfKept(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	for topic, want := range map[string]int{"dropped": 0, "kept": 1} {
		keep := []string{"", `"baggage"`}[want]
		path := signURL(t, n, fmt.Sprintf(`{"topic":%q,"operation":"write","keep_headers":[%s]}`, topic, keep))
		bad(t, n, "POST "+path, []byte("a"), header{"Baggage", "role=admin"}).want(http.StatusCreated)
		page := call(t, n, "GET /v1/topics/"+topic+"/records", nil).want(http.StatusOK).body
		if strings.Count(string(page), "role=admin") != want {
			t.Errorf("%s: %s", topic, page)
		}
	}
}

func TestSignedKeyThatIsNotUTF8IsReported(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t)
	sign := func(key string) answer {
		return bad(t, n, "POST /v1/signed-urls", []byte(`{"topic":"t","key":"`+key+`"}`), asJSON)
	}
	sign("\xff").problem(http.StatusBadRequest, "invalid_json")
	sign(`\udcff`).wantWarnings("not UTF-8") // as Python encodes such a byte
}

func TestURLThatExpiresWithItsTokenHasAWarning(t *testing.T) {
	t.Parallel()
	n := servertest.Start(t, servertest.WithSecret(t))
	var token struct {
		Token     string
		ExpiresAt time.Time `json:"expires_at"`
	}
	call(t, n, "POST /v1/tokens", []byte(`{}`), asJSON, header{"Authorization", n.Administrator()}).want(http.StatusCreated).decode(&token)
	sign := func(days int) answer {
		spec := fmt.Appendf(nil, `{"topic":"t","operation":"write","expires_in_seconds":%d}`, days*86400)
		return call(t, n, "POST /v1/signed-urls", spec, asJSON, header{"Authorization", "Bearer " + token.Token})
	}
	sign(89).wantWarnings()
	end := token.ExpiresAt.UTC().Format(time.RFC3339)
	sign(365).wantWarnings("expires at "+end+" instead of").wantFields(`"`+end+`"`, "expires_at")
}
