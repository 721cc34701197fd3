package compat

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"maps"
	"math/big"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/bufbuild/protocompile"
	"github.com/google/go-cmp/cmp"
	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protodesc"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/descriptorpb"
	"google.golang.org/protobuf/types/dynamicpb"
)

const guidHeader = "__value_schema_id"

func (j schemaJob) franz(t *testing.T, opts ...kgo.Opt) (*kgo.Client, *sr.Client) {
	ca, err := os.ReadFile(j.CA)
	noError(t, err)
	trust := &tls.Config{RootCAs: x509.NewCertPool()}
	trust.RootCAs.AppendCertsFromPEM(ca)
	kafka, err := kgo.NewClient(append(opts, kgo.SeedBrokers(j.Broker), kgo.DialTLSConfig(trust.Clone()),
		kgo.SASL(scram.Auth{User: j.User, Pass: j.Password}.AsSha512Mechanism()))...)
	noError(t, err)
	t.Cleanup(kafka.Close)
	registry, err := sr.NewClient(sr.URLs(j.URL+"/registry"), sr.DialTLSConfig(trust), sr.BasicAuth(j.User, j.Password))
	noError(t, err)
	return kafka, registry
}

func franzWriteOrders(t *testing.T, job schemaJob) {
	kafka, registry := job.franz(t)
	for _, topic := range job.Topics {
		ref := sr.SchemaReference{Name: topic.Reference.Name, Subject: topic.Reference.Subject, Version: int(topic.Reference.Version)}
		schema := sr.Schema{Schema: topic.Schema, References: []sr.SchemaReference{ref}}
		noError(t, schema.Type.UnmarshalText([]byte(topic.Type)))
		registered, err := registry.CreateSchema(t.Context(), topic.Name+"-value", schema)
		noError(t, err)

		var index []int
		payload := []byte(topic.document)
		switch schema.Type {
		case sr.TypeAvro:
			payload, err = parseAvro(t, topic.Referenced, topic.Schema).Encode(avroOrder())
		case sr.TypeProtobuf:
			index = []int{1, 0}
			payload, err = proto.Marshal(protobufOrder(t, orderFile(t), index))
		}
		noError(t, err)
		var header sr.ConfluentHeader
		id, err := header.AppendEncode(nil, registered.ID, index)
		noError(t, err)
		guid, err := header.AppendEncodeGUID(nil, registered.GUID, index)
		noError(t, err)
		headers := []kgo.RecordHeader{{Key: guidHeader, Value: guid}}
		noError(t, kafka.ProduceSync(t.Context(),
			&kgo.Record{Topic: topic.Name, Key: []byte(job.Client), Value: append(id, payload...)},
			&kgo.Record{Topic: topic.Name, Key: []byte(job.Client + guidSuffix), Value: payload, Headers: headers},
		).FirstErr())
	}
}

func franzReadOrders(t *testing.T, job schemaJob) (read []string) {
	documents := map[string]string{}
	for _, topic := range job.Topics {
		documents[topic.Name] = topic.document
	}
	kafka, registry := job.franz(t, kgo.ConsumerGroup(job.Client), kgo.ConsumeTopics(slices.Collect(maps.Keys(documents))...))
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for len(read) < job.Records {
		fetches := kafka.PollFetches(ctx)
		noError(t, fetches.Err())
		for _, r := range fetches.Records() {
			got, want := franzDecode(t, registry, r, documents[r.Topic])
			if !cmp.Equal(got, want, cmp.Comparer(proto.Equal), cmp.Comparer(func(a, b *big.Rat) bool { return a.Cmp(b) == 0 })) {
				t.Errorf("%s %s: got %v, want %v", r.Topic, r.Key, got, want)
			}
			read = append(read, r.Topic+" "+string(r.Key))
		}
	}
	return read
}

