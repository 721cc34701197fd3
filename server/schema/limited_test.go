package schema

import (
	"runtime"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
	"github.com/chroniklog/chronik/test/long"
)

// blockingSchema blocks in Validate. Its other methods panic.
type blockingSchema struct {
	codec.Schema
	entered atomic.Int64
	resume  chan struct{}
}

func (s *blockingSchema) Validate([]byte) error {
	s.entered.Add(1)
	<-s.resume
	return nil
}

func parseAs(t *testing.T, p *parser, library codec.Schema) codec.Schema {
	t.Helper()
	s, _, err := p.parse(Avro, codec.Source{Text: `"int"`}, nil)
	if err != nil {
		t.Fatal(err)
	}
	s.(*limitedSchema).Schema = library
	return s
}

func TestRecordsWaitForSlots(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, library, cores := newParser(nil), &blockingSchema{resume: make(chan struct{})}, runtime.GOMAXPROCS(0)
		defer close(library.resume)
		const large, medium = largeRecordBytes + 1, smallRecordBytes + 1
		for i, c := range []struct{ size, want int }{
			{large, max(1, cores/4)}, {large, max(1, cores/4)}, {large, 0},
			{medium, cores}, {medium, cores}, {medium, 0},
			{smallRecordBytes, 3 * cores},
		} {
			s, payload := parseAs(t, p, library), make([]byte, c.size)
			for range 3 * cores {
				go func() { _ = s.Validate(payload) }()
			}
			synctest.Wait()
			if got := int(library.entered.Swap(0)); got != c.want {
				t.Errorf("schema %d: %d records of %d bytes at once, want %d", i, got, c.size, c.want)
			}
		}
	})
}

func TestLibraryPanicIsAnError(t *testing.T) {
	p, data := newParser(nil), make([]byte, smallRecordBytes+1)
	s := parseAs(t, p, nil)
	_, encodeErr := s.Encode(nil, data, "")
	_, decodeErr := s.Decode(nil, data)
	_, nameErr := s.RecordName(data)
	for i, err := range []error{encodeErr, decodeErr, nameErr, s.Validate(data)} {
		if err == nil || !strings.Contains(err.Error(), "internal error") {
			t.Errorf("call %d: %v", i, err)
		}
	}
	if reasons := s.Incompatibilities(s, "a", "b"); len(reasons) != 1 || len(p.recordSlots.medium) != 0 {
		t.Errorf("reasons %q, with %d slots in use", reasons, len(p.recordSlots.medium))
	}
}

//test:long
func TestCacheWeightCoversParsedSchema(t *testing.T) {
	long.Only(t)
	many := func(text string) string {
		var b strings.Builder
		for i := range 500 {
			b.WriteString(strings.ReplaceAll(text, "@", strconv.Itoa(i+1)))
		}
		return b.String()
	}
	heap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties sync.Pool
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	long := strings.Repeat("n", 480)
	for typ, texts := range map[Type][]string{
		JSON: {
			`{"pattern":"` + strings.Repeat("a{1000}", 100) + `"}`,
			`{"pattern":"^\\pL{900}$"}`,
			`{"allOf":[` + many(`{},`) + `{}]}`,
			`{"properties":{"` + long + `":{"allOf":[` + many(`{},`) + `{}]}}}`,
			`{"enum":[` + many(`@e300,`) + `0]}`,
		},
		Avro: {
			`{"type":"record","name":"` + long + `.A","fields":[` + many(`{"name":"a@","type":{"type":"fixed","name":"F@","size":1}},`) +
				`{"name":"z","type":"int"}]}`,
			`{"type":"record","name":"A","fields":[` + many(`{"name":"a@","type":["null","int","long","A"]},`) +
				`{"name":"z","type":{"type":"map","values":"int"}}]}`,
			`{"type":"record","name":"A","fields":[{"name":"z","type":"int","default":[` + many(`0,0,0,0,0,`) + `0]}]}`,
		},
		Protobuf: {
			many(`message M@{}`),
			`syntax="proto3";package ` + long + `;message A{` + many(`map<bool,A>a@=@;`) + `}`,
			`syntax="proto3";import "confluent/meta.proto";option(confluent.file_meta)={` + many(`rules{name:""}`) + `};`,
		},
	} {
		for _, text := range texts {
			before := heap()
			s, weight, err := newParser(nil).parse(typ, codec.Source{Text: text}, nil)
			used := heap() - before
			if err != nil || used > weight*memoryPerTextByte {
				t.Errorf("%.60s: takes %d bytes and counts as %d: %v", text, used, weight*memoryPerTextByte, err)
			}
			runtime.KeepAlive(s)
		}
	}
}
