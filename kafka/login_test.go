package kafka_test

import (
	"encoding/binary"
	"io"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/kafka"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/storage/record"
)

// SASL authentication works as in Kafka. The node closes the connection after a request out of order, a wrong password,
// or reauthentication as a different user. If Kafka has an error code for the case, the node sends it first.
func TestLogin(t *testing.T) {
	t.Parallel()
	g := newGuard()
	b := startFake(t, g, kafka.Limits{})
	shake := func(r *raw, version int16, mechanism string, want *kerr.Error) {
		t.Helper()
		resp := r.ask(handshake(version, mechanism)).(*kmsg.SASLHandshakeResponse)
		if wantCode(t, resp.ErrorCode, want); len(resp.SupportedMechanisms) != 3 {
			t.Errorf("mechanisms %q", resp.SupportedMechanisms)
		}
	}
	prove := func(r *raw, message []byte, want *kerr.Error) *kmsg.SASLAuthenticateResponse {
		t.Helper()
		resp := r.ask(authenticate(message)).(*kmsg.SASLAuthenticateResponse)
		wantCode(t, resp.ErrorCode, want)
		return resp
	}
	works := func(r *raw) {
		t.Helper()
		r.ask(kmsg.NewPtrMetadataRequest())
	}

	// First test a successful exchange with several steps, and then reauthentication.
	r := b.raw(t)
	shake(r, 1, "STEPS", nil)
	if got := prove(r, nil, nil); string(got.SASLAuthBytes) != "who?" || got.SessionLifetimeMillis != 0 {
		t.Errorf("first step: %+v", got)
	}
	prove(r, password("alice"), nil)
	works(r)
	// SaslAuthenticate without a new handshake is rejected, but the connection stays authenticated.
	prove(r, password("alice"), kerr.IllegalSaslState)
	works(r)
	shake(r, 1, "STEPS", nil)
	prove(r, nil, nil)
	prove(r, password("alice"), nil)
	works(r)

	tests := map[string]func(r *raw){
		"no login":          func(r *raw) { r.send(kmsg.NewPtrMetadataRequest()) },
		"no handshake":      func(r *raw) { prove(r, password("alice"), kerr.IllegalSaslState) },
		"no such mechanism": func(r *raw) { shake(r, 1, "GSSAPI", kerr.UnsupportedSaslMechanism) },
		"two handshakes":    func(r *raw) { shake(r, 1, "PLAIN", nil); shake(r, 1, "PLAIN", kerr.IllegalSaslState) },
		"wrong password": func(r *raw) {
			shake(r, 1, "PLAIN", nil)
			prove(r, []byte("\x00alice\x00x"), kerr.SaslAuthenticationFailed)
		},
		"unknown user": func(r *raw) { shake(r, 1, "PLAIN", nil); prove(r, password("eve"), kerr.SaslAuthenticationFailed) },
		"amid a login": func(r *raw) { shake(r, 1, "PLAIN", nil); r.send(kmsg.NewPtrMetadataRequest()) },
		"amid a renewal": func(r *raw) {
			r.login("alice")
			shake(r, 1, "PLAIN", nil)
			r.send(kmsg.NewPtrMetadataRequest())
		},
		"renewed by another user": func(r *raw) {
			r.login("alice")
			shake(r, 1, "PLAIN", nil)
			prove(r, password("bob"), kerr.SaslAuthenticationFailed)
		},
		"renewed by another mechanism": func(r *raw) {
			r.login("alice")
			shake(r, 1, "STEPS", nil)
			prove(r, nil, kerr.SaslAuthenticationFailed)
		},
		"too many questions": func(r *raw) {
			for range 20 {
				r.ask(kmsg.NewPtrApiVersionsRequest())
			}
			r.send(kmsg.NewPtrApiVersionsRequest())
		},
	}
	for name, do := range tests {
		t.Run(name, func(t *testing.T) {
			r := b.raw(t)
			do(r)
			r.closed()
		})
	}
}

