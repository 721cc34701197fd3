package auth

import (
	"bytes"
	"cmp"
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/sha256"
	"crypto/sha512"
	"crypto/subtle"
	"fmt"
	"hash"
	"strings"
)

// Mechanism is a SCRAM mechanism. The numbers are Kafka's.
type Mechanism int8

// The mechanisms.
const (
	SCRAMSHA256 Mechanism = 1
	SCRAMSHA512 Mechanism = 2
)

// String returns the mechanism's SASL name.
func (m Mechanism) String() string {
	if m == SCRAMSHA512 {
		return "SCRAM-SHA-512"
	}
	return "SCRAM-SHA-256"
}

// ParseMechanism returns the mechanism with the given SASL name, ignoring case.
func ParseMechanism(name string) (Mechanism, bool) {
	for _, m := range [...]Mechanism{SCRAMSHA256, SCRAMSHA512} {
		if strings.EqualFold(name, m.String()) {
			return m, true
		}
	}
	return 0, false
}

func (m Mechanism) hash() func() hash.Hash {
	if m == SCRAMSHA512 {
		return sha512.New
	}
	return sha256.New
}

func (m Mechanism) mac(key []byte, parts ...string) []byte {
	h := hmac.New(m.hash(), key)
	for _, p := range parts {
		h.Write([]byte(p))
	}
	return h.Sum(nil)
}

func (m Mechanism) sum(b []byte) []byte {
	h := m.hash()()
	h.Write(b)
	return h.Sum(nil)
}

// The range of PBKDF2 iteration counts that Kafka clients accept.
const (
	LeastIterations = 4096
	MostIterations  = 16384
	// saltSize is the minimum size of a salt for new credentials, in bytes.
	saltSize = 24
)

// Verifier is what a server stores in place of a password for SCRAM (RFC 5802). Checking a password against
// it, or guessing one from it, costs Iterations rounds of PBKDF2 per attempt.
type Verifier struct {
	Salt       []byte `json:"salt"`
	StoredKey  []byte `json:"stored_key"`
	ServerKey  []byte `json:"server_key"`
	Iterations int    `json:"iterations"`
}

// NewVerifier derives a verifier. It takes milliseconds.
func NewVerifier(m Mechanism, password string, salt []byte, iterations int) (*Verifier, error) {
	salted, err := pbkdf2.Key(m.hash(), password, salt, iterations, m.hash()().Size())
	if err != nil {
		return nil, fmt.Errorf("derive a verifier: %w", err)
	}
	return SaltedVerifier(m, salted, salt, iterations), nil
}

// SaltedVerifier builds a verifier from a password that the client has already salted and hashed.
func SaltedVerifier(m Mechanism, salted, salt []byte, iterations int) *Verifier {
	return &Verifier{
		Salt: salt, Iterations: iterations,
		StoredKey: m.sum(m.mac(salted, "Client Key")), ServerKey: m.mac(salted, "Server Key"),
	}
}

// Proves reports whether password matches the verifier. It takes milliseconds.
func (v *Verifier) Proves(m Mechanism, password string) bool {
	other, err := NewVerifier(m, password, v.Salt, v.Iterations)
	return err == nil && subtle.ConstantTimeCompare(other.StoredKey, v.StoredKey) == 1
}

// Credentials are the stored hashes of one password.
type Credentials struct {
	SHA256 *Verifier `json:"scram_sha_256,omitempty"`
	SHA512 *Verifier `json:"scram_sha_512,omitempty"`
	// Digest is the SHA-256 of a generated password. Such a password is too random to guess, so a fast hash is
	// safe. Digest is nil for a user-chosen password, because a fast hash would make that password easy to crack.
	Digest []byte `json:"digest,omitempty"`
	// Latest is set when a Kafka client changes the password for only one SCRAM mechanism, and names that
	// mechanism. Prove then ignores the other verifier, which may belong to an older password.
	Latest Mechanism `json:"latest,omitempty"`
	// Retained is the Latest mechanism's verifier, if a client has deleted it. HTTP and SASL PLAIN logins still use it.
	Retained *Verifier `json:"retained,omitempty"`
}

// RandomSize is the number of random bytes in a generated password or token.
const RandomSize = 20

// alphabet omits characters that look alike (l, 1, o and 0).
const alphabet = "abcdefghijkmnpqrstuvwxyz23456789"

// RandomText encodes random bytes as base32 text that is easy to type.
func RandomText(random []byte) string {
	out := make([]byte, 0, len(random)*8/5+1)
	bits, n := uint(0), 0
	for _, b := range random {
		bits, n = bits<<8|uint(b), n+8
		for ; n >= 5; n -= 5 {
			out = append(out, alphabet[bits>>(n-5)&31])
		}
	}
	if n > 0 {
		out = append(out, alphabet[bits<<(5-n)&31])
	}
	return string(out)
}

