package durablestreams

import (
	"cmp"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"time"

	"github.com/chroniklog/chronik/api/internal/bufpool"
	"github.com/chroniklog/chronik/api/internal/nodeurl"
	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/quota"
	"github.com/chroniklog/chronik/api/internal/request"
	"github.com/chroniklog/chronik/api/internal/response"
	"github.com/chroniklog/chronik/api/internal/write"
	"github.com/chroniklog/chronik/api/middleware"
	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/auth"
)

// Create serves PUT.
func (a *Adapter) Create(w http.ResponseWriter, r *http.Request) error {
	topic, name, err := begin(w, r)
	if err != nil {
		return err
	}
	c, err := parseCreate(r.Header)
	if err != nil {
		return err
	}
	body, err := a.readBody(w, r, nil)
	if err != nil {
		return err
	}
	t := &target{name: name}
	err = a.retry(w, r, false, func() error { return a.prepareTopic(w, r, t, topic, c, body) })
	if err != nil {
		return err
	}
	_, account := a.Host.Caller(w, r)
	out, err := a.store(w, r, t, c, account)
	if err != nil {
		return err
	}
	h, status := w.Header(), http.StatusOK
	if out.Stored {
		scheme := "http://"
		if nodeurl.OverTLS(r) {
			scheme = "https://"
		}
		h["Location"], status = []string{scheme + r.Host + r.URL.EscapedPath()}, http.StatusCreated
	}
	_, chosen := t.topic.Configs["retention.ms"]
	if limits := a.Broker.TopicLimits(t.topic); limits.Retention >= 0 && !chosen && !c.Settings.expires() {
		h[response.WarningHeader] = []string{write.RetentionWarning(t.topic.Name, limits.Retention)}
	}
	h["Content-Type"] = []string{out.ContentType}
	setEnd(h, out.Tail, out.Closed)
	w.WriteHeader(status)
	return nil
}

// prepareTopic finds the topic of a new stream, and checks the request against it. Only then does it create a missing topic.
func (a *Adapter) prepareTopic(w http.ResponseWriter, r *http.Request, t *target, topic string, c *change, body []byte) (err error) {
	spec := server.TopicSpec{Name: topic, Configs: map[string]string{"retention.ms": "-1"}, ValidateOnly: true}
	for t.topic = (server.Topic{}); t.topic.ID == (server.TopicID{}); spec.ValidateOnly = false {
		t.topic, err = a.Host.CreateTopic(w, r, spec)
		if err != nil {
			return err
		}
		if err := a.checkSettings(w, t, &c.Settings); err != nil {
			return err
		}
		if err := a.setBody(w, r, t, c, body); err != nil {
			return err
		}
		if err := a.Broker.AllowStreams(r.Context(), t.topic.ID); err != nil {
			return err
		}
	}
	return nil
}

func (a *Adapter) checkSettings(w http.ResponseWriter, t *target, s *settings) error {
	name, lifetime := "Stream-TTL", time.Duration(s.TTL)*time.Second
	if s.ExpiresAt != 0 {
		name, lifetime = headerExpiresAt, time.UnixMilli(s.ExpiresAt).Sub(a.ClusterTime())
	}
	switch limits := a.Broker.TopicLimits(t.topic); {
	case limits.Compacted:
		return compacted(t.topic.Name)
	case !s.expires():
		return nil
	case limits.Retention >= 0 && lifetime > limits.Retention:
		return problem.InvalidParameter(name, "retention.ms of topic %s is %d, so the stream would be deleted earlier; let it expire sooner, or raise retention.ms",
			t.topic.Name, limits.Retention.Milliseconds())
	}
	return a.Host.AuthorizeExpiry(w, t.topic)
}

// Append serves POST. Its route leaves the admission to quotas to this handler.
func (a *Adapter) Append(w http.ResponseWriter, r *http.Request) error {
	buf := bufpool.Get()
	defer bufpool.Put(buf)
	body, err := a.readBody(w, r, buf.B)
	buf.B = body
	if err != nil {
		return err
	}
	user, account := a.Host.Caller(w, r)
	admit := func() error { return account.AdmitRequest(auth.ProducerByteRate) }
	if r.Header[headerProducerID] != nil { // The official producer drops a request that gets 429.
		err = a.retry(w, r, true, admit)
	} else {
		err = admit()
	}
	if err != nil {
		return err
	}
	scope := user
	if middleware.Identity(w).Signed() { // The holder of a URL must not fence the producers of its issuer.
		scope += "\x00signed"
	}
	c, err := parseAppend(r.Header, len(body) > 0, scope)
	if err != nil {
		return err
	}
	return a.withStream(w, r, func(t *target) error {
		if err := a.retry(w, r, c.Producer != nil, func() error { return a.setBody(w, r, t, c, body) }); err != nil {
			return err
		}
		if len(body) > 0 && c.count == 0 {
			return problem.Errorf(problem.CodeBadRequest, "the array is empty; send at least one message")
		}
		a.makeIdempotent(t, c, user)
		out, err := a.store(w, r, t, c, account)
		return respondToAppend(w, c, out, err)
	})
}