// After SaslHandshake version 0, SASL messages have only a length prefix and no Kafka header. They may be empty.
func TestBareLogin(t *testing.T) {
	t.Parallel()
	b := startFake(t, newGuard(), kafka.Limits{})
	say := func(r *raw, message []byte) {
		r.write(append(binary.BigEndian.AppendUint32(nil, uint32(len(message))), message...))
	}
	hear := func(r *raw, want string) {
		t.Helper()
		got := make([]byte, 4+len(want))
		if _, err := io.ReadFull(r.nc, got); err != nil {
			t.Fatal(err)
		}
		if n := binary.BigEndian.Uint32(got); int(n) != len(want) || string(got[4:]) != want {
			t.Errorf("heard %d %q, want %q", n, got[4:], want)
		}
	}
	r := b.raw(t)
	r.ask(handshake(0, "STEPS"))
	say(r, nil)
	hear(r, "who?")
	say(r, password("alice"))
	hear(r, "")
	r.ask(kmsg.NewPtrMetadataRequest())

	r = b.raw(t)
	r.ask(handshake(0, "PLAIN"))
	say(r, []byte("\x00alice\x00x"))
	r.closed()
}

// The SaslAuthenticate response states the session lifetime. A request after the session has
// expired closes the connection.
func TestLoginExpires(t *testing.T) {
	t.Parallel()
	g := newGuard()
	g.lifetime = time.Minute
	b := startFake(t, g, kafka.Limits{})
	r := b.raw(t)
	r.ask(handshake(1, "PLAIN"))
	if got := r.ask(authenticate(password("alice"))).(*kmsg.SASLAuthenticateResponse); got.SessionLifetimeMillis != 60_000 {
		t.Errorf("a lifetime of %d ms", got.SessionLifetimeMillis)
	}
	r.ask(kmsg.NewPtrMetadataRequest())
	g.change(func() { g.lifetime = time.Nanosecond })
	r.login("alice")
	r.send(kmsg.NewPtrMetadataRequest())
	r.closed()
}

// A request is authorized only after its last byte has arrived, so a revocation while it is being sent applies to it.
func TestFrameCompletedAfterARevocation(t *testing.T) {
	t.Parallel()
	const lifetime = 300 * time.Millisecond
	for name, c := range map[string]struct {
		lifetime time.Duration
		revoke   func(*guard)
	}{
		"ACL removed":   {0, func(g *guard) { g.grant() }},
		"user deleted":  {0, func(g *guard) { g.change(func() { delete(g.users, "alice") }) }},
		"login expired": {lifetime, func(*guard) { time.Sleep(lifetime) }},
	} {
		t.Run(name, func(t *testing.T) {
			g := newGuard(allow(auth.Write, auth.Topic, "t"))
			g.lifetime = c.lifetime
			b := startWith(t, guarded(g))
			b.topic(t, "t", 1, nil)
			frame := kmsg.NewRequestFormatter().AppendRequest(nil, produceTo(9, "t", 0, batch(record.CodecNone, "x")), 9)
			r := b.as(t, "alice")
			r.write(frame[:len(frame)-1])
			c.revoke(g)
			// The node may already have closed the connection, so ignore the error.
			_, _ = r.nc.Write(frame[len(frame)-1:])
			if _, _, err := r.answer(); (err == nil) != (name == "ACL removed") {
				t.Errorf("the response: %v", err)
			}
			if n := b.end(t, "t", 0); n != 0 {
				t.Errorf("%d records were stored", n)
			}
		})
	}
}

// A Produce request that is pipelined behind the SASL requests is executed only if the authentication succeeds.
func TestProduceBehindLogin(t *testing.T) {
	t.Parallel()
	b := startWith(t, guarded(newGuard(allow(auth.Write, auth.Topic, "t"))))
	b.topic(t, "t", 1, nil)
	packet := func(message []byte) []byte {
		f := kmsg.NewRequestFormatter()
		return slices.Concat(
			f.AppendRequest(nil, handshake(1, "PLAIN"), 1), f.AppendRequest(nil, authenticate(message), 2),
			f.AppendRequest(nil, produceTo(9, "t", 0, batch(record.CodecNone, "x")), 3))
	}
	r := b.raw(t)
	r.write(packet([]byte("\x00alice\x00wrong")))
	r.body(1)
	r.body(2)
	r.closed()
	if n := b.end(t, "t", 0); n != 0 {
		t.Fatalf("%d records of a client that has not logged in", n)
	}
	r = b.raw(t)
	r.write(packet(password("alice")))
	r.body(1)
	r.body(2)
	wantCode(t, produced(r.receive(produceTo(9, "t", 0, nil), 3)).ErrorCode, nil)
	if n := b.end(t, "t", 0); n != 1 {
		t.Errorf("%d records", n)
	}
}

