package push

import (
	"crypto/rand"
	"encoding/base64"
)

// NewSecret returns a random signing secret in the format of Standard Webhooks.
func NewSecret() string {
	var key [32]byte
	_, _ = rand.Read(key[:]) // never fails
	return "whsec_" + base64.StdEncoding.EncodeToString(key[:])
}