// franzDecode decodes a record with the schema text that the registry returns.
func franzDecode(t *testing.T, registry *sr.Client, r *kgo.Record, document string) (got, want any) {
	framed := r.Value
	for _, h := range r.Headers {
		if h.Key == guidHeader {
			framed = slices.Concat(h.Value, r.Value)
		}
	}
	var header sr.ConfluentHeader
	id, guid, payload, err := header.DecodeIDOrGUID(framed)
	noError(t, err)
	var schema sr.Schema
	if guid != "" {
		var found sr.SubjectSchema
		found, err = registry.SchemaByGUID(t.Context(), guid)
		schema = found.Schema
	} else {
		schema, err = registry.SchemaByID(t.Context(), id)
	}
	noError(t, err)
	ref := schema.References[0]
	referenced, err := registry.SchemaByVersion(t.Context(), ref.Subject, ref.Version)
	noError(t, err)

	switch schema.Type {
	case sr.TypeAvro:
		_, err := parseAvro(t, referenced.Schema.Schema, schema.Schema).Decode(payload, &got)
		noError(t, err)
		return got, avroOrder()
	case sr.TypeProtobuf:
		index, payload, err := header.DecodeIndex(payload, 2)
		noError(t, err)
		order := protobufOrder(t, compileOrder(t, map[string]string{orderProto: schema.Schema, ref.Name: referenced.Schema.Schema}), index)
		decoded := order.New().Interface()
		noError(t, proto.Unmarshal(payload, decoded))
		return decoded, order
	}
	return exactJSON(t, string(payload)), exactJSON(t, document)
}

func parseAvro(t *testing.T, referenced, text string) *avro.Schema {
	var cache avro.SchemaCache
	_, err := cache.Parse(referenced)
	noError(t, err)
	schema, err := cache.Parse(text)
	noError(t, err)
	return schema
}

func avroOrder() map[string]any {
	total, _ := new(big.Rat).SetString("12345678901234567890.12")
	return map[string]any{
		"id": int64(1<<53 + 1), "total": total, "placed": time.Date(2026, 1, 31, 12, 0, 0, 123e6, time.UTC),
		"customer": map[string]any{"name": "Zoë"}, "note": "gift",
	}
}

func protobufOrder(t *testing.T, file protoreflect.FileDescriptor, index []int) *dynamicpb.Message {
	order := dynamicpb.NewMessage(file.Messages().Get(index[0]).Messages().Get(index[1]))
	noError(t, protojson.Unmarshal([]byte(`{"id":"9007199254740993","total":{"currency_code":"EUR","units":19,"nanos":990000000},
		"placed":"2026-01-31T12:00:00.123Z","customer":{"name":"Zoë"},"note":"gift"}`), order))
	return order
}

const orderProto = "shop/order.proto"

func orderFile(t *testing.T) protoreflect.FileDescriptor { return compileOrder(t, nil) }

// compileOrder prefers sources to the files in testdata.
func compileOrder(t *testing.T, sources map[string]string) protoreflect.FileDescriptor {
	compiler := protocompile.Compiler{Resolver: protocompile.WithStandardImports(protocompile.CompositeResolver{
		&protocompile.SourceResolver{Accessor: protocompile.SourceAccessorFromMap(sources)},
		&protocompile.SourceResolver{ImportPaths: []string{schemasDir}},
	})}
	files, err := compiler.Compile(t.Context(), orderProto)
	noError(t, err)
	return files[0]
}

// descriptorSet returns a file after its direct imports, which spares the drivers generated code.
func descriptorSet(t *testing.T, file protoreflect.FileDescriptor) []byte {
	var set descriptorpb.FileDescriptorSet
	for i := range file.Imports().Len() {
		set.File = append(set.File, protodesc.ToFileDescriptorProto(file.Imports().Get(i)))
	}
	set.File = append(set.File, protodesc.ToFileDescriptorProto(file))
	encoded, err := proto.Marshal(&set)
	noError(t, err)
	return encoded
}