// An unauthenticated client may send only small requests, and must authenticate within Limits.Login.
// The time that the node itself spends on the SASL exchange does not count toward that limit.
func TestBeforeLogin(t *testing.T) {
	t.Parallel()
	const limit = 2 * time.Second
	g := newGuard()
	g.pause = limit + limit/2
	simulate(t, g, kafka.Limits{Login: limit}, func(t *testing.T, b *broker) {
		large := frame(0, 9)
		binary.BigEndian.PutUint32(large, 100<<20)
		token := frame(36, 2)
		binary.BigEndian.PutUint32(token, 64<<10+1)
		for name, bytes := range map[string][]byte{"large produce": large, "large token": token, "unknown key": frame(9999, 0)} {
			r := b.raw(t)
			r.write(bytes)
			if synctest.Wait(); b.listener.Connections() != 0 {
				t.Errorf("%s: the connection is open", name)
			}
		}
		silent, half, slow := b.raw(t), b.raw(t), b.raw(t)
		half.write(frame(18, 0)[:9])
		for _, x := range frame(18, 0, make([]byte, 1000)...) {
			if _, err := slow.nc.Write([]byte{x}); err != nil {
				break
			}
			time.Sleep(10 * time.Millisecond)
		}
		slow.closed()
		silent.closed()
		half.closed()
		r := b.raw(t)
		r.ask(handshake(1, "STEPS"))
		r.ask(authenticate(nil)) // the node sleeps for g.pause, which exceeds Limits.Login
		wantCode(t, r.ask(authenticate(password("alice"))).(*kmsg.SASLAuthenticateResponse).ErrorCode, nil)
		time.Sleep(limit) // Limits.Login does not apply after authentication
		r.ask(kmsg.NewPtrMetadataRequest())
	})
}

// When a client disconnects during authentication, the context of its SASL exchange is canceled.
func TestLoginOfWhoHasGone(t *testing.T) {
	t.Parallel()
	g := newGuard()
	b := startFake(t, g, kafka.Limits{})
	r := b.raw(t)
	r.ask(handshake(1, "SLOW"))
	r.send(authenticate([]byte("x")))
	for _, reached := range []chan struct{}{g.slow, g.gone} {
		select {
		case <-reached:
			_ = r.nc.Close()
		case <-time.After(10 * time.Second):
			t.Fatal("the login is not asked, or still waits")
		}
	}
}

// A listener without a Security does not advertise the SASL and delegation token APIs. A
// listener whose Security allows anonymous clients serves them without authentication.
func TestOpenListener(t *testing.T) {
	t.Parallel()
	keys := func(r *raw) int {
		return len(r.ask(kmsg.NewPtrApiVersionsRequest()).(*kmsg.ApiVersionsResponse).ApiKeys)
	}
	g := newGuard()
	g.open = true
	const least = 300 * time.Millisecond
	open := startWith(t, func(o *kafka.Options) { o.Security, o.Limits.Login = g, least })
	without := startWith(t, bare)
	r := open.raw(t)
	time.Sleep(2 * least) // Limits.Login does not apply if anonymous clients are allowed
	if more := keys(r) - keys(without.raw(t)); more != 6 {
		t.Errorf("%d more keys with a Security", more)
	}
	open.topic(t, "t", 1, nil)
	wantCode(t, produced(r.ask(produceTo(9, "t", 0, batch(record.CodecNone, "x")))).ErrorCode, nil)
	wantCode(t, r.ask(describeACLs()).(*kmsg.DescribeACLsResponse).ErrorCode, kerr.ClusterAuthorizationFailed)
	r.login("alice") // from now on, alice's ACLs apply, and she has none
	wantCode(t, produced(r.ask(produceTo(9, "t", 0, batch(record.CodecNone, "x")))).ErrorCode, kerr.TopicAuthorizationFailed)
	anonymous := open.raw(t)
	keys(anonymous)
	g.change(func() { g.open = false })
	anonymous.closed()
	r = without.raw(t)
	r.send(handshake(1, "PLAIN"))
	r.closed()
}

func describeACLs() *kmsg.DescribeACLsRequest {
	req := kmsg.NewPtrDescribeACLsRequest()
	req.Version, req.ResourceType, req.ResourcePatternType = 3, 1, 1
	req.Operation, req.PermissionType = 1, 1
	return req
}
