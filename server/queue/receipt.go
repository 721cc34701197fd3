package queue

import (
	"bytes"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"hash"
	"math"
	"strings"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/storage/binread"
)

// A receipt is the following, in base64url. The signature also covers the queue's id.
//
//	version (1) | topic id (16) | partition, generation, offset, lease (uvarints) | HMAC-SHA256 (12)
const (
	receiptVersion   = 1
	receiptMACBytes  = 12
	maxReceiptLength = 80
	// receiptTopicLength is the number of leading characters that depend only on the version and the topic id.
	receiptTopicLength = 22
)

// receipt identifies one lock of one record.
type receipt struct {
	topic      server.TopicID
	partition  int32
	generation uint32
	offset     int64
	lease      Lease
}

// receiptSigner encodes and verifies receipts. It keeps its buffers, so it serves one goroutine at a time.
type receiptSigner struct {
	secret    []byte
	mac       hash.Hash
	raw, text []byte
	queue     ID
	sum       [sha256.Size]byte
}

// newReceiptSigner derives its key, because the cluster's secret also signs other tokens.
func newReceiptSigner(secret []byte) *receiptSigner {
	derive := hmac.New(sha256.New, secret)
	derive.Write([]byte("chronik queue receipt"))
	return &receiptSigner{secret: secret, mac: hmac.New(sha256.New, derive.Sum(nil))}
}

// takeSigner returns a signer for s.signers. The secret changes when the cluster becomes a standby.
func (s *Service) takeSigner() *receiptSigner {
	secret := s.availability().secret
	if signer, ok := s.signers.Get().(*receiptSigner); ok && bytes.Equal(signer.secret, secret) {
		return signer
	}
	return newReceiptSigner(secret)
}

func (s *receiptSigner) sign(queue ID, payload []byte) []byte {
	s.queue = queue
	s.mac.Reset()
	s.mac.Write(s.queue[:])
	s.mac.Write(payload)
	return s.mac.Sum(s.sum[:0])[:receiptMACBytes]
}

func (s *receiptSigner) encode(queue ID, r receipt) string {
	b := append(append(s.raw[:0], receiptVersion), r.topic[:]...)
	b = binary.AppendUvarint(b, uint64(r.partition))
	b = binary.AppendUvarint(b, uint64(r.generation))
	b = binary.AppendUvarint(b, uint64(r.offset))
	b = binary.AppendUvarint(b, uint64(r.lease))
	s.raw = append(b, s.sign(queue, b)...)
	s.text = base64.RawURLEncoding.AppendEncode(s.text[:0], s.raw)
	return string(s.text)
}

func (s *receiptSigner) decode(queue ID, text string) (r receipt, err error) {
	if text = strings.TrimSpace(text); len(text) > maxReceiptLength {
		return r, invalidReceipt("it is too long")
	}
	s.text = append(s.text[:0], text...)
	s.raw, err = base64.RawURLEncoding.AppendDecode(s.raw[:0], s.text)
	if err != nil || len(s.raw) <= receiptMACBytes || s.raw[0] != receiptVersion {
		return r, invalidReceipt("it is incomplete or not a receipt")
	}
	payload, mac := s.raw[:len(s.raw)-receiptMACBytes], s.raw[len(s.raw)-receiptMACBytes:]
	// Decoding ignores line breaks and the unused bits of the last character.
	s.text = base64.RawURLEncoding.AppendEncode(s.text[:0], s.raw)
	if string(s.text) != text || !hmac.Equal(mac, s.sign(queue, payload)) {
		return r, invalidReceipt("it was altered or cut off, or belongs to another queue or to a deleted queue of the same name")
	}
	in := binread.New(payload[1:])
	in.Fill(r.topic[:])
	r.partition, r.generation = int32(in.UvarintMax(math.MaxInt32)), uint32(in.UvarintMax(math.MaxUint32))
	r.offset, r.lease = int64(in.UvarintMax(math.MaxInt64)), Lease(in.Uvarint())
	return r, in.End(ErrInvalidReceipt)
}

// Recognizes reports whether receipts seem to belong to q and its topics as this node knows them. If
// not, the node may be behind the one that issued them, so the caller uses Latest before Ack or
// Receive. Of consecutive receipts of one topic, it verifies only the first.
func (s *Service) Recognizes(q *Queue, acks []ReceiptAck) bool {
	signer := s.takeSigner()
	defer s.signers.Put(signer)
	verified := ""
	for i := range acks {
		text := strings.TrimSpace(acks[i].Receipt)
		if len(text) < receiptTopicLength || text[:receiptTopicLength] == verified {
			continue
		}
		if r, err := signer.decode(q.ID, text); err != nil || s.checkSubscribed(q, r.topic) != nil {
			return false
		}
		verified = text[:receiptTopicLength]
	}
	return true
}

func invalidReceipt(reason string) error {
	return fmt.Errorf("%w: %s; send the receipt field of a received record unchanged, to the queue that delivered it",
		ErrInvalidReceipt, reason)
}
