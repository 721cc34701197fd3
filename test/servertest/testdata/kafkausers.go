//go:build ignore

// Command kafkausers stores credentials through the Kafka listener, for make-credentials:
// the user dave, with one request per SCRAM mechanism, and a delegation token of bob.
// Its arguments are the listener's address and the password of the administrator alice.
package main

import (
	"context"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/sha512"
	"encoding/base64"
	"hash"
	"log"
	"os"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	client, err := kgo.NewClient(kgo.SeedBrokers(os.Args[1]), kgo.SASL(plain.Auth{User: "alice", Pass: os.Args[2]}.AsMechanism()))
	check(err)
	defer client.Close()
	for mechanism, h := range map[int8]func() hash.Hash{1: sha256.New, 2: sha512.New} {
		salt := []byte(rand.Text())
		salted, err := pbkdf2.Key(h, "the password of dave", salt, 4096, h().Size())
		check(err)
		req := kmsg.AlterUserSCRAMCredentialsRequest{Upsertions: []kmsg.AlterUserSCRAMCredentialsRequestUpsertion{
			{Name: "dave", Mechanism: mechanism, Iterations: 4096, Salt: salt, SaltedPassword: salted},
		}}
		resp, err := req.RequestWith(ctx, client)
		check(err)
		check(kerr.ErrorForCode(resp.Results[0].ErrorCode))
	}
	req := kmsg.CreateDelegationTokenRequest{OwnerPrincipalType: kmsg.StringPtr("User"), OwnerPrincipalName: kmsg.StringPtr("bob")}
	token, err := req.RequestWith(ctx, client)
	check(err)
	check(kerr.ErrorForCode(token.ErrorCode))
	_, err = os.Stdout.WriteString(token.TokenID + ":" + base64.StdEncoding.EncodeToString(token.HMAC) + "\n")
	check(err)
}
