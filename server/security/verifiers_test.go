package security

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/server/auth"
)

// tryPassword attempts a login. how is "HTTP" for Basic authentication, or the name of a SASL mechanism.
func (s *setup) tryPassword(ctx context.Context, how, user, password string, from netip.Addr) error {
	switch how {
	case "HTTP":
		_, err := s.HTTP(ctx, basic(user, password), from, nil)
		return err
	case "PLAIN":
		_, _, err := s.SASL(how, from).Next(ctx, []byte("\x00"+user+"\x00"+password))
		return err
	}
	return scramLogin(ctx, s.SASL(how, from), user, password)
}

// scramLogin performs the client side of a SCRAM login (RFC 5802). Unlike Kafka clients, it accepts any
// iteration count.
func scramLogin(ctx context.Context, e *Exchange, user, password string) error {
	newHash := sha256.New
	if e.mechanism == auth.SCRAMSHA512 {
		newHash = sha512.New
	}
	mac := func(key []byte, text string) []byte {
		h := hmac.New(newHash, key)
		h.Write([]byte(text))
		return h.Sum(nil)
	}
	first := "n=" + user + ",r=nonce"
	challenge, _, err := e.Next(ctx, []byte("n,,"+first))
	if err != nil {
		return err
	}
	fields := strings.Split(string(challenge), ",") // r=NONCE,s=SALT,i=ITERATIONS
	salt, saltErr := base64.StdEncoding.DecodeString(fields[1][2:])
	iterations, countErr := strconv.Atoi(fields[2][2:])
	if bytes.Equal(salt, auth.Pretended(e.s.clusterSecret(), user).SHA256.Salt) {
		iterations = 1 // the user is unknown and the login will fail anyway, so skip the hashing
	}
	salted, err := pbkdf2.Key(newHash, password, salt, iterations, newHash().Size())
	if err := errors.Join(saltErr, countErr, err); err != nil {
		return err
	}
	final := "c=biws," + fields[0]
	transcript := first + "," + string(challenge) + "," + final
	keys, proof := auth.SaltedVerifier(e.mechanism, salted, salt, iterations), mac(salted, "Client Key")
	subtle.XORBytes(proof, proof, mac(keys.StoredKey, transcript))
	signature, _, err := e.Next(ctx, []byte(final+",p="+base64.StdEncoding.EncodeToString(proof)))
	if err == nil && string(signature) != "v="+base64.StdEncoding.EncodeToString(mac(keys.ServerKey, transcript)) {
		return fmt.Errorf("wrong server signature %q", signature)
	}
	return err
}

func TestKafkaClientsReplacePasswords(t *testing.T) {
	t.Parallel()
	const all, only256, only512 = "HTTP PLAIN 256 512", "HTTP PLAIN 256", "HTTP PLAIN 512"
	// Each case is a list of steps for the user bob, separated by ";". "256=new" is a request that sets the
	// SCRAM-SHA-256 password to "new", and "256=" deletes it. "create" creates bob with the password "old" for
	// both mechanisms. "later" advances the clock by pairWindow.
	for _, c := range []struct {
		steps    string
		old, new string // the login mechanisms that accept the old and the new password afterward
	}{
		{"create; 512=new", "", only512},
		{"create; 256=new", "", only256},
		{"create; 256=new 512=new", "", all},
		{"create; 256=new; 512=new", "", all},
		{"create; 512=new; 256=new", "", all},
		{"create; 512=; 512=new", "", only512},
		{"create; 256=", only512, ""},
		{"create; 256= 512=", "", ""},
		{"create; 256= 512=new", "", only512},
		{"256=old; 512=old; 512=new", "", only512},
		{"256=old; 512=old; 256=new; 512=new", "", all},
		{"256=old 512=old; 256=new", "", only256},
		{"256=old; 256=new 512=new", "", all},
		{"256=old; later; 512=new", "", only512},
		{"256=old; 512=new", "256", only512}, // the node takes these two requests for one password change
		{"256=old; 512=new; 512=", "256", "HTTP PLAIN"},
		{"512=old; 256=new; 256=; 256=", "512", "HTTP PLAIN"},
		{"256=old; 512=new; 256=", "", only512},
		{"256=old; 512=new; 512=; 256=", "", ""},
		{"256=old; 512=old; 512=; 512=new", "", only512},
		{"256=old; 512=old; 512=; 256=new", "", only256},
		{"256=new; 512=new; 512=", "", only256},
	} {
		t.Run(c.steps, func(t *testing.T) {
			t.Parallel()
			s := start(t)
			s.user(t, "admin", auth.AdminRole)
			s.enforce(t)
			from := here
			for step := range strings.SplitSeq(c.steps, "; ") {
				s.applyStep(t, step)
				from = from.Next()
				// Log in, so that the old password is cached if it is valid. The next step must invalidate the cache.
				_ = s.tryPassword(t.Context(), "HTTP", "bob", "the password old", from)
			}
			for password, want := range map[string]string{"old": c.old, "new": c.new} {
				var works []string
				for _, how := range []string{"HTTP", "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
					from = from.Next() // a new address avoids the delay that follows a failed login
					if err := s.tryPassword(t.Context(), how, "bob", "the password "+password, from); err == nil {
						works = append(works, strings.TrimPrefix(how, "SCRAM-SHA-"))
					}
				}
				if got := strings.Join(works, " "); got != want {
					t.Errorf("the %s password works for %q, want %q", password, got, want)
				}
			}
		})
	}
}

