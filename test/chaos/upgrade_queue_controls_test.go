package chaos

import (
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/client"
)

// A node of 0.3.0 would deliver without a filter, a rate limit or custom headers, so they are rejected while one is present.
// So are the routes of jobs, webhook history and schedules.
func TestUpgradeToDeliveryControls(t *testing.T) {
	o := startOld(t, thirdRelease)
	members := o.cluster.Members
	endpoint := httptest.NewServer(http.NotFoundHandler())
	defer endpoint.Close()
	push := `"push":{"url":"` + endpoint.URL + `"`
	upgrade := func(m *Member) {
		m.args = append(m.args, "--push-allow", endpoint.Listener.Addr().String())
		o.renew(m)
	}
	upgrade(members[0])
	upgrade(members[1])
	api := clientOf(t, members[0])
	_, err := api.BeginRestore(o.ctx, "b", client.ClusterBackup{
		Configs: map[string]string{}, Producers: []client.ProducerBackup{},
		Entries: []client.EntryBackup{{Space: "queues", Key: "q", Value: []byte(`{"settings":{"where":"true"}}`)}},
	})
	if err == nil || !strings.Contains(err.Error(), "upgrade") {
		t.Errorf("restoring a queue with a filter: %v", err)
	}
	put := func(setting string) error {
		return api.Call(o.ctx, "PUT", "/v1/queues/q", json.RawMessage(`{"topics":["t"],"paused":true,`+setting+`}`), nil)
	}
	o.await(func() error { return put(`"where":null`) })
	settings := []string{`"where":"true"`, `"rate_limit":{"deliveries":1}`, push + `,"headers":{"A":"a"}}`, push + `,"content_type":"auto"}`}
	settings = append(settings, `"timeout_ms":1000`, `"max_age_ms":1000`)
	for _, setting := range settings {
		err := put(setting)
		if p, ok := errors.AsType[*client.Problem](err); !ok || p.Code != "not_upgraded" {
			t.Errorf("%s: %v", setting, err)
		}
	}
	routes := []struct{ route, body string }{ // in an order in which all succeed
		{"GET /v1/queues/q/jobs/t/0/0", ""},
		{"GET /v1/queues/q/jobs/t/0/0/attempts", ""},
		{"POST /v1/queues/q/jobs/t/0/0/deliver-now", ""},
		{"POST /v1/queues/q/jobs/t/0/0/cancel", ""},
		{"POST /v1/queues/q/jobs/t/0/0/resend", ""},
		{"GET /v1/queues/q/dead-letters", ""},
		{"POST /v1/queues/q/redrive", `{"where":"true"}`},
		{"POST /v1/queues/q/purge", `{}`},
		{"GET /v1/queues/q/attempts", ""},
		{"POST /v1/queues/q/test", ""},
		{"PUT /v1/schedules/s", `{"cron":"0 0 1 1 *","topic":"t","record":{"value":"v"}}`},
	}
	send := func(route, body string) error {
		method, path, _ := strings.Cut(route, " ")
		if body == "" {
			return api.Call(o.ctx, method, path, nil, nil)
		}
		return api.Call(o.ctx, method, path, json.RawMessage(body), nil)
	}
	o.await(func() error { return put(push + "}") })
	o.await(func() error { return send("POST /v1/topics/t/partitions/0/records?delay=1h", `{}`) })
	for _, r := range routes {
		err := send(r.route, r.body)
		if p, ok := errors.AsType[*client.Problem](err); !ok || p.Code != "not_upgraded" {
			t.Errorf("%s: %v", r.route, err)
		}
	}
	upgrade(members[2])
	for _, r := range routes {
		o.await(func() error { return send(r.route, r.body) })
	}
	for _, setting := range settings {
		o.await(func() error { return put(setting) })
	}
}