// RandomCredentials derives the credentials of a password that was generated from RandomSize random bytes.
// salt must also be random.
func RandomCredentials(password string, salt []byte) (*Credentials, error) {
	c, err := newCredentials(password, salt, LeastIterations)
	if err != nil {
		return nil, err
	}
	digest := sha256.Sum256([]byte(password))
	c.Digest = digest[:]
	return c, nil
}

// ChosenCredentials derives the credentials of a user-chosen password, or returns ErrWeakPassword.
func ChosenCredentials(password string, salt []byte) (*Credentials, error) {
	if err := CheckPassword(password); err != nil {
		return nil, err
	}
	return newCredentials(password, salt, MostIterations)
}

func newCredentials(password string, salt []byte, iterations int) (*Credentials, error) {
	if len(salt) < saltSize {
		return nil, fmt.Errorf("%w: a salt of %d bytes", ErrInvalid, len(salt))
	}
	a, err := NewVerifier(SCRAMSHA256, password, salt, iterations)
	if err != nil {
		return nil, err
	}
	b, err := NewVerifier(SCRAMSHA512, password, salt, iterations)
	if err != nil {
		return nil, err
	}
	return &Credentials{SHA256: a, SHA512: b}, nil
}

const minPasswordLength = 12

// CheckPassword returns ErrWeakPassword if a user-chosen password is not acceptable.
func CheckPassword(password string) error {
	if len(password) < minPasswordLength || len(password) > 256 {
		return fmt.Errorf("%w: a password must have %d to 256 characters; omit it to have a strong one generated",
			ErrWeakPassword, minPasswordLength)
	}
	for _, c := range []byte(password) {
		if c < ' ' || c > '~' {
			return fmt.Errorf("%w: a password must be printable ASCII, because clients encode other characters inconsistently",
				ErrWeakPassword)
		}
	}
	if strings.Count(password, password[:1]) == len(password) {
		return fmt.Errorf("%w: the password is a single repeated character", ErrWeakPassword)
	}
	return nil
}

// Verifier returns the verifier for a mechanism, or nil if there is none.
func (c *Credentials) Verifier(m Mechanism) *Verifier {
	switch {
	case c == nil:
		return nil
	case m == SCRAMSHA512:
		return c.SHA512
	}
	return c.SHA256
}

// Quick checks password against c.Digest, which avoids a slow key derivation. If known is true, proved reports
// whether the password is correct. known is false if c has no digest; the caller must then call Prove.
func (c *Credentials) Quick(password string) (proved, known bool) {
	if c == nil || c.Digest == nil {
		return false, c == nil
	}
	digest := sha256.Sum256([]byte(password))
	return subtle.ConstantTimeCompare(digest[:], c.Digest) == 1, true
}

// Prove reports whether password is correct. If that needs a key derivation, it takes milliseconds.
func (c *Credentials) Prove(password string) bool {
	if proved, known := c.Quick(password); known {
		return proved
	}
	if v := cmp.Or(c.Verifier(c.Latest), c.Retained); c.Latest != 0 && v != nil {
		return v.Proves(c.Latest, password)
	}
	if c.SHA256 != nil && c.SHA256.Proves(SCRAMSHA256, password) {
		return true
	}
	// Kafka's tools may set a different password for each mechanism, so try SHA-512 too. Skip that if both
	// verifiers have the same salt, because newCredentials then derived them from one password.
	samePassword := c.SHA256 != nil && c.SHA512 != nil && bytes.Equal(c.SHA256.Salt, c.SHA512.Salt)
	return !samePassword && c.SHA512 != nil && c.SHA512.Proves(SCRAMSHA512, password)
}

// Pretended returns fake credentials for an unknown user, so that a login does not reveal which users exist.
// The credentials match no password, but take as long to check as real ones. A name always gets the same ones.
func Pretended(secret []byte, name string) *Credentials {
	seed := SCRAMSHA512.mac(secret, "pretended user", "\x00", name)
	v := func(m Mechanism) *Verifier {
		return &Verifier{
			Salt: seed[:saltSize], Iterations: MostIterations,
			StoredKey: m.mac(seed, "stored", m.String()), ServerKey: m.mac(seed, "server", m.String()),
		}
	}
	c := &Credentials{SHA256: v(SCRAMSHA256), SHA512: v(SCRAMSHA512)}
	if seed[len(seed)-1]&1 == 0 { // like real users, some fake ones have a generated password
		c.SHA256.Iterations, c.SHA512.Iterations, c.Digest = LeastIterations, LeastIterations, seed[:sha256.Size]
	}
	return c
}

// TokenPrefix starts every API token. User names may not start with it.
const TokenPrefix = "chronik_"

// SplitToken returns the ID and secret of an API token. ok is false if the token is malformed.
func SplitToken(token string) (id, secret string, ok bool) {
	rest, ok := strings.CutPrefix(token, TokenPrefix)
	id, secret, found := strings.Cut(rest, "_")
	return id, secret, ok && found && id != "" && secret != ""
}
