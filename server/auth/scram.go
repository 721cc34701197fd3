package auth

import (
	"crypto/subtle"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// ErrSASL means that a SASL message is malformed. The wrapping error says why.
var ErrSASL = errors.New("malformed SASL message")

// ErrCredentials means that authentication failed. It deliberately does not say which part was wrong.
var ErrCredentials = errors.New("the user name, password or token is wrong")

// Exchange is the server side of one SCRAM authentication (RFC 5802, RFC 7677). Call First, then Final.
type Exchange struct {
	mechanism       Mechanism
	clientNonce     string
	nonce           string // the client's nonce followed by the server's
	gs2Header       string // start of the client's first message, such as "n,,"
	clientFirstBare string // the client's first message without the GS2 header
	serverFirst     string // the server's first message
	verifier        *Verifier
	// User is the name that the client sent. Token is set if the name is the ID of a delegation token.
	User  string
	Token bool
}

// maxMessage limits the size of a SASL message, in bytes.
const maxMessage = 16 << 10

// First handles the client's first SCRAM message and returns the server's response. nonce is the server's random
// nonce. find must return a verifier for every name; for an unknown user, it returns a fake one (see Pretended).
func First(m Mechanism, message []byte, nonce string, find func(user string, token bool) *Verifier) (
	e *Exchange, response []byte, err error,
) {
	if len(message) > maxMessage {
		return nil, nil, fmt.Errorf("%w: %d bytes", ErrSASL, len(message))
	}
	parts := strings.SplitN(string(message), ",", 3)
	if len(parts) != 3 || parts[0] != "n" && parts[0] != "y" {
		// This also rejects the flag "p" (channel binding), because the server offers no "-PLUS" mechanism.
		return nil, nil, fmt.Errorf("%w: expected n,,n=USER,r=NONCE", ErrSASL)
	}
	e = &Exchange{mechanism: m, gs2Header: parts[0] + "," + parts[1] + ",", clientFirstBare: parts[2]}
	fields := strings.Split(parts[2], ",")
	if len(fields) < 2 {
		return nil, nil, fmt.Errorf("%w: the user name or nonce is missing", ErrSASL)
	}
	name, hasName := strings.CutPrefix(fields[0], "n=")
	clientNonce, hasNonce := strings.CutPrefix(fields[1], "r=")
	if !hasName || !hasNonce || clientNonce == "" {
		return nil, nil, fmt.Errorf("%w: the user name or nonce is missing", ErrSASL)
	}
	if e.User, err = unescapeName(name); err != nil {
		return nil, nil, err
	}
	if authzID, ok := strings.CutPrefix(parts[1], "a="); parts[1] != "" {
		if other, err := unescapeName(authzID); !ok || err != nil || other != e.User {
			return nil, nil, fmt.Errorf("%w: the authorization id must match the authenticated user", ErrSASL)
		}
	}
	e.Token = slices.Contains(fields[2:], "tokenauth=true")
	e.clientNonce, e.nonce = clientNonce, clientNonce+nonce
	e.verifier = find(e.User, e.Token)
	e.serverFirst = "r=" + e.nonce + ",s=" + base64.StdEncoding.EncodeToString(e.verifier.Salt) + ",i=" + strconv.Itoa(e.verifier.Iterations)
	return e, []byte(e.serverFirst), nil
}

// unescapeName decodes the =2C and =3D escapes in a SCRAM user name.
func unescapeName(s string) (string, error) {
	if s == "" {
		return "", fmt.Errorf("%w: the user name is missing", ErrSASL)
	}
	plain := strings.NewReplacer("=2C", "", "=2c", "", "=3D", "", "=3d", "").Replace(s)
	if strings.Contains(plain, "=") {
		return "", fmt.Errorf("%w: invalid escape sequence in the user name", ErrSASL)
	}
	return strings.NewReplacer("=2C", ",", "=2c", ",", "=3D", "=", "=3d", "=").Replace(s), nil
}

// Final handles the client's final message, and returns ErrCredentials if its proof is wrong. The response
// contains the server signature, which authenticates the server to the client.
func (e *Exchange) Final(message []byte) (response []byte, err error) {
	if len(message) > maxMessage {
		return nil, fmt.Errorf("%w: %d bytes", ErrSASL, len(message))
	}
	text := string(message)
	at := strings.LastIndex(text, ",p=")
	if at < 0 {
		return nil, fmt.Errorf("%w: the proof is missing", ErrSASL)
	}
	fields := strings.Split(text[:at], ",")
	if len(fields) < 2 || fields[0] != "c="+base64.StdEncoding.EncodeToString([]byte(e.gs2Header)) {
		return nil, fmt.Errorf("%w: the final message does not match the first message", ErrSASL)
	}
	// Checking the nonce prevents the replay of a captured login. The second form is for librdkafka before
	// 2.6.1, which sends the client nonce twice.
	if fields[1] != "r="+e.nonce && fields[1] != "r="+e.clientNonce+e.nonce {
		return nil, fmt.Errorf("%w: the nonce does not match", ErrSASL)
	}
	proof, err := base64.StdEncoding.DecodeString(text[at+len(",p="):])
	if err != nil {
		return nil, fmt.Errorf("%w: the proof is not base64", ErrSASL)
	}
	m, authMessage := e.mechanism, []string{e.clientFirstBare, ",", e.serverFirst, ",", text[:at]}
	signature := m.mac(e.verifier.StoredKey, authMessage...)
	if len(proof) != len(signature) {
		return nil, ErrCredentials
	}
	key := make([]byte, len(proof))
	subtle.XORBytes(key, proof, signature)
	if subtle.ConstantTimeCompare(m.sum(key), e.verifier.StoredKey) != 1 {
		return nil, ErrCredentials
	}
	return []byte("v=" + base64.StdEncoding.EncodeToString(m.mac(e.verifier.ServerKey, authMessage...))), nil
}

// Plain parses a SASL PLAIN message (RFC 4616).
func Plain(message []byte) (user, password string, err error) {
	parts := strings.Split(string(message), "\x00")
	switch {
	case len(message) > maxMessage || len(parts) != 3 || parts[1] == "" || parts[2] == "":
		return "", "", fmt.Errorf("%w: expected NUL USER NUL PASSWORD", ErrSASL)
	case parts[0] != "" && parts[0] != parts[1]:
		return "", "", fmt.Errorf("%w: the authorization id must match the authenticated user", ErrSASL)
	}
	return parts[1], parts[2], nil
}
