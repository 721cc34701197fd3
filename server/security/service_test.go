package security

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"log/slog"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/raft"
	"github.com/chroniklog/chronik/raft/meta"
	"github.com/chroniklog/chronik/server/auth"
)

// soleLog is a fake, in-memory metadata log of a single-node cluster.
type soleLog struct {
	mu      sync.Mutex
	image   *meta.Image
	index   uint64
	applied func(uint64, []meta.Event)
	late    []func() // if not nil, calls of applied are queued here until Await, which simulates a lagging node
	before  func()   // if set, runs once before the next proposal is applied
}

func (l *soleLog) View(f func(*meta.Image)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	f(l.image)
}

func (l *soleLog) Propose(_ context.Context, cmd meta.Command) (meta.Result, error) {
	if others := l.before; others != nil {
		l.before = nil
		others()
	}
	l.mu.Lock()
	version := l.image.Version()
	if version < meta.Needs(cmd) {
		l.mu.Unlock()
		return meta.Result{}, meta.ErrNotAgreed
	}
	l.index++
	b := meta.Encode(meta.Request{ID: meta.ID{byte(l.index), byte(l.index >> 8)}, Seq: l.image.Seq(), Version: version}, cmd)
	index := l.index
	res, _, events, err := l.image.Apply(index, b)
	l.mu.Unlock()
	switch tell := func() { l.applied(index, events) }; {
	case l.applied == nil:
	case l.late != nil:
		l.late = append(l.late, tell)
	default:
		tell()
	}
	res.Index = index
	return res, err
}

func (l *soleLog) Quorum(context.Context) (raft.Quorum, error) { return raft.Quorum{}, nil }

func (l *soleLog) Await(context.Context, uint64) error {
	for _, tell := range l.late {
		tell()
	}
	l.late = l.late[:0]
	return nil
}

// clock is a fake clock that tests advance.
type clock struct {
	mu  sync.Mutex
	now time.Time
}

func (c *clock) Now() time.Time {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.now
}

func (c *clock) add(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}

type setup struct {
	*Service
	*clock
	log     *soleLog
	root    *auth.Identity
	audited []Event // audit events written so far; not safe for concurrent use
}

func start(t testing.TB) *setup {
	t.Helper()
	s := startOld(t)
	s.agreeOn(t)
	return s
}

// agreeOn enables this release's metadata format. Until it is enabled, the security data cannot be changed.
func (s *setup) agreeOn(t testing.TB) {
	t.Helper()
	if _, err := s.log.Propose(t.Context(), meta.AgreeOn(meta.CommandVersion())); err != nil {
		t.Fatal(err)
	}
}

// startOld is like start, but simulates an unfinished upgrade: this release's metadata format is not enabled yet.
func startOld(t testing.TB) *setup {
	t.Helper()
	log := &soleLog{image: meta.NewImage()}
	c := &clock{now: time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC)}
	out := &setup{clock: c, log: log, root: &auth.Identity{Principal: auth.RootPrincipal}}
	out.Service = New(Options{
		Metadata: log, Now: c.Now, Logger: slog.New(slog.DiscardHandler), Derivations: 2, Lenient: true,
		Audit: func(e Event) { out.audited = append(out.audited, e) },
		Keys:  func(label string) [][]byte { return [][]byte{[]byte("new " + label), []byte("old " + label)} },
	})
	log.applied = out.Applied
	if _, err := log.Propose(t.Context(), &meta.SetClusterInfo{ID: "c", Secret: []byte("secret")}); err != nil {
		t.Fatal(err)
	}
	return out
}

// user creates a user and returns its generated password. It is faster than CreateUser; see cheapCredentials.
func (s *setup) user(t testing.TB, name string, roles ...string) (password string) {
	t.Helper()
	password = auth.RandomText(random(auth.RandomSize))
	c, digest := cheapCredentials(t, password), sha256.Sum256([]byte(password))
	c.Digest = digest[:]
	s.storeUser(t, name, c, roles...)
	return password
}

func (s *setup) storeUser(t testing.TB, name string, c *auth.Credentials, roles ...string) {
	t.Helper()
	u := s.newUser(name)
	u.Roles, u.Credentials = roles, c
	err := s.change(t.Context(), s.root, "creating user "+name, func(az *changeAuth) error { return s.insertUser(t.Context(), az, u) })
	if err != nil {
		t.Fatal(err)
	}
}

