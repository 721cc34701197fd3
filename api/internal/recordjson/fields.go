package recordjson

import (
	"slices"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/internal/suggest"
	"github.com/chroniklog/chronik/storage/record"
)

// headerList reads an array of headers.
func (s *Scanner) headerList() ([]record.HeaderKV, error) {
	start := len(s.headers)
	err := s.array(func(i int) error {
		if i >= s.limits.MaxHeaders {
			return problem.RecordTooLarge("", "the record has at least %d headers, at most %d are allowed", i+1, s.limits.MaxHeaders)
		}
		var h record.HeaderKV
		if err := s.header(&h); err != nil {
			return inElement(err, i)
		}
		s.headers = append(s.headers, h)
		return nil
	})
	if err != nil || len(s.headers) == start {
		return nil, err
	}
	return slices.Clip(s.headers[start:]), nil
}

func (s *Scanner) header(h *record.HeaderKV) error {
	var binary bool
	seen := 0
	err := s.object(func(name []byte) (err error) {
		bit := 0
		switch string(name) {
		case "name":
			bit = seenName
			var b []byte
			if b, err = s.stringOrNull(); err == nil && b == nil {
				err = problem.Errorf(problem.CodeInvalidField, "expected a string, got null")
			}
			h.Key = s.intern(b)
		case "value":
			bit = seenValue
			h.Value, err = s.stringOrNull()
		case "encoding":
			bit = seenEncoding
			binary, err = s.encoding()
		default:
			return unknownRecordField(name, headerFields)
		}
		return s.endField(&seen, bit, err)
	})
	switch {
	case err != nil:
		return err
	case seen&seenName == 0:
		return problem.InvalidField("name", "is required")
	case seen&seenValue == 0:
		return problem.InvalidField("value", "is required")
	}
	if binary && h.Value != nil {
		if h.Value, err = s.base64(h.Value); err != nil {
			return problem.InField(err, "value")
		}
	}
	return nil
}

// intern returns b as a string, without allocating if it has been seen before.
func (s *Scanner) intern(b []byte) string {
	if known, ok := s.names[string(b)]; ok {
		return known
	}
	if len(s.names) >= maxNames {
		clear(s.names)
	}
	name := string(b)
	s.names[name] = name
	return name
}

// endField records that a field was read, and adds its name to err.
func (s *Scanner) endField(seen *int, bit int, err error) error {
	name := fieldName(bit)
	if err != nil {
		return problem.InField(err, name)
	}
	if *seen&bit != 0 {
		return problem.InvalidField(name, "duplicate field")
	}
	*seen |= bit
	return nil
}

func fieldName(bit int) string {
	for i, name := range recordFields {
		if bit == 1<<i {
			return name
		}
	}
	return "name"
}

// encoding reads the name of an encoding; true is base64.
func (s *Scanner) encoding() (bool, error) {
	b, err := s.stringOrNull()
	switch {
	case err != nil:
		return false, err
	case string(b) == "utf8":
		return false, nil
	case string(b) == "base64":
		return true, nil
	}
	return false, problem.Errorf(problem.CodeInvalidField, `expected "utf8" or "base64", got %s`, problem.Quote(string(b)))
}

// base64 decodes into the arena.
func (s *Scanner) base64(b []byte) ([]byte, error) {
	start := len(s.arena)
	out, err := decodeBase64(s.arena, b)
	if err != nil {
		return nil, &problem.Error{Code: problem.CodeInvalidEncoding, Detail: "is not valid base64 (RFC 4648, section 4, with padding)"}
	}
	s.arena = out
	return slices.Clip(out[start:]), nil
}

func unknownRecordField(name []byte, known []string) error {
	return unknownField(string(name), "unknown record field"+suggest.Name(string(name), known))
}

func unknownField(name, detail string) error {
	name = problem.Clip(name)
	return &problem.Error{Code: problem.CodeUnknownField, Detail: name + ": " + detail, Members: problem.Members{Field: name}}
}