// makeIdempotent gives an append an idempotency key, unless it has one or its retry is safe without one.
func (a *Adapter) makeIdempotent(t *target, c *change, user string) {
	switch {
	case c.count == 0 || c.Producer != nil || c.IdempotencyKey != "":
		return
	case c.clientKey != "":
		c.IdempotencyKey = fmt.Sprintf("%x", write.BodyHash([]byte(t.name), []byte(c.clientKey), nil, -1))
		c.BodyHash = write.BodyHash(fmt.Appendf(nil, "%q %t", c.Seq, c.Close), c.body, nil, -1)
	case a.onlyReplica(t):
		c.once = true
		return
	default:
		c.IdempotencyKey = rand.Text()
	}
	c.Owner = a.Broker.KeyOwner(user)
}

// onlyReplica reports whether no other node stores the stream, so that no failover can make an outcome unknown.
func (a *Adapter) onlyReplica(t *target) bool {
	if t.topic.ReplicationFactor > 1 {
		return false
	}
	_, leader, err := a.leaderOf(t)
	return err == nil && leader.Here && !a.Broker.TopicLimits(t.topic).KeysMoved
}

func respondToAppend(w http.ResponseWriter, c *change, out outcome, err error) error {
	h, status := w.Header(), http.StatusNoContent
	if err == nil || out.Closed {
		setEnd(h, out.Tail, out.Closed)
	}
	if last := out.Producer; last != nil {
		h[headerEpoch], h[headerProducerSeq] = []string{itoa(last.Epoch)}, []string{itoa(last.Seq)}
	}
	if c.Producer != nil && out.Stored && c.count > 0 {
		status = http.StatusOK
	}
	if err == nil {
		w.WriteHeader(status)
	} else if p, _ := problem.From(err); c.Producer != nil && p.Status == http.StatusConflict {
		// The official producer takes every 409 for a gap, and retries forever unless it has sent the expected number.
		expected := c.Producer.Seq
		if p.ExpectedSeq != nil {
			expected = *p.ExpectedSeq
		}
		h["Producer-Expected-Seq"], h["Producer-Received-Seq"] = []string{itoa(expected)}, []string{itoa(c.Producer.Seq)}
	}
	return err
}

// readBody also checks the query, because the protocol ignores unknown parameters.
func (a *Adapter) readBody(w http.ResponseWriter, r *http.Request, dst []byte) ([]byte, error) {
	if err := request.RejectSafeguardsInQuery(r.URL.RawQuery); err != nil {
		return dst, err
	}
	return request.ReadBody(w, r, dst, a.MaxBodyBytes)
}

// setBody validates a body, and gives it to a change.
func (a *Adapter) setBody(w http.ResponseWriter, r *http.Request, t *target, c *change, body []byte) error {
	if err := c.setBody(t, body, a.Broker.TopicLimits(t.topic)); err != nil {
		return err
	}
	return a.Host.Validate(w, r, t.topic, []byte(t.name), c.messages)
}

// store executes a change through failovers. A further attempt resolves an unknown outcome.
func (a *Adapter) store(w http.ResponseWriter, r *http.Request, t *target, c *change, account quota.Account) (out outcome, err error) {
	account.Charge(auth.ProducerByteRate, c.cost)
	unknown := false
	err = a.retry(w, r, c.Producer != nil, func() (err error) {
		out, err = a.submit(r.Context(), t, c)
		unknown = unknown || err != nil && problem.OutcomeOf(err) == problem.Unknown
		if unknown && c.once {
			p, _ := problem.From(err)
			return problem.Errorf(problem.CodeOutcomeLost, "%s", p.Detail) // This code ends the retries.
		}
		return err
	})
	if err != nil && unknown && !out.Decided {
		p, _ := problem.From(err)
		return out, problem.Errorf(problem.CodeOutcomeUnknown, "the request may have been applied; it failed with: %s", p.Detail)
	}
	if !out.Stored && !unknown {
		account.Charge(auth.ProducerByteRate, -c.cost)
	}
	return out, err
}

// Delete serves DELETE.
func (a *Adapter) Delete(w http.ResponseWriter, r *http.Request) error {
	return a.withStream(w, r, func(t *target) error { return a.erase(w, r, t) })
}

func (a *Adapter) erase(w http.ResponseWriter, r *http.Request, t *target) error {
	var erasing *stream
	var unknown error // of an attempt that may have succeeded
	err := a.retry(w, r, false, func() error {
		s, err := a.load(r.Context(), t, true)
		switch {
		case err != nil:
			return err
		case erasing == nil && !s.exists:
			return t.unknown()
		case erasing != nil && !erasing.continuesIn(s): // an earlier attempt has succeeded
			return nil
		}
		erasing, err = s, a.Host.Erase(w, r, t.topic, []byte(t.name))
		if errors.Is(err, server.ErrOutcomeUnknown) {
			unknown = err
		}
		return err
	})
	if err != nil {
		return cmp.Or(unknown, err)
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// setEnd sets the headers that say where a response ends.
func setEnd(h http.Header, at position, closed bool) {
	h[headerNextOffset] = []string{at.String()}
	if closed {
		h[headerClosed] = []string{"true"}
	}
}

func itoa(n int64) string { return strconv.FormatInt(n, 10) }
