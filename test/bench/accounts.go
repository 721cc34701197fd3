package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"time"

	"github.com/chroniklog/chronik/test/internal/httpcall"
	"github.com/chroniklog/chronik/test/loopback"
)

// accountsGoals judge what users, rights and TLS cost.
func accountsGoals() []goal {
	return []goal{
		{"auth", "100 B per POST with Basic, CPU per request over open", "auth basic cpu", "auth open cpu", 1.03, true, 1e6, "µs", 0},
		{"auth", "… with a token", "auth token cpu", "auth open cpu", 1.03, true, 1e6, "µs", 0},
		{"auth", "… with a session", "auth login cpu", "auth open cpu", 1.03, true, 1e6, "µs", 0},
		{"scram", "100 B per Produce after SCRAM, CPU per request over open", "scram scram cpu", "scram open cpu", 1.03, true, 1e6, "µs", 0},
		{"tls", "large fetches over TLS, over crypto/tls alone", "tls chronik bytes/s", "tls limit bytes/s", 0.7, false, 1e-6, "MB/s", 0},
		{"reconnect", "clients that reconnect together, until all are served: SCRAM, s", "reconnect scram seconds", "", 10, true, 0, "s", 0},
		{"reconnect", "… tokens", "reconnect token seconds", "", 10, true, 0, "s", 0},
		{"reconnect", "… generated passwords over Basic", "reconnect basic seconds", "", 10, true, 0, "s", 0},
		{"reconnect", "… chosen passwords over Basic, ms each", "reconnect chosen seconds each", "", 0, true, 1e3, "ms", 1e3},
	}
}

// accounts are two nodes that differ only in who may come.
type accounts struct {
	open, secured *kafkaServer
	admin         string            // the administrator's password
	headers       map[string]string // ways to come, by name
	password      string            // of app, who writes and reads
}

const administrator, application = "root", "app"

// runAccounts measures what it costs that clients have to say who they are. The
// order of the ways turns from round to round, so that a drift of the machine favours
// none.
func (b *bench) runAccounts(ctx context.Context) error {
	b.goals = accountsGoals()
	b.rounds *= 3 // the differences are small
	began := time.Now()
	b.say("%d rounds of %v in %s", b.rounds, b.length, b.dir)
	if err := b.writeBodies(); err != nil {
		return err
	}
	a, err := b.startAccounts(ctx)
	if err != nil {
		return err
	}
	turn := 0
	err = b.inRounds(began, func() error {
		turn++
		if b.wanted("auth") {
			ways := []string{"open", "basic", "token", "login"}
			for i := range ways {
				if err := b.writeAs(ctx, a, ways[(i+turn)%len(ways)]); err != nil {
					return err
				}
			}
		}
		if b.wanted("scram") {
			for i := range 2 {
				if err := b.produceAs(ctx, a, (i+turn)%2 == 0); err != nil {
					return err
				}
			}
		}
		if b.wanted("tls") && turn%3 == 1 {
			return b.fetchTLS(ctx, a)
		}
		return nil
	})
	if err == nil && b.wanted("reconnect") {
		err = b.storms(ctx, a)
	}
	if err == nil {
		b.print(os.Stdout, time.Since(began))
	}
	return err
}

func (b *bench) startAccounts(ctx context.Context) (*accounts, error) {
	a := &accounts{headers: map[string]string{"open": ""}}
	var err error
	if a.open, err = b.startChronik(ctx, "open", 1); err != nil {
		return nil, err
	}
	if a.secured, err = b.startSecured(ctx); err != nil {
		return nil, err
	}
	at := a.secured.nodes[0].address
	// The node is one's own, and just made: whoever has its file makes the first user.
	cmd := exec.CommandContext(ctx, b.chronik, "user", "create", administrator, "--role", "admin", "--secret-file",
		b.file("chronik.secret"), "--server", "https://"+at)
	var said bytes.Buffer
	cmd.Stderr = &said
	password, err := cmd.Output()
	if err != nil {
		return nil, fmt.Errorf("create the administrator: %w: %s", err, said.Bytes())
	}
	a.admin = strings.TrimSpace(string(password))
	if a.password, err = a.user(ctx, application, ""); err != nil {
		return nil, err
	}
	for _, kind := range []string{"Topic", "Cluster"} {
		name := map[string]string{"Topic": "*", "Cluster": "kafka-cluster"}[kind]
		rule := map[string]string{"principal": "User:*", "operation": "All", "type": kind, "name": name}
		if err := a.call(ctx, "POST /v1/acls", administrator, a.admin, rule, nil); err != nil {
			return nil, err
		}
	}
	var token, login struct{ Token string }
	if err := a.call(ctx, "POST /v1/tokens", application, a.password, struct{}{}, &token); err != nil {
		return nil, err
	}
	if err := a.call(ctx, "POST /v1/login", application, a.password, nil, &login); err != nil {
		return nil, err
	}
	a.headers["basic"] = basicHeader(application, a.password)
	a.headers["token"], a.headers["login"] = "Bearer "+token.Token, "Bearer "+login.Token
	if err := createTopic(ctx, a.open.nodes[0].address, "w1", 1); err != nil {
		return nil, err
	}
	return a, a.call(ctx, "POST /v1/topics", application, a.password, map[string]any{"name": "w1", "partitions": 1}, nil)
}