// cheapCredentials is like auth.ChosenCredentials, but with one PBKDF2 iteration instead of thousands.
func cheapCredentials(t testing.TB, password string) *auth.Credentials {
	t.Helper()
	salt := random(24)
	v256, err256 := auth.NewVerifier(auth.SCRAMSHA256, password, salt, 1)
	v512, err512 := auth.NewVerifier(auth.SCRAMSHA512, password, salt, 1)
	if err := errors.Join(err256, err512); err != nil {
		t.Fatal(err)
	}
	return &auth.Credentials{SHA256: v256, SHA512: v512}
}

var here = netip.MustParseAddr("127.0.0.1")

func basic(user, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(user+":"+password))
}

func (s *setup) enforce(t testing.TB) {
	t.Helper()
	if err := s.Enforce(t.Context(), s.root, true); err != nil {
		t.Fatal(err)
	}
}

// This test tries each HTTP authentication scheme with valid and invalid credentials, with authentication enforced.
func TestHTTPLogins(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testHTTPLogins)
}

func testHTTPLogins(t *testing.T) {
	s := start(t)
	ctx := t.Context()
	password, err := s.CreateUser(ctx, s.root, UserSpec{Name: "alice", Roles: []string{auth.AdminRole}})
	if err != nil {
		t.Fatal(err)
	}
	chosen := "correct horse battery"
	if _, err := s.CreateUser(ctx, s.root, UserSpec{Name: "bob", Password: chosen}); err != nil {
		t.Fatal(err)
	}
	s.enforce(t)
	alice, err := s.HTTP(ctx, basic("alice", password), here, nil)
	if err != nil || alice.Principal != "User:alice" || !alice.Admin() {
		t.Fatal(alice, err)
	}
	token, made, err := s.CreateToken(ctx, alice, TokenSpec{Expires: time.Hour})
	if err != nil {
		t.Fatal(err)
	}
	login, _, err := s.Session(alice)
	if err != nil {
		t.Fatal(err)
	}
	if who, err := s.HTTP(ctx, "Bearer "+login, here, nil); err != nil {
		t.Error(err)
	} else if _, _, err := s.Session(who); !errors.Is(err, ErrForbidden) {
		t.Errorf("a login renews itself: %v", err)
	}
	for name, c := range map[string]struct {
		header, who string
		err         error
	}{
		"none":                    {"", "", ErrUnauthenticated},
		"password":                {basic("alice", password), "User:alice", nil},
		"chosen":                  {basic("bob", chosen), "User:bob", nil},
		"wrong":                   {basic("alice", password+"x"), "", auth.ErrCredentials},
		"another's":               {basic("bob", password), "", auth.ErrCredentials},
		"nobody":                  {basic("carol", password), "", auth.ErrCredentials},
		"scheme in other letters": {"bAsIc" + basic("alice", password)[5:], "User:alice", nil},
		"no pair":                 {"Basic !", "", auth.ErrCredentials},
		"token":                   {"Bearer " + token, "User:alice", nil},
		"token as a password":     {basic(made.ID, token), "User:alice", nil},
		"half a token":            {"Bearer " + token[:len(token)-1], "", auth.ErrCredentials},
		"login":                   {"Bearer " + login, "User:alice", nil},
		"forged login":            {"Bearer " + login[:len(login)-1] + "~", "", auth.ErrCredentials},
		"root without TLS":        {"Chronik-Root x", "", auth.ErrCredentials},
		"unknown scheme":          {"Digest x", "", auth.ErrCredentials},
	} {
		who, err := s.HTTP(ctx, c.header, here, nil)
		if !errors.Is(err, c.err) || err == nil && who.Principal != c.who {
			t.Errorf("%s: %+v, %v", name, who, err)
		}
	}
	if who, err := s.HTTP(ctx, "Bearer "+token, here, nil); err != nil || who.Admin() {
		t.Errorf("an administrator's token manages users: %v", err)
	}
	s.add(time.Hour)
	if _, err := s.HTTP(ctx, "Bearer "+token, here, nil); !errors.Is(err, ErrExpired) {
		t.Errorf("an expired token: %v", err)
	}
	s.add(SessionTime)
	if _, err := s.HTTP(ctx, "Bearer "+login, here, nil); !errors.Is(err, ErrExpired) {
		t.Errorf("an expired login: %v", err)
	}
}

