package kafka

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chroniklog/chronik/server/auth"
)

// Limits on the size and number of a client's requests before it has authenticated. Limits.Login limits the time.
const (
	loginBytes    = 64 << 10 // the maximum size of a request
	loginRequests = 20
)

// login is the state of a connection's SASL authentication. Only the reader goroutine uses it, so
// a request that is pipelined behind the SASL exchange is read after the exchange has finished.
type login struct {
	deadline time.Time // the client must have authenticated by then
	requests int       // requests received before authentication

	mechanism string
	exchange  Login // the SASL exchange in progress, or nil
	raw       bool  // SASL messages have no Kafka header (after SaslHandshake version 0)

	activeMechanism string    // the mechanism of the last successful authentication, if any
	expires         time.Time // when that authentication expires; zero means never
}

// loginResponse is the response to a SASL request. The reader goroutine prepares it, and the writer goroutine sends it.
type loginResponse struct {
	resp  kmsg.Response
	raw   []byte // used instead of resp for a message without a Kafka header
	final bool   // close the connection after this response
}

// errLogin closes a connection after failed authentication. Queued responses are still sent.
var errLogin = errors.New("authentication failed")

// Errors whose text is sent to the client.
var (
	errLoginOrder     = errors.New("SaslHandshake must precede SaslAuthenticate")
	errOtherMechanism = errors.New("re-authentication must use the same mechanism")
	errOtherUser      = errors.New("re-authentication must use the same user")
)

func loginAPIs() []api {
	return []api{
		{key: keyHandshake, name: "SaslHandshake", min: 0, max: 1, policy: beforeLogin,
			begin: beginHandshake, handle: handleLogin},
		{key: keyAuthenticate, name: "SaslAuthenticate", min: 0, max: 2, policy: beforeLogin,
			begin: beginAuthenticate, handle: handleLogin},
	}
}

// rawSASL is the pseudo-API for the headerless SASL messages that follow SaslHandshake version 0.
var rawSASL = api{key: keyAuthenticate, name: "SaslAuthenticate", policy: beforeLogin, handle: handleRawSASL}

// beforeLoginKey reports whether the API with this key is available without authentication.
func beforeLoginKey(key int16) bool {
	return key == keyHandshake || key == keyAuthenticate || key == keyApiVersions
}

// checkExpiry returns errRevoked if the client's SASL session has expired and the API requires authentication.
// client.current cannot detect this, because it rechecks a client only after users, tokens or ACLs have changed.
func (p *client) checkExpiry(key int16) error {
	if l := &p.login; !l.expires.IsZero() && !beforeLoginKey(key) && time.Now().After(l.expires) {
		return errRevoked
	}
	return nil
}

// admit checks whether the client is authenticated as far as the API requires. It runs before the request's body is
// read, and returns the size limit for that body. The limit is lower for APIs that need no authentication.
func (p *client) admit(key int16, limit int) (int, error) {
	early := beforeLoginKey(key)
	if early {
		limit = min(limit, loginBytes)
	}
	l := &p.login
	_, err := p.current()
	if errors.Is(err, errLoginFirst) && early {
		err = nil
		if l.requests++; l.requests > loginRequests {
			err = fmt.Errorf("%w: %d requests without authentication", errProtocol, loginRequests)
		}
	}
	switch {
	case err != nil:
		return 0, err
	case early:
	case l.exchange != nil:
		return 0, fmt.Errorf("%w: a request with key %d during authentication", errProtocol, key)
	}
	return limit, p.checkExpiry(key)
}

// beginHandshake starts a SASL exchange with the mechanism that the client has chosen.
func beginHandshake(c *conn, call *call, body []byte) error {
	req := kmsg.NewPtrSASLHandshakeRequest()
	req.Version = call.version
	if err := call.frame.decode(func() error { return req.ReadFrom(body) }); err != nil {
		return fmt.Errorf("%w: %s version %d: %w", errProtocol, call.api.name, call.version, err)
	}
	p := c.client
	resp := kmsg.NewPtrSASLHandshakeResponse()
	resp.Version, resp.SupportedMechanisms = call.version, p.security.Mechanisms()
	call.login = &loginResponse{resp: resp}
	if p.login.exchange != nil {
		resp.ErrorCode, call.login.final = codeIllegalSASLState, true
		return nil
	}
	exchange, err := p.security.Login(req.Mechanism, p.addr)
	if err != nil {
		resp.ErrorCode, call.login.final = codeUnsupportedMechanism, true
		return nil
	}
	p.login.exchange, p.login.mechanism, p.login.raw = exchange, req.Mechanism, call.version == 0
	return nil
}

