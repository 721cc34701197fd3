package schema

import (
	"fmt"
	"runtime"

	"github.com/chroniklog/chronik/server/schema/internal/codec"
)

const (
	// Records up to smallRecordBytes need no slot: the expansion limits keep their cost low.
	smallRecordBytes = 256
	// Records over largeRecordBytes have their own slots, so that others do not wait for them.
	largeRecordBytes = 64 << 10
	// schemaBytesPerRecordByte is how much schema text can add as many defaults to a record as one byte of JSON.
	schemaBytesPerRecordByte = 256
	// busySchemas is how many schemas it takes to occupy all slots of a node.
	busySchemas = 2
)

// recordSlots limit how many records are in the libraries at once, where one can take hundreds of times its size.
// The work needs only CPU, so their number follows that of the cores.
type recordSlots struct{ medium, large slots }

func newRecordSlots(schemas int) recordSlots {
	cores := runtime.GOMAXPROCS(0)
	return recordSlots{medium: make(slots, schemas*cores), large: make(slots, schemas*max(1, cores/4))}
}

func (r recordSlots) forSize(size int) slots {
	if size > largeRecordBytes {
		return r.large
	}
	return r.medium
}

// limitedSchema makes calls wait for a slot, and returns a library's panic as an error.
type limitedSchema struct {
	codec.Schema
	sourceBytes int
	own, node   recordSlots
}

func (s *limitedSchema) run(size int, call func() error) (err error) {
	if size > smallRecordBytes {
		defer s.own.forSize(size).acquire()()
		defer s.node.forSize(size).acquire()()
	}
	defer func() {
		if cause := recover(); cause != nil {
			err = &codec.FieldError{Reason: panicReason(cause)}
		}
	}()
	return call()
}

func panicReason(cause any) string {
	return fmt.Sprintf("internal error in the schema library (%.200s); please report it", fmt.Sprint(cause))
}

func (s *limitedSchema) Encode(dst, document []byte, message string) ([]byte, error) {
	err := s.run(len(document)+s.sourceBytes/schemaBytesPerRecordByte, func() (err error) {
		dst, err = s.Schema.Encode(dst, document, message)
		return err
	})
	return dst, err
}

func (s *limitedSchema) Decode(dst, payload []byte) ([]byte, error) {
	err := s.run(len(payload), func() (err error) {
		dst, err = s.Schema.Decode(dst, payload)
		return err
	})
	return dst, err
}

func (s *limitedSchema) Validate(payload []byte) error {
	return s.run(len(payload), func() error { return s.Schema.Validate(payload) })
}

func (s *limitedSchema) RecordName(payload []byte) (name string, err error) {
	err = s.run(0, func() (err error) { // it builds no values
		name, err = s.Schema.RecordName(payload)
		return err
	})
	return name, err
}

func (s *limitedSchema) Incompatibilities(writer codec.Schema, readerName, writerName string) (reasons []string) {
	defer func() {
		if cause := recover(); cause != nil {
			reasons = []string{panicReason(cause)}
		}
	}()
	return s.Schema.Incompatibilities(unwrap(writer), readerName, writerName)
}

func unwrap(s codec.Schema) codec.Schema {
	if limited, ok := s.(*limitedSchema); ok {
		return limited.Schema
	}
	return s
}
