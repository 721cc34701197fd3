package api

import (
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/partition"
	"github.com/chroniklog/chronik/server/security"
	"github.com/chroniklog/chronik/test/long"
)

// RegisteredRoutes maps each route, as "METHOD pattern", to whether it reads or writes the topic in
// its path. It is for tests of whole nodes.
func RegisteredRoutes(t *testing.T) map[string]bool {
	routes := make(map[string]bool)
	for name, a := range routeAccess(t) {
		routes[name] = a.On == auth.Topic && (a.Op == auth.Read || a.Op == auth.Write)
	}
	return routes
}

// memoryMetadata applies each command immediately.
type memoryMetadata struct {
	image *meta.Image
	index uint64
}

func (m *memoryMetadata) View(f func(*meta.Image))                    { f(m.image) }
func (m *memoryMetadata) Quorum(context.Context) (raft.Quorum, error) { return raft.Quorum{}, nil }
func (m *memoryMetadata) Await(context.Context, uint64) error         { return nil }

func (m *memoryMetadata) Propose(_ context.Context, cmd meta.Command) (meta.Result, error) {
	m.index++
	request := meta.Request{ID: meta.ID{byte(m.index)}, Seq: m.image.Seq(), Version: m.image.Version()}
	res, _, _, err := m.image.Apply(m.index, meta.Encode(request, cmd))
	return res, err
}

// quotaService has one quota, for alice.
func quotaService(t *testing.T, kind string, rate float64) *security.Service {
	log := &memoryMetadata{image: meta.NewImage()}
	quota := auth.Quota{User: "alice", Limits: map[string]float64{kind: rate}}
	value, err := json.Marshal(quota)
	if err == nil {
		_, err = log.Propose(t.Context(), &meta.SetEntry{Space: auth.QuotaSpace, Key: quota.Key(), Value: value})
	}
	if err != nil {
		t.Fatal(err)
	}
	return security.New(security.Options{Metadata: log, Now: time.Now, Logger: slog.New(slog.DiscardHandler)})
}

// limited is a fakeSecurity with real quotas.
type limited struct {
	fakeSecurity
	quotas *security.Service
}

func (l *limited) Throttle(who *auth.Identity, client, kind string, n int) time.Duration {
	return l.quotas.Throttle(who, client, kind, n)
}

func (l *limited) Allowance(who *auth.Identity, client, kind string) int {
	return l.quotas.Allowance(who, client, kind)
}

func (l *limited) Queue(who *auth.Identity, client, kind string) time.Duration {
	return l.quotas.Queue(who, client, kind)
}

func (l *limited) TakeTurn(who *auth.Identity, client, kind string) {
	l.quotas.TakeTurn(who, client, kind)
}

// quotaNode serves topic t to alice, who has one quota. It runs on synctest's clock.
type quotaNode struct {
	*logBroker
	handler http.Handler
	quotas  *security.Service
}

func withQuota(t *testing.T, kind string, rate float64, test func(*testing.T, quotaNode)) {
	// Pooled timers must not enter or leave a bubble. Two collections empty a sync.Pool, and
	// callers are not parallel.
	emptyPools := func() { runtime.GC(); runtime.GC() }
	emptyPools()
	defer emptyPools()
	synctest.Test(t, func(t *testing.T) {
		l := &limited{quotas: quotaService(t, kind, rate)}
		l.permissions = map[authz.Permission]bool{{Op: auth.Read, On: auth.Topic}: true, {Op: auth.Write, On: auth.Topic}: true}
		broker := newLogBroker(t)
		broker.add("t", 1)
		test(t, quotaNode{broker, testHandler(t, broker, func(d *Deps) { d.Security = l }), l.quotas})
	})
}

func (n quotaNode) do(ctx context.Context, route, body string, headers ...string) *httptest.ResponseRecorder {
	method, path, _ := strings.Cut(route, " ")
	r := httptest.NewRequestWithContext(ctx, method, "http://localhost"+path, strings.NewReader(body))
	r.Header.Set("Authorization", "Bearer alice")
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	w := httptest.NewRecorder()
	n.handler.ServeHTTP(w, r)
	return w
}

func wantRate(t *testing.T, served int64, took time.Duration, rate float64) {
	t.Helper()
	if share := float64(served) / took.Seconds() / rate; !(share >= 0.9 && share <= 1.1) {
		t.Errorf("%d in %v is %.0f%% of the quota", served, took, 100*share)
	}
}