// beginAuthenticate processes one SASL message and prepares the response.
func beginAuthenticate(c *conn, call *call, body []byte) error {
	req := kmsg.NewPtrSASLAuthenticateRequest()
	req.Version = call.version
	if err := call.frame.decode(func() error { return req.ReadFrom(body) }); err != nil {
		return fmt.Errorf("%w: %s version %d is truncated", errProtocol, call.api.name, call.version)
	}
	resp := kmsg.NewPtrSASLAuthenticateResponse()
	resp.Version = call.version
	call.login = &loginResponse{resp: resp}
	reply, lifetime, err := c.authenticate(req.SASLAuthBytes)
	if errors.Is(err, auth.ErrRetryLogin) {
		// Close the connection without a response, which makes a Java client reconnect. Any error code in the response
		// would make it give up.
		return errLogin
	}
	resp.SASLAuthBytes, resp.SessionLifetimeMillis = reply, lifetime.Milliseconds()
	switch {
	case errors.Is(err, errLoginOrder):
		// As in Kafka, the connection stays open if the client already has an identity.
		resp.ErrorCode, call.login.final = codeIllegalSASLState, c.client.state.Load() == nil
	case err != nil:
		resp.ErrorCode, call.login.final = codeLoginFailed, true
	}
	if err != nil {
		resp.ErrorMessage = new(err.Error())
	}
	return nil
}

// authenticate passes a message to the SASL exchange in progress. When the exchange completes,
// it sets the client's identity.
func (c *conn) authenticate(message []byte) (reply []byte, lifetime time.Duration, err error) {
	p, l := c.client, &c.client.login
	if l.exchange == nil {
		return nil, 0, errLoginOrder
	}
	if l.activeMechanism != "" && l.activeMechanism != l.mechanism {
		return nil, 0, errOtherMechanism
	}
	// Read the security data's version first, so that client.current detects changes made during the exchange.
	version, began := p.security.Version(), time.Now()
	next := &authState{version: version, loggedIn: true}
	c.whileConnected(func(ctx context.Context) {
		reply, next.who, err = l.exchange.Next(ctx, message)
		p.recordFailedLogin(ctx, err)
	})
	l.deadline = l.deadline.Add(time.Since(began)) // the node's processing time does not count against the client
	if err != nil || next.who == nil {
		return reply, 0, err
	}
	if old := p.state.Load(); old != nil && old.loggedIn && old.who.Principal != next.who.Principal {
		return nil, 0, errOtherUser
	}
	lifetime = max(l.exchange.Lifetime(), 0)
	l.activeMechanism, l.expires, l.exchange, l.raw, l.requests = l.mechanism, time.Time{}, nil, false, 0
	if lifetime > 0 {
		l.expires = time.Now().Add(lifetime)
	}
	p.state.Store(next)
	if _, err := p.current(); err != nil { // the user was revoked during the exchange
		return nil, 0, err
	}
	return reply, lifetime, nil
}

// whileConnected calls fn with a context that is canceled if the client disconnects. This avoids authenticating a
// client that has gone. fn blocks the reader goroutine, so a separate goroutine watches for the disconnect.
func (c *conn) whileConnected(fn func(ctx context.Context)) {
	ctx, cancel := context.WithCancelCause(c.ctx)
	defer cancel(nil)
	if c.readUntil(time.Now().Add(maxTimeout)) != nil {
		fn(ctx) // the node is shutting down
		return
	}
	watched := make(chan struct{})
	go func() {
		defer close(watched)
		// Peek past the buffered input to detect a disconnect. Peek consumes nothing.
		if _, err := c.r.Peek(min(c.r.Buffered()+1, readBuffer)); err != nil && !isTimeout(err) {
			cancel(errClientClosed)
		}
	}()
	fn(ctx)
	_ = c.nc.SetReadDeadline(time.Unix(1, 0))
	<-watched
}

// handleLogin sends the response that beginHandshake or beginAuthenticate has prepared.
func handleLogin(_ context.Context, c *call, out *output) error {
	out.buf = c.login.resp.AppendTo(out.buf)
	return nil
}

// lengthBytes is the size of a frame's length prefix.
const lengthBytes = 4

// readRawSASL reads and processes a SASL message that has no Kafka header.
func (c *conn) readRawSASL() (*call, error) {
	if err := c.awaitRequest(); err != nil {
		return nil, err
	}
	head, err := c.r.Peek(lengthBytes)
	if err != nil {
		return nil, c.readError(err)
	}
	size := binary.BigEndian.Uint32(head)
	if size > loginBytes {
		return nil, fmt.Errorf("%w: an authentication message of %d bytes", errProtocol, size)
	}
	f := &frame{c: c, key: keyAuthenticate}
	if err := f.read(int(size)); err != nil {
		f.release()
		return nil, c.readError(err)
	}
	reply, _, err := c.authenticate(f.b)
	if err != nil {
		f.release()
		return nil, errLogin // this format cannot carry an error code
	}
	return &call{frame: f, api: &rawSASL, received: time.Now(), login: &loginResponse{raw: reply}}, nil
}

// handleRawSASL sends a SASL message without a Kafka header.
func handleRawSASL(_ context.Context, c *call, out *output) error {
	out.buf = append(out.buf[:lengthBytes], c.login.raw...)
	return nil
}
