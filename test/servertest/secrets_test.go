package servertest

import (
	"bytes"
	"context"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/chroniklog/chronik/server/config"
)

// Passwords, tokens, logins and signatures, good ones and wrong ones, go through every route and
// both protocols. None is in an answer, the log, a span, the metrics, or on the disk.
func TestSecretsStaySecret(t *testing.T) {
	told := map[string]*lockedBuffer{"an answer": {}, "the log": {}, "a span": {}}
	collector := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(told["a span"], r.Body)
	}))
	defer collector.Close()
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", collector.URL)
	n := Start(t, Unchecked(), WithSecret(t), WithEnforced(), WithLog(told["the log"]),
		WithConfig(func(c *config.Config) { c.LogLevel = "debug" }))
	ctx, cancel := context.WithTimeout(t.Context(), 2*endTimeout)
	defer cancel()

	admin := n.Administrator()
	const chosen, guess, other = "the-password-that-eve-chose", "the-password-that-eve-guessed", "the-password-that-eve-wants"
	basic := func(password string) string {
		return "Basic " + base64.StdEncoding.EncodeToString([]byte("eve:"+password))
	}
	call(t, n, "PUT /v1/users/eve", `{"password":"`+chosen+`"}`, jsonType, "Authorization: "+admin).want(t, http.StatusCreated)
	made := func(route string) string {
		t.Helper()
		var answer struct{ Token string }
		r := call(t, n, route, `{}`, jsonType, "Authorization: "+basic(chosen))
		if err := json.Unmarshal(r.body, &answer); err != nil || len(answer.Token) < 20 {
			t.Fatalf("%s: %s %v", route, r.body, err)
		}
		return answer.Token
	}
	token, login := made("POST /v1/tokens"), made("POST /v1/login")
	var signed struct{ Path string }
	created := call(t, n, "POST /v1/signed-urls", `{"topic":"hooks","operation":"write"}`, jsonType, "Authorization: "+admin)
	if err := json.Unmarshal(created.want(t, http.StatusCreated).body, &signed); err != nil {
		t.Fatal(err)
	}
	_, query, _ := strings.Cut(signed.Path, "?")
	_, signature, _ := strings.Cut(query, "signature=")
	secrets := []string{chosen, guess, other, token, login, signature[:60]}
	for _, s := range secrets { // as they come in a header, too
		secrets = append(secrets, strings.TrimPrefix(basic(s), "Basic "))
	}

	var document struct{ Paths map[string]map[string]any }
	if err := json.Unmarshal(call(t, n, "GET /openapi.json", "").body, &document); err != nil {
		t.Fatal(err)
	}
	parameters := strings.NewReplacer("{topic}", "orders", "{partition}", "0", "{offset}", "0", "{user}", "eve", "{node}", "1")
	body := `{"password":"` + other + `","old_password":"` + guess + `","records":[{"value":"x"}]}`
	asked := 0
	for path, methods := range document.Paths {
		path = regexp.MustCompile(`\{\w+\}`).ReplaceAllString(parameters.Replace(path), "x")
		for method := range methods {
			method = strings.ToUpper(method)
			if !slices.Contains([]string{"GET", "POST", "PUT", "PATCH", "DELETE"}, method) {
				continue
			}
			// Who fails often waits: each guess is about somebody else.
			wrong := "Basic " + base64.StdEncoding.EncodeToString(fmt.Appendf(nil, "eve%d:%s", asked, guess))
			for _, header := range []string{wrong, basic(chosen), "Bearer " + token, ""} {
				target := n.URL + path
				if header == "" {
					target += "?" + query
				}
				if path == "/v1/login" && method != "GET" && header == basic(chosen) {
					continue // it tells a login, or ends them
				}
				r, err := http.NewRequestWithContext(ctx, method, target, strings.NewReader(body))
				if err != nil {
					t.Fatal(err)
				}
				r.Header.Set("Authorization", header)
				r.Header.Set("Content-Type", "application/json")
				resp, err := n.Client.Do(r)
				if err != nil {
					t.Fatal(err)
				}
				_, err = io.Copy(told["an answer"], resp.Body)
				if resp.Body.Close(); err != nil {
					t.Fatal(err)
				}
				asked++
			}
		}
	}
	if asked < 150 {
		t.Errorf("%d requests are not every route", asked)
	}
	for _, by := range []sasl.Mechanism{
		plain.Auth{User: "eve", Pass: guess}.AsMechanism(), plain.Auth{User: "eve", Pass: chosen}.AsMechanism(),
		plain.Auth{User: token, Pass: token}.AsMechanism(), scram.Auth{User: "eve", Pass: chosen}.AsSha512Mechanism(),
	} {
		cl, err := kgo.NewClient(kgo.SASL(by), kgo.SeedBrokers(n.Kafka), kgo.RequestRetries(0))
		if err != nil {
			t.Fatal(err)
		}
		if err := cl.Ping(ctx); err != nil {
			_, _ = told["an answer"].Write([]byte(err.Error()))
		}
		cl.Close()
	}
	for _, wrong := range []string{basic(guess), "Bearer " + token + "x", "Bearer " + login + "x", "Bearer " + login} {
		_, _ = told["an answer"].Write(call(t, n, "GET /v1/topics", "", "Authorization: "+wrong).body)
	}
	for _, suffix := range []string{"?acks=all", "%zz", "&acks=maybe", "&signature=x"} {
		_, _ = told["an answer"].Write(call(t, n, "POST "+signed.Path+suffix, "x").body)
	}
	for _, route := range []string{"GET /metrics", "GET /v1/security", "GET /v1/users/eve", "GET /v1/tokens"} {
		_, _ = told["an answer"].Write(call(t, n, route, "", "Authorization: "+admin).want(t, http.StatusOK).body)
	}
	n.stop() // what is on its way is told now

	contains := func(where string, text []byte) {
		t.Helper()
		for _, s := range secrets {
			if i := bytes.Index(text, []byte(s)); i >= 0 {
				t.Errorf("%s has %q: …%q", where, s, text[max(0, i-100):min(len(text), i+len(s)+20)])
			}
		}
	}
	for where, text := range told {
		if text.String() == "" {
			t.Errorf("%s: nothing was told", where)
		}
		contains(where, []byte(text.String()))
	}
	err := filepath.WalkDir(n.o.cfg.DataDir, func(path string, e fs.DirEntry, err error) error {
		if err != nil || !e.Type().IsRegular() {
			return err
		}
		text, err := os.ReadFile(path)
		contains(path, text)
		return err
	})
	if err != nil {
		t.Error(err)
	}
}