// While authentication is not enforced, every client is served regardless of its Authorization header, but
// only administrators may manage users and ACLs.
func TestOpenCluster(t *testing.T) {
	t.Parallel()
	s := start(t)
	ctx := t.Context()
	if err := s.Enforce(ctx, s.root, true); !errors.Is(err, auth.ErrInvalid) {
		t.Errorf("a cluster without administrators was closed: %v", err)
	}
	s.user(t, "root", auth.AdminRole)
	who, err := s.HTTP(ctx, "Bearer of-something-else", here, nil)
	if err != nil || who.Known() {
		t.Fatal(who, err)
	}
	orders := auth.Resource{Type: auth.Topic, Name: "orders"}
	if !s.Allowed(who, auth.Write, orders) {
		t.Error("an open cluster refuses")
	}
	if r := s.Refusals(); len(r) != 0 || !s.Previewing() {
		t.Errorf("a permission check recorded %+v; previewing: %v", r, s.Previewing())
	}
	if _, err := s.CreateUser(ctx, who, UserSpec{Name: "mallory"}); !errors.Is(err, ErrUnauthenticated) {
		t.Errorf("anybody makes users: %v", err)
	}
	if err := s.AddACL(ctx, who, auth.ACL{
		Pattern: auth.Pattern{Type: auth.Topic, Name: "*", Kind: auth.Literal}, Principal: "User:*", Host: "*", Operation: auth.All,
	}); !errors.Is(err, ErrUnauthenticated) {
		t.Errorf("anybody gives rights: %v", err)
	}
	s.enforce(t)
	if s.Current(who) != nil || s.Anonymous(here) != nil || s.Allowed(who, auth.Write, orders) {
		t.Error("somebody who came before is served on")
	}
}

// Deleting a user or changing the password immediately invalidates the user's existing logins and sessions.
func TestRevoked(t *testing.T) {
	t.Parallel()
	s := start(t)
	ctx := t.Context()
	s.user(t, "root", auth.AdminRole)
	s.enforce(t)
	for name, end := range map[string]func(who *auth.Identity) error{
		"user": func(who *auth.Identity) error { return s.DeleteUser(ctx, s.root, who.User()) },
		"password": func(who *auth.Identity) error {
			_, err := s.SetPassword(ctx, s.root, who.User(), PasswordSpec{})
			return err
		},
	} {
		password := s.user(t, name)
		who, err := s.Password(ctx, name, password, here)
		if err != nil {
			t.Fatal(err)
		}
		login, _, err := s.Session(who)
		if err != nil {
			t.Fatal(err)
		}
		told := 0
		cancel := s.Watch(func() { told++ })
		if err := end(who); err != nil {
			t.Fatal(err)
		}
		if cancel(); told == 0 {
			t.Errorf("%s: nobody was told", name)
		}
		if s.Current(who) != nil {
			t.Errorf("%s: who came by the old one is served on", name)
		}
		if _, err := s.Password(ctx, name, password, here); !errors.Is(err, auth.ErrCredentials) {
			t.Errorf("%s: the old password: %v", name, err)
		}
		if _, err := s.HTTP(ctx, "Bearer "+login, here, nil); !errors.Is(err, ErrExpired) {
			t.Errorf("%s: the old login: %v", name, err)
		}
	}
	root, err := s.Password(ctx, "boss", s.user(t, "boss", auth.AdminRole), here)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.DeleteUser(ctx, root, "root"); err != nil {
		t.Error(err)
	}
	if err := s.DeleteUser(ctx, root, "boss"); !errors.Is(err, auth.ErrInvalid) {
		t.Errorf("the last administrator is gone: %v", err)
	}
	// An administrator who lost the role cannot take it back with a login from before the demotion.
	password := s.user(t, "eve", auth.AdminRole)
	eve, err := s.Password(ctx, "eve", password, here)
	if err != nil {
		t.Fatal(err)
	}
	if err := s.SetRoles(ctx, s.root, "eve", nil); err != nil {
		t.Fatal(err)
	}
	if err := s.SetRoles(ctx, eve, "eve", []string{auth.AdminRole}); !errors.Is(err, ErrForbidden) {
		t.Errorf("a former administrator made himself one: %v", err)
	}
}

