// Package signedurl creates and verifies URLs that allow one kind of request without credentials.
//
// The signature is the base64url encoding of a version byte, a random ID, and the claims as JSON, encrypted with
// AES-GCM. Encryption keeps the issuer's name, roles and token ID from the holder. The claims contain a hash of the
// path and the fixed parameters, so a changed URL can still be attributed to its issuer.
//
// Issued URLs outlive releases, so this format must stay readable.
package signedurl

import (
	"bytes"
	"crypto/aes"
	"crypto/cipher"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"maps"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/security"
)

// The query parameters that signing adds.
const (
	SignatureParam = "signature"
	ExpiresParam   = "expires" // Unix seconds
)

const (
	version   = 1
	idBytes   = 16
	hashBytes = 16
)

// Scope is what a URL allows.
type Scope struct {
	Write   bool       // POST; otherwise GET and HEAD
	Path    string     // percent-encoded
	Fixed   url.Values // parameters that the holder cannot change or remove
	Expires time.Time
}

// Claims is the content of a verified signature.
type Claims struct {
	Issuer  security.Issuer `json:"i"`
	Write   bool            `json:"w,omitempty"`
	Expires int64           `json:"x"`           // Unix seconds
	Fixed   []string        `json:"f,omitempty"` // the names of the fixed parameters
	Hash    []byte          `json:"h"`           // see hashScope

	id []byte // differs for every URL
}

// Sign returns the path and query of a URL. The signature is the last parameter.
func Sign(key []byte, issuer security.Issuer, s Scope) (string, error) {
	path, err := url.PathUnescape(s.Path)
	if err != nil {
		return "", err
	}
	c := Claims{Issuer: issuer, Write: s.Write, Expires: s.Expires.Unix(), Fixed: slices.Sorted(maps.Keys(s.Fixed))}
	c.Hash = hashScope(path, c.Fixed, s.Fixed)
	plain, err := json.Marshal(c)
	if err != nil {
		return "", err
	}
	head := make([]byte, 1+idBytes)
	head[0] = version
	_, _ = rand.Read(head[1:]) // never fails
	aead, nonce := cipherFor(key, head)
	query := url.Values{ExpiresParam: {strconv.FormatInt(c.Expires, 10)}}
	maps.Copy(query, s.Fixed)
	// Some clients escape a plus sign again, but all keep %20.
	encoded := strings.ReplaceAll(query.Encode(), "+", "%20")
	return s.Path + "?" + encoded + "&" + SignatureParam + "=" + base64.RawURLEncoding.EncodeToString(aead.Seal(head, nonce, plain, nil)), nil
}

// Verify returns the claims of a signature, or nil if key has not signed it.
func Verify(key []byte, signature string) *Claims {
	sealed, err := base64.RawURLEncoding.Strict().DecodeString(signature)
	if err != nil || len(sealed) <= 1+idBytes || sealed[0] != version || len(key) == 0 {
		return nil
	}
	head := sealed[:1+idBytes]
	aead, nonce := cipherFor(key, head)
	plain, err := aead.Open(nil, nonce, sealed[len(head):], nil)
	c := &Claims{id: head[1:]}
	if err != nil || json.Unmarshal(plain, c) != nil {
		return nil
	}
	return c
}

// cipherFor derives a key for one URL. The nonce can therefore be constant, and a key can sign any number of URLs.
func cipherFor(key, head []byte) (aead cipher.AEAD, nonce []byte) {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte("chronik signed URL"))
	mac.Write(head)
	block, _ := aes.NewCipher(mac.Sum(nil)) // fails only for another key size
	aead, _ = cipher.NewGCM(block)          // fails only for another block size
	return aead, make([]byte, aead.NonceSize())
}

// hashScope hashes the decoded path and parameters, because clients and proxies change their percent-encoding.
func hashScope(path string, fixed []string, query url.Values) []byte {
	values := url.Values{"": {path}}
	for _, name := range fixed {
		values[name] = query[name]
	}
	sum := sha256.Sum256([]byte(values.Encode()))
	return sum[:hashBytes]
}

// unchanged reports whether a request has the path, fixed parameters and expiry that were signed.
func (c *Claims) unchanged(path string, query url.Values) bool {
	return bytes.Equal(c.Hash, hashScope(path, c.Fixed, query)) && slices.Equal(query[ExpiresParam], []string{strconv.FormatInt(c.Expires, 10)})
}

// Present reports whether a request uses a signed URL. Only the signature authenticates such a request.
func Present(r *http.Request) bool {
	query := r.URL.RawQuery
	found := strings.HasPrefix(query, SignatureParam+"=") || strings.Contains(query, "&"+SignatureParam+"=") ||
		strings.Contains(query, "&amp;"+SignatureParam+"=") // copied from HTML; the error says so
	return found && strings.HasPrefix(r.URL.Path, "/v1/")
}