// Clients that send twice their quota are served their quota, however they react to a 429.
func TestTwiceTheQuotaGetsTheQuota(t *testing.T) {
	const size, seconds = 1000, 30
	value := strings.Repeat("v", size)
	for _, load := range []struct {
		name, kind, route, body string
		perSecond, cost         float64 // requests that the quota allows, and what one costs
	}{
		{"requests", auth.RequestRate, "POST /v1/topics/t/records", "x", 20, 1},
		{"few requests", auth.RequestRate, "POST /v1/topics/t/records", "x", 1, 1},
		{"writes", auth.ProducerByteRate, "POST /v1/topics/t/records", value, 10, size},
		{"reads", auth.ConsumerByteRate, "GET " + recordsPath + "?offset=0&limit=1", "", 10, size},
	} {
		for _, client := range []struct {
			name  string
			count int
			obeys bool
		}{{"ignores Retry-After", 1, false}, {"obeys it", 1, true}, {"8 ignore it", 8, false}, {"8 obey it", 8, true}} {
			t.Run(load.name+"/"+client.name, func(t *testing.T) {
				withQuota(t, load.kind, load.perSecond*load.cost, func(t *testing.T, n quotaNode) {
					n.fill("t", 50, size, 50*size)
					interval := time.Duration(float64(client.count) / (2 * load.perSecond) * float64(time.Second))
					end := time.Now().Add(seconds * time.Second)
					var served atomic.Int64
					var clients sync.WaitGroup
					for i := range client.count {
						clients.Go(func() {
							for time.Sleep(interval * time.Duration(i) / time.Duration(client.count)); time.Now().Before(end); {
								w, pause := n.do(t.Context(), load.route, load.body), interval
								if w.Code < http.StatusMultipleChoices {
									served.Add(int64(load.cost))
								} else if after, err := strconv.Atoi(w.Header().Get("Retry-After")); err != nil {
									t.Errorf("%d without Retry-After: %s", w.Code, w.Body)
								} else if client.obeys {
									pause = time.Duration(after) * time.Second
								}
								time.Sleep(pause)
							}
						})
					}
					clients.Wait()
					wantRate(t, served.Load(), seconds*time.Second, load.perSecond*load.cost)
				})
			})
		}
	}
}

// Kafka clients and streams resume the moment that a quota allows it. Requests beside them get
// a share, and together they get the quota.
func TestRequestsGetATurnBesideDelayedClients(t *testing.T) {
	const size, seconds = 1000, 60
	for _, load := range []struct {
		kind, route, body string
		rate, cost        int
	}{
		{auth.RequestRate, "POST /v1/topics/t/records", "x", 10, 1},
		{auth.ProducerByteRate, "POST /v1/topics/t/records", strings.Repeat("v", size), 2 * size, size},
		{auth.ConsumerByteRate, "GET " + recordsPath + "?offset=0&limit=1", "", 2 * size, size},
	} {
		for _, pause := range []time.Duration{long.Size[time.Duration](50, 10) * time.Millisecond, time.Second} {
			t.Run(load.kind+"/every "+pause.String(), func(t *testing.T) {
				withQuota(t, load.kind, float64(load.rate), func(t *testing.T, n quotaNode) {
					n.fill("t", 1, size, size)
					end, alice := time.Now().Add(seconds*time.Second), &auth.Identity{Principal: "User:alice"}
					var delayed sync.WaitGroup
					used, served := 0, 0
					delayed.Go(func() {
						for ; time.Now().Before(end); used += load.rate {
							time.Sleep(n.quotas.Throttle(alice, "", load.kind, load.rate))
						}
					})
					for time.Sleep(time.Millisecond); time.Now().Before(end); time.Sleep(pause) {
						if n.do(t.Context(), load.route, load.body).Code < http.StatusMultipleChoices {
							served++
						}
					}
					delayed.Wait()
					if served < seconds/4 || used < load.rate*seconds/4 {
						t.Errorf("%d requests were served, and the delayed client got %d", served, used)
					}
					wantRate(t, int64(used+served*load.cost), seconds*time.Second, float64(load.rate))
				})
			})
		}
	}
}

