package segment

import (
	"testing"

	"github.com/chroniklog/chronik/storage/record"
	"github.com/chroniklog/chronik/storage/vfs"
)

// FuzzSurvey requires the batches and the damage of any file to cover it in order.
func FuzzSurvey(f *testing.F) {
	batches := record.AppendHole(record.AppendHole(record.AppendHole(nil, 0, 3, 0), 3, 4, 0), 4, 9, 0)
	f.Add(batches, false)
	f.Add(batches[5:], true)
	f.Add(append(make([]byte, 70), batches[record.HeaderLen:]...), false)
	f.Fuzz(func(t *testing.T, data []byte, sparse bool) {
		disk := vfs.NewMem()
		file, err := disk.Create("segment")
		if err == nil {
			_, err = file.WriteAt(data, HeaderBytes)
		}
		if err != nil {
			t.Fatal(err)
		}
		s := Segment{Name: "segment", Sparse: sparse, End: Mark{Pos: HeaderBytes + int64(len(data)), Next: 9}}
		list, err := s.Survey(NewFiles(disk, 4, false, nil), Start(0), func(Mark, *record.Header, []byte) error { return nil })
		at := Start(0)
		for _, d := range list {
			if d.From.Pos < at.Pos || d.To.Pos <= d.From.Pos || d.To.Pos > s.End.Pos || d.From.Next < at.Next || d.To.Next < d.From.Next || d.To.Next > 9 {
				t.Fatalf("%+v", list)
			}
			at = d.To
		}
		if err != nil {
			t.Fatal(err)
		}
	})
}
