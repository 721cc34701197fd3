package api

import (
	"context"

	"github.com/chroniklog/chronik/api/internal/authz"
	"github.com/chroniklog/chronik/api/internal/read"
	"github.com/chroniklog/chronik/api/internal/recordjson"
	"github.com/chroniklog/chronik/server/auth"
	"github.com/chroniklog/chronik/server/schema"
	"github.com/chroniklog/chronik/storage/record"
)

// newDecoder returns a decoder that uses the schemas which the caller may read.
func (s *Server) newDecoder(ctx context.Context, who *auth.Identity) *schema.Decoder {
	may := func(op auth.Operation, topic string) bool {
		if s.security != nil && who != nil {
			who = s.security.Current(who) // a stream outlasts changes of its user
		}
		return s.authz.May(who, op, authz.Topic(topic))
	}
	return s.schemas.NewDecoder(ctx, schema.DecoderOptions{Topics: s.broker, May: may, Backoff: &s.reads.SchemaSync})
}

// attachDecoder gives a read a decoder if its response or its search needs one.
func (c *readClient) attachDecoder(ctx context.Context, opts *read.Options, form recordjson.ValueForm) {
	if form == recordjson.Decoded || opts.Query.Where != nil {
		opts.Decoder = c.s.newDecoder(ctx, c.who)
		opts.Query.Decoder = opts.Decoder
	}
}

// recordStyle writes the records of a response as JSON. It implements read.Encoder.
type recordStyle struct {
	withTopic bool
	form      recordjson.ValueForm
	decoder   *schema.Decoder // for recordjson.Decoded
}

func (s recordStyle) AppendRecord(dst []byte, topic string, partition int32, rec *record.Record) []byte {
	switch {
	case s.form == recordjson.Decoded:
		key, value := s.decoder.Key(topic, rec), s.decoder.Value(topic, rec)
		if !s.withTopic {
			topic = ""
		}
		return recordjson.AppendDecoded(dst, topic, partition, rec, key, value)
	case s.withTopic:
		return recordjson.AppendTopicRecord(dst, topic, partition, rec, s.form == recordjson.Embedded)
	}
	return recordjson.AppendRecord(dst, partition, rec, s.form == recordjson.Embedded)
}

// bareValue returns a record's value for format=value, which has no place for a decoding error.
func (s recordStyle) bareValue(topic string, rec *record.Record) []byte {
	if s.form == recordjson.Decoded {
		if doc, _ := s.decoder.Document(topic, rec); doc != nil {
			return doc
		}
	}
	return rec.Value
}
