package kafka_test

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Every advertised API responds to an empty request in every version. The response is encoded
// exactly as that version specifies, and the connection stays open.
//
//test:quick
func TestEveryVersionAnswers(t *testing.T) {
	t.Parallel()
	b := startWith(t, bare)
	b.topic(t, "t", 1, nil)
	r := b.raw(t)
	known := r.ask(kmsg.NewPtrApiVersionsRequest()).(*kmsg.ApiVersionsResponse)
	for _, k := range known.ApiKeys {
		least := k.MinVersion
		if k.ApiKey == 0 {
			// Produce is advertised from version 0 for librdkafka, but supported only from version 3.
			least = 3
		}
		for v := least; v <= k.MaxVersion; v++ {
			req := kmsg.RequestForKey(k.ApiKey)
			req.SetVersion(v)
			if d, ok := req.(interface{ Default() }); ok {
				d.Default()
			}
			req.SetVersion(v)
			if p, ok := req.(*kmsg.ProduceRequest); ok {
				p.Acks = -1 // with acks=0 there would be no response
			}
			id := r.send(req)
			body := r.body(id)
			resp := req.ResponseKind()
			resp.SetVersion(v)
			if resp.IsFlexible() && k.ApiKey != 18 {
				body = body[1:]
			}
			name := kmsg.NameForKey(k.ApiKey)
			if err := resp.ReadFrom(body); err != nil {
				t.Errorf("%s %d: %v", name, v, err)
			} else if again := resp.AppendTo(nil); !bytes.Equal(again, body) {
				t.Errorf("%s %d:\n got %x\nread %x", name, v, body, again)
			}
		}
	}
}