func TestTokens(t *testing.T) {
	t.Parallel()
	s := start(t)
	ctx := t.Context()
	password := s.user(t, "alice")
	s.user(t, "bob")
	alice, err := s.Password(ctx, "alice", password, here)
	if err != nil {
		t.Fatal(err)
	}
	scope := []auth.Grant{{Operations: []auth.Operation{auth.Read}, Pattern: auth.Pattern{Type: auth.Topic, Name: "o", Kind: auth.Prefixed}}}
	token, made, err := s.CreateToken(ctx, alice, TokenSpec{Scope: scope, Expires: Never})
	if err != nil || made.ExpiresMs != 0 {
		t.Fatal(made, err)
	}
	who, err := s.HTTP(ctx, "Bearer "+token, here, nil)
	if err != nil || len(who.Scope) != 1 {
		t.Fatal(who, err)
	}
	if _, _, err := s.CreateToken(ctx, who, TokenSpec{}); !errors.Is(err, ErrForbidden) {
		t.Errorf("a token made another: %v", err)
	}
	if _, _, err := s.CreateToken(ctx, alice, TokenSpec{Owner: "bob"}); !errors.Is(err, ErrForbidden) {
		t.Errorf("alice made bob's token: %v", err)
	}
	if err := s.DeleteToken(ctx, alice, made.ID); err != nil {
		t.Fatal(err)
	}
	if s.Current(who) != nil {
		t.Error("who came by the token is served on")
	}
}

func TestSASL(t *testing.T) {
	t.Parallel()
	s := start(t)
	ctx := t.Context()
	password := s.user(t, "alice")
	e := s.SASL("plain", here)
	if _, who, err := e.Next(ctx, []byte("\x00alice\x00"+password)); err != nil || who.Principal != "User:alice" {
		t.Errorf("%+v, %v", who, err)
	}
	if _, who, err := s.SASL("PLAIN", here).Next(ctx, []byte("\x00alice\x00wrong")); !errors.Is(err, auth.ErrCredentials) {
		t.Errorf("%+v, %v", who, err)
	}
	for _, name := range []string{"alice", "nobody"} { // known and unknown users get the same kind of response
		answer, who, err := s.SASL("SCRAM-SHA-512", here).Next(ctx, []byte("n,,n="+name+",r=x"))
		if err != nil || who != nil || !strings.HasPrefix(string(answer), "r=x") {
			t.Errorf("%s: %s, %+v, %v", name, answer, who, err)
		}
	}
	if s.SASL("GSSAPI", here) != nil {
		t.Error("a mechanism that there is not")
	}
}

// Concurrent logins with the same password share one PBKDF2 key derivation, and a successful result is
// cached for loginCacheTTL. A wrong password delays the next attempt for that user name.
func TestDerivations(t *testing.T) {
	t.Parallel()
	synctest.Test(t, testDerivations)
}

func testDerivations(t *testing.T) {
	c := &clock{now: time.Unix(1e9, 0)}
	l := newPasswordChecker(1, c.Now)
	begun, goOn := make(chan struct{}), make(chan struct{})
	var wg sync.WaitGroup
	derive := func() bool {
		close(begun) // panics if derive runs twice
		<-goOn
		return true
	}
	id, who := passwordID{1}, throttleKey{"alice", here}
	for range 50 {
		wg.Go(func() {
			if ok, err := l.verifyThrottled(t.Context(), id, who, derive); !ok || err != nil {
				t.Errorf("%v, %v", ok, err)
			}
		})
	}
	<-begun
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := l.verifyThrottled(gone, passwordID{2}, throttleKey{"bob", here}, nil); !errors.Is(err, context.Canceled) {
		t.Errorf("who has gone is served: %v", err)
	}
	close(goOn)
	wg.Wait()
	asked := false
	again := func() bool { asked = true; return true }
	if _, err := l.verifyThrottled(t.Context(), id, who, again); err != nil || asked {
		t.Errorf("it was forgotten at once: %v", err)
	}
	c.add(loginCacheTTL)
	if _, err := l.verifyThrottled(t.Context(), id, who, again); err != nil || !asked {
		t.Errorf("it is never forgotten: %v", err)
	}
	if ok, err := l.verifyThrottled(t.Context(), passwordID{3}, who, func() bool { return false }); ok || err != nil {
		t.Error(ok, err)
	}
	short, cancel := context.WithTimeout(t.Context(), time.Millisecond)
	defer cancel()
	if _, err := l.verifyThrottled(short, passwordID{4}, who, func() bool { return true }); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("the next guess need not wait: %v", err)
	}
	if ok, err := l.verifyThrottled(t.Context(), passwordID{5}, throttleKey{"bob", here}, func() bool { return true }); !ok || err != nil {
		t.Errorf("another name waits: %v, %v", ok, err)
	}
}