func (s *setup) applyStep(t *testing.T, step string) {
	t.Helper()
	var err error
	switch step {
	case "later":
		s.add(pairWindow)
	case "create":
		s.storeUser(t, "bob", cheapCredentials(t, "the password old"))
	default:
		changes := map[auth.Mechanism]*auth.Verifier{}
		for change := range strings.FieldsSeq(step) {
			bits, password, _ := strings.Cut(change, "=")
			m, _ := auth.ParseMechanism("SCRAM-SHA-" + bits)
			if changes[m] = nil; password != "" {
				if changes[m], err = auth.NewVerifier(m, "the password "+password, random(20), 1); err != nil {
					t.Fatal(err)
				}
			}
		}
		err = s.SetVerifiers(t.Context(), s.root, "bob", changes)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// The delay after a failed login is the same for every mechanism and kind of credential, and for unknown users.
func TestLoginsWaitAfterAFailure(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := start(t)
		s.passwords.now = time.Now
		passwords := map[string]string{"generated": s.user(t, "generated", auth.AdminRole), "bob": "the password old"}
		s.applyStep(t, "256=old 512=old")
		token, created, err := s.CreateToken(t.Context(), s.root, TokenSpec{Owner: "bob"})
		if err != nil {
			t.Fatal(err)
		}
		passwords[created.ID] = token
		// An unknown user gets fake credentials that mimic either a generated or a user-chosen password. Find a
		// name for each of the two kinds.
		for i, kinds := 0, map[bool]bool{}; len(kinds) < 2; i++ {
			name := fmt.Sprint("unknown", i)
			if generated := auth.Pretended(s.clusterSecret(), name).Digest != nil; !kinds[generated] {
				kinds[generated], passwords[name] = true, ""
			}
		}
		bystander := s.user(t, "bystander")
		s.enforce(t)
		from := here
		for _, how := range []string{"HTTP", "PLAIN", "SCRAM-SHA-256", "SCRAM-SHA-512"} {
			for name, password := range passwords {
				from = from.Next().Next()
				try := func(name, password string, from netip.Addr, want error, delay time.Duration) {
					t.Helper()
					began := time.Now()
					if err := s.tryPassword(t.Context(), how, name, password, from); !errors.Is(err, want) || time.Since(began) != delay {
						t.Errorf("%s as %s: %v after %v, want %v after %v", how, name, err, time.Since(began), want, delay)
					}
				}
				try(name, "wrong", from, auth.ErrCredentials, 0)
				try("bystander", bystander, from, nil, 0)
				try(name, "wrong", from.Next(), auth.ErrCredentials, 0)
				try(name, "wrong again", from, auth.ErrCredentials, guessPause)
				if clear(s.passwords.verified); password != "" {
					try(name, password, from, nil, guessPause)
					try(name, password, from, nil, 0)
				}
			}
		}
	})
}

// While authentication is not enforced, a client with unknown Basic credentials (meant for a proxy, for
// example) is served as anonymous, without the delay that follows a failed login.
func TestForeignPasswordIsNotDelayed(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s := start(t)
		s.user(t, "alice")
		began := time.Now()
		for range 3 {
			if who, err := s.HTTP(t.Context(), basic("proxy", "its password"), here, nil); err != nil || who.Known() {
				t.Fatal(who, err)
			}
		}
		if waited := time.Since(began); waited > 0 {
			t.Errorf("waited %v", waited)
		}
	})
}

// Credentials in the stored JSON format stay readable. If "latest" names a SCRAM mechanism (2 is SHA-512),
// only the password of that mechanism is valid.
func TestStoredLatestMechanism(t *testing.T) {
	t.Parallel()
	const stored = `{"scram_sha_256":{"salt":"b2xk","stored_key":"85TXDdDjd0LikuIwGd80aFffvnuN8rhkUOzoDdB30R8=","iterations":4096},
		"scram_sha_512":{"salt":"bmV3","iterations":4096,
		"stored_key":"yW3CiX06Up6VJHLoi6OhdpyH3qM/Ddztv5EeE9uPRJ08ZptnC2PwyIJmvyy2Kl9DNlTSPNx4mJDLgpyrWHw0Kw=="},"latest":2}`
	var c auth.Credentials
	if err := json.Unmarshal([]byte(stored), &c); err != nil {
		t.Fatal(err)
	}
	if !c.Prove("new") || c.Prove("old") {
		t.Error("the password of SCRAM-SHA-512 must be the only one")
	}
	var deleted auth.Credentials
	if err := json.Unmarshal([]byte(strings.Replace(stored, "scram_sha_512", "retained", 1)), &deleted); err != nil {
		t.Fatal(err)
	}
	if !deleted.Prove("new") || deleted.Prove("old") || deleted.Verifier(auth.SCRAMSHA512) != nil {
		t.Error("the retained password must be the only one, and not work for SCRAM")
	}
	if c.Latest = 0; !c.Prove("new") || !c.Prove("old") {
		t.Error("without the field, as 227633b stores it, both passwords are valid")
	}
}