// A stream has no next request to reject, so it is slowed to the quota.
func TestStreamsAreSlowedToTheQuota(t *testing.T) {
	const size, count, rate = 100, 600, 2000
	value := strings.Repeat("v", size)
	for _, c := range []struct{ media, query, line string }{
		{response.TypeText, "", value + "\n"},
		{response.TypeNDJSON, "", `{"value":"` + value + `"}` + "\n"},
		{response.TypeJSON, "?format=value", `"` + value[2:] + `"` + "\n"},
	} {
		t.Run("upload "+c.media, func(t *testing.T) {
			withQuota(t, auth.ProducerByteRate, rate, func(t *testing.T, n quotaNode) {
				began := time.Now()
				w := n.do(t.Context(), "POST /v1/topics/t/batches"+c.query, strings.Repeat(c.line, count), "Content-Type", c.media)
				if o, err := n.Offsets(t.Context(), "t", 0); err != nil || o.HighWatermark != count {
					t.Fatalf("%+v, %v: %d %.200s", o, err, w.Code, w.Body)
				}
				wantRate(t, size*count, time.Since(began), rate)
			})
		})
	}
	for _, media := range []string{response.TypeNDJSON, response.TypeSSE, response.TypeOctetStream, response.TypeRecordBatch} {
		t.Run("download "+media, func(t *testing.T) {
			withQuota(t, auth.ConsumerByteRate, rate, func(t *testing.T, n quotaNode) {
				n.fill("t", count, size, 10*size)
				began := time.Now()
				w := n.do(t.Context(), "GET "+recordsPath+"?offset=0&end="+strconv.Itoa(count), "", "Accept", media)
				if got := strings.Count(w.Body.String(), value); got != count {
					t.Fatalf("%d records: %d %.200s", got, w.Code, w.Body)
				}
				served := size * count
				if media == response.TypeRecordBatch {
					served = w.Body.Len()
				}
				wantRate(t, int64(served), time.Since(began), rate)
			})
		})
	}
}

// A page holds about a second of the quota, and retry_after_ms is long enough.
func TestPagesFollowTheQuota(t *testing.T) {
	const size, count, rate = 1000, 600, 20_000
	withQuota(t, auth.ConsumerByteRate, rate, func(t *testing.T, n quotaNode) {
		n.fill("t", count, size, 100*size)
		began, waited := time.Now(), false
		for next := 0; next < count; {
			var page struct {
				Records []struct{}
				Wait    int64 `json:"retry_after_ms"`
			}
			w := n.do(t.Context(), "GET "+recordsPath+"?offset="+strconv.Itoa(next), "")
			if err := json.Unmarshal(w.Body.Bytes(), &page); err != nil || len(page.Records) > rate/size || waited && page.Records == nil {
				t.Fatalf("%v, after a wait %v: %.200s", err, waited, w.Body)
			}
			next, waited = next+len(page.Records), page.Records == nil
			time.Sleep(time.Duration(page.Wait) * time.Millisecond)
		}
		wantRate(t, size*count, time.Since(began), rate)
	})
}

// An upload that would have to wait for too long ends with the rejection.
func TestUploadFarBeyondItsQuotaEnds(t *testing.T) {
	withQuota(t, auth.ProducerByteRate, 1, func(t *testing.T, n quotaNode) {
		body := `{"value":"` + strings.Repeat("v", 1000) + `"}` + "\n" + `{"value":"late"}` + "\n"
		w := n.do(t.Context(), "POST /v1/topics/t/batches", body, "Content-Type", response.TypeNDJSON)
		o, err := n.Offsets(t.Context(), "t", 0)
		if err != nil || o.HighWatermark != 1 || !strings.Contains(w.Body.String(), problem.CodeQuotaExceeded) {
			t.Errorf("%+v, %v: %s", o, err, w.Body)
		}
	})
}

// Charging a write allocates nothing, with a quota or without one.
func TestChargingAllocatesNothing(t *testing.T) {
	for _, kind := range []string{auth.ProducerByteRate, auth.ControllerMutationRate} {
		l := &limited{quotas: quotaService(t, kind, 1e12)}
		s, who := &Server{ledger: quota.NewLedger(l)}, &auth.Identity{Principal: "User:alice"}
		r := httptest.NewRequestWithContext(t.Context(), http.MethodPost, "/", http.NoBody)
		r.Header.Set(quota.ClientIDHeader, "app")
		if n := testing.AllocsPerRun(100, func() {
			if err := s.accountOf(r, who).AdmitRequest(auth.ProducerByteRate); err != nil {
				t.Error(err)
			}
			p, appended := s.accountOf(r, who), partition.Appended{}
			p.Charge(auth.ProducerByteRate, 100)
			p.SettleWrite(100, &appended, nil)
		}); n != 0 {
			t.Errorf("with a %s: %v allocations", kind, n)
		}
	}
}
