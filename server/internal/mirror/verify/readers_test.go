package verify

import (
	"bytes"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestDecompressorReadsLZ4OfFormat0(t *testing.T) {
	compressor, err := kgo.DefaultCompressor(kgo.Lz4Compression())
	if err != nil {
		t.Fatal(err)
	}
	want := bytes.Repeat([]byte("message"), 100)
	frame, _ := compressor.Compress(new(bytes.Buffer), want)
	frame[6]++ // the header's checksum
	d := decompressor{kgo.DefaultDecompressor()}
	if got, err := d.Decompress(frame, kgo.CodecLz4); err != nil || !bytes.Equal(got, want) {
		t.Errorf("got %q, %v", got, err)
	}
	if _, err := d.Decompress(frame[:len(frame)/2], kgo.CodecLz4); err == nil {
		t.Error("half of a frame was accepted")
	}
}