// startSecured starts a node that founds an enforced cluster, or the one that was
// there, on its addresses.
func (b *bench) startSecured(ctx context.Context) (*kafkaServer, error) {
	addresses, err := loopback.New().Addresses(3)
	if err != nil {
		return nil, err
	}
	s := &kafkaServer{name: "secured", seeds: []string{addresses[2]}}
	return s, b.runSecured(ctx, s, addresses[0], addresses[1])
}

func (b *bench) runSecured(ctx context.Context, s *kafkaServer, address, peer string) error {
	p, err := b.start("secured", address, b.chronik, "serve", "--data-dir", b.file("data-secured"), "--http", address,
		"--peer", peer, "--kafka", s.seeds[0], "--secret-file", b.file("chronik.secret"), "--log-level", "warn")
	if err != nil {
		return err
	}
	s.nodes = []*process{p}
	return p.readyHTTP(ctx, "/readyz")
}

func basicHeader(user, password string) string {
	r := http.Request{Header: http.Header{}}
	r.SetBasicAuth(user, password)
	return r.Header.Get("Authorization")
}

// call sends "METHOD /path" to the secured node, which takes plaintext from here.
func (a *accounts) call(ctx context.Context, what, user, password string, body, out any) error {
	var text []byte
	if body != nil {
		var err error
		if text, err = json.Marshal(body); err != nil {
			return err
		}
	}
	method, path, _ := strings.Cut(what, " ")
	req := httpcall.New(ctx, method+" http://"+a.secured.nodes[0].address+path, bytes.NewReader(text), httpcall.JSON)
	req.SetBasicAuth(user, password)
	resp, text, err := httpcall.Do(http.DefaultClient, req)
	switch {
	case err != nil:
		return err
	case resp.StatusCode >= 300:
		return fmt.Errorf("%s: %s", what, resp.Status)
	case out == nil:
		return nil
	}
	return json.Unmarshal(text, out)
}

// user makes one, with a generated password unless one is chosen.
func (a *accounts) user(ctx context.Context, name, chosen string) (password string, err error) {
	spec, made := map[string]string{}, struct{ Password string }{}
	if chosen != "" {
		spec["password"] = chosen
	}
	err = a.call(ctx, "PUT /v1/users/"+name, administrator, a.admin, spec, &made)
	if chosen != "" {
		return chosen, err
	}
	return made.Password, err
}

// writeAs writes single records to one of the nodes.
func (b *bench) writeAs(ctx context.Context, a *accounts, way string) error {
	node := a.secured.nodes[0]
	if way == "open" {
		node = a.open.nodes[0]
	}
	return b.load(ctx, "auth "+way, node, loadPlan{
		Connections: connections, Path: "/v1/topics/w1/records", BodyFile: b.file("one"), Authorization: a.headers[way],
	})
}

// produceAs sends small records over Kafka, one at a time from each client.
func (b *bench) produceAs(ctx context.Context, a *accounts, open bool) error {
	name, s := "scram scram", a.secured
	plan := kafkaPlan{
		// Logging in is part of what the server does: over a longer time it weighs less.
		topic: "w1", action: "single", size: smallValue, clients: connections, warmup: b.warmup, duration: 4 * b.length,
		user: application, password: a.password,
	}
	if open {
		name, s, plan.user = "scram open", a.open, ""
	}
	cpu := s.cpu()
	r, err := b.generate(ctx, s, plan)
	if err != nil {
		return err
	}
	b.add(name+" /s", r.rate())
	b.add(name+" cpu", (s.cpu()-cpu)/float64(r.Total))
	return nil
}
