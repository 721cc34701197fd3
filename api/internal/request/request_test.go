package request

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/chroniklog/chronik/api/internal/problem"
	"github.com/chroniklog/chronik/api/middleware"
)

func TestParseWait(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "2.5": 2500 * time.Millisecond, "60": time.Minute, "500ms": 500 * time.Millisecond, "1m": time.Minute, "0s": 0,
	} {
		if got, err := ParseWait("wait", text, time.Minute); err != nil || got != want {
			t.Errorf("%s: %v, %v", text, got, err)
		}
	}
}

func TestBodyError(t *testing.T) {
	for _, tc := range []struct {
		err  error
		want string
	}{
		{io.ErrUnexpectedEOF, problem.CodeTruncatedBody},
		{os.ErrDeadlineExceeded, problem.CodeRequestTimeout},
		{&http.MaxBytesError{Limit: 5}, problem.CodeBodyTooLarge},
		{&middleware.DecompressedTooLargeError{Limit: 5}, problem.CodeDecompressedTooLarge},
		{fmt.Errorf("%w: gzip: x", middleware.ErrInvalidCompression), problem.CodeInvalidCompression},
	} {
		if p, _ := problem.From(BodyError(tc.err)); p.Code != tc.want {
			t.Errorf("%v: %s, want %s", tc.err, p.Code, tc.want)
		}
	}
	if BodyError(nil) != nil {
		t.Error("bodyError(nil) is an error")
	}
}
