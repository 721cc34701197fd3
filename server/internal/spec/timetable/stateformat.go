package timetable

import (
	"bytes"
	"encoding/binary"
	"errors"
)

// stateVersion is the first byte of a stored state.
const stateVersion = 1

// Encode returns the stored form. Each run stores it twice, so a run has only its differences from the next newer one.
func (s State) Encode() []byte {
	b := append(make([]byte, 0, 128), stateVersion)
	numbers := func(list ...int64) {
		for _, n := range list {
			b = binary.AppendVarint(b, n)
		}
	}
	text := func(t string) {
		numbers(int64(len(t)))
		b = append(b, t...)
	}
	numbers(s.Through, s.Skipped, int64(len(s.Runs)))
	newer := Run{Due: s.Through}
	for _, r := range s.Runs {
		numbers(newer.Due-r.Due, r.Written-r.Due, int64(r.Partition), newer.Offset-r.Offset, r.Skipped)
		if r.Topic == newer.Topic {
			text("")
		} else {
			text(r.Topic)
		}
		newer = r
	}
	if i := s.Intent; i.Open() {
		b = append(append(b, 'i'), i.TopicID[:]...)
		numbers(i.Due-s.Through, int64(i.Partition), i.From, i.Revision)
	}
	if f := s.Failure; f != nil {
		b = append(b, 'f')
		numbers(f.Since, f.Revision)
		text(f.Reason)
	}
	return b
}

// DecodeState decodes and checks a stored state.
func DecodeState(value []byte) (s State, err error) {
	in := bytes.NewBuffer(value)
	number := func() int64 { n, _ := binary.ReadVarint(in); return n }
	text := func() string { return string(in.Next(int(min(max(number(), 0), int64(len(value)))))) }
	tag := func(t byte) bool { return in.Len() > 0 && in.Bytes()[0] == t && in.Next(1) != nil }
	if !tag(stateVersion) {
		return s, errors.New("its version is unknown")
	}
	s.Through, s.Skipped = number(), number()
	newer := Run{Due: s.Through}
	for range min(number(), KeptRuns) {
		r := Run{Due: newer.Due - number(), Topic: newer.Topic}
		r.Written, r.Partition, r.Offset, r.Skipped = r.Due+number(), int32(number()), newer.Offset-number(), number()
		if topic := text(); topic != "" {
			r.Topic = topic
		}
		s.Runs, newer = append(s.Runs, r), r
	}
	if i := &s.Intent; tag('i') {
		copy(i.TopicID[:], in.Next(len(i.TopicID)))
		i.Due, i.Partition, i.From, i.Revision = s.Through+number(), int32(number()), number(), number()
	}
	if tag('f') {
		s.Failure = &Failure{Since: number(), Revision: number(), Reason: text()}
	}
	if !bytes.Equal(s.Encode(), value) { // also if it is too short or too long, or a number has overflowed
		return s, errors.New("it is malformed")
	}
	if i := s.Intent; !plausible(s.Through) || !plausible(i.Due) || i.Partition < 0 || i.From < 0 || i.Open() != (i.Due > s.Through) {
		return s, errors.New("a field is out of range")
	}
	return s, nil
}
