package auth

import (
	"crypto/pbkdf2"
	"crypto/subtle"
	"encoding/base64"
	"testing"
)

// librdkafka before 2.6.1 repeats the client nonce in the final SCRAM message. It is widely used, so this must work.
func TestNonceWrittenTwice(t *testing.T) {
	t.Parallel()
	const m = SCRAMSHA512
	salt := make([]byte, saltSize)
	salted, err := pbkdf2.Key(m.hash(), "pencil", salt, LeastIterations, m.hash()().Size())
	if err != nil {
		t.Fatal(err)
	}
	v := SaltedVerifier(m, salted, salt, LeastIterations)
	for nonce, ok := range map[string]bool{"theirsours": true, "theirstheirsours": true, "theirsoursours": false, "othertheirsours": false} {
		e, first, err := First(m, []byte("n,,n=user,r=theirs"), "ours", func(string, bool) *Verifier { return v })
		if err != nil {
			t.Fatal(err)
		}
		last := "c=biws,r=" + nonce
		proof := m.mac(salted, "Client Key")
		subtle.XORBytes(proof, proof, m.mac(v.StoredKey, "n=user,r=theirs,", string(first), ",", last))
		if _, err := e.Final([]byte(last + ",p=" + base64.StdEncoding.EncodeToString(proof))); (err == nil) != ok {
			t.Errorf("%s: %v", nonce, err)
		}
	}
}

// This measures the node's cost of checking a user-chosen password for a client that does not use SCRAM.
func BenchmarkChosenPassword(b *testing.B) {
	c, err := ChosenCredentials("correct horse battery", make([]byte, saltSize))
	if err != nil {
		b.Fatal(err)
	}
	for b.Loop() {
		if !c.Prove("correct horse battery") {
			b.Fatal("not proved")
		}
	}
}
