package partition

import (
	"bytes"
	"testing"

	"github.com/chroniklog/chronik/storage/record"
)

// These values are stored, so they must stay readable.
const (
	textOfRecord   = "A_8AAAAAAAAAAAAAAAAAAAAAAAAAAAAD6AcAAAAAAAAAAAAAAAAAAABrw7w"
	textOfManifest = "AgMFY3JjMzLQDwFrBP8AAAA"
)

func TestTextFormOfARecord(t *testing.T) {
	a := RecordAppend{IdempotencyKey: "kü", BodyHash: [16]byte{255}, Owner: Owner{7}}
	want, _ := parseIdempotency(AppendIdempotency(nil, 1000, &a))
	a.TextHeader = true
	if got := AppendIdempotency(nil, 1000, &a); string(got) != textOfRecord {
		t.Errorf("wrote %q", got)
	}
	if got, ok := parseIdempotency([]byte(textOfRecord)); !ok || got != want {
		t.Errorf("read %+v, want %+v", got, want)
	}
}

func TestTextFormOfAManifest(t *testing.T) {
	var b ManifestBuilder
	b.Add(4, 255)
	want := b.Build(ScopedKey{Key: "k"}, Layout{3, "crc32"}, 1000)
	if got := want.AsText().Header(); string(got) != textOfManifest {
		t.Errorf("wrote %q", got)
	}
	if got, err := ParseManifest([]byte(textOfManifest)); err != nil || !bytes.Equal(got.Bytes(), want.Bytes()) {
		t.Errorf("read %+v, %v", got, err)
	}
}

// Each attempt has one more line, so its batch is rebuilt. Nodes learn of the switch at different times.
func TestUploadIsRecognizedInEitherForm(t *testing.T) {
	for _, snapshot := range []bool{false, true} {
		l := newUploadLog(t, Limits{})
		var lines []int64
		for attempt, text := range []bool{false, true, false, true} {
			l.text, lines = text, append(lines, int64(attempt))
			for i, sp := range l.send("file", 1, NoConditions, lines...) {
				if sp.Err != nil || sp.Offset != int64(i) || sp.Duplicate != (i < attempt) {
					t.Fatalf("attempt %d, line %d: %+v", attempt, i, sp)
				}
			}
			if h, _ := record.ParseHeader(l.batches[attempt]); HasTextHeader(l.batches[attempt], &h) != text {
				t.Errorf("attempt %d is stored in the other form", attempt)
			}
			l.reopen(snapshot)
		}
	}
}