// After a wrong password, the next attempt for that user name gets a lower priority than other users' logins.
// Guesses must still not lock out the real user, who may have the same address as the attacker.
func TestGuessesLockNobodyOut(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		l := newPasswordChecker(1, time.Now)
		admin := throttleKey{"admin", here}
		if ok, err := l.verifyThrottled(t.Context(), passwordID{1}, admin, func() bool { return false }); ok || err != nil {
			t.Fatal(ok, err)
		}
		gone, cancel := context.WithCancel(t.Context())
		cancel()
		for i := range 100 { // the attacker does not wait for responses
			if _, err := l.verifyThrottled(gone, passwordID{2, byte(i)}, admin, nil); !errors.Is(err, context.Canceled) {
				t.Fatal(err)
			}
		}
		order := make(chan string, 2)
		goOn := make(chan struct{})
		login := func(id byte, who throttleKey) {
			go func() {
				if _, err := l.verifyThrottled(t.Context(), passwordID{id}, who, func() bool { order <- who.name; <-goOn; return true }); err != nil {
					t.Error(err)
				}
			}()
		}
		login(3, throttleKey{"bob", here})
		synctest.Wait()
		<-order
		begun := time.Now()
		login(4, throttleKey{"carol", here})
		login(5, admin)
		time.Sleep(guessPause)
		synctest.Wait() // both logins now wait for a PBKDF2 slot, and admin arrived last
		close(goOn)
		if first, second := <-order, <-order; first != "carol" || second != "admin" || time.Since(begun) > guessPause {
			t.Errorf("%s, then %s after %v", first, second, time.Since(begun))
		}
	})
}

// A RootProof, which shows that a client has the cluster's secret file, is valid on one TLS connection only.
func TestRoot(t *testing.T) {
	t.Parallel()
	s := start(t)
	first, second := connection(t), connection(t)
	proved, err := RootProof([]byte("old root"), first)
	if err != nil {
		t.Fatal(err)
	}
	if who, err := s.HTTP(t.Context(), "Chronik-Root "+proved, here, first); err != nil || !who.Admin() {
		t.Errorf("%+v, %v", who, err)
	}
	s.user(t, "root", auth.AdminRole)
	s.enforce(t)
	if _, err := s.HTTP(t.Context(), "Chronik-Root "+proved, here, second); !errors.Is(err, auth.ErrCredentials) {
		t.Errorf("on another connection: %v", err)
	}
	other, err := RootProof([]byte("root of another file"), second)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := s.HTTP(t.Context(), "Chronik-Root "+other, here, second); !errors.Is(err, auth.ErrCredentials) {
		t.Errorf("of another file: %v", err)
	}
}

// connection returns the state of a new TLS connection.
func connection(t *testing.T) *tls.ConnectionState {
	t.Helper()
	client, server := pipe(t)
	done := make(chan error, 1)
	go func() { done <- server.HandshakeContext(t.Context()) }()
	if err := client.HandshakeContext(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	state := client.ConnectionState()
	return &state
}

// Callbacks registered with Watch run when a client certificate that the node has accepted expires, and not before.
func TestCertificatesEnd(t *testing.T) {
	t.Parallel()
	s := start(t)
	s.user(t, "root", auth.AdminRole)
	s.enforce(t)
	s.o.Certificate = func(state *tls.ConnectionState) (string, error) {
		if !s.Now().Before(state.PeerCertificates[0].NotAfter) {
			return "", errors.New("it has expired")
		}
		return "CN=billing", nil
	}
	lasting := func(d time.Duration) *tls.ConnectionState {
		return &tls.ConnectionState{PeerCertificates: []*x509.Certificate{{NotAfter: s.Now().Add(d)}}}
	}
	long, short := lasting(2*time.Hour), lasting(time.Hour)
	s.Expire()
	version := s.Version()
	for _, step := range []struct {
		after       time.Duration
		short, long bool
		told        uint64
	}{{0, true, true, 0}, {time.Minute, true, true, 0}, {time.Hour, false, true, 1}, {time.Minute, false, true, 1}, {time.Hour, false, false, 2}} {
		s.add(step.after)
		s.Expire()
		if told := s.Version() - version; told != step.told {
			t.Errorf("%v later: told %d times", step.after, told)
		}
		if a, b := s.Connected(here, short) != nil, s.Connected(here, long) != nil; a != step.short || b != step.long {
			t.Errorf("%v later: %v, %v", step.after, a, b)
		}
	}
}
