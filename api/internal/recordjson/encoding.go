package recordjson

import (
	"bytes"
	"encoding/base64"

	"github.com/chroniklog/chronik/api/internal/problem"
)

// TrimJSONBOM is a body of JSON without the byte-order mark that some editors put
// before it. UTF-16, which they write too, would fail at its first byte with an
// error about JSON: it is named instead.
func TrimJSONBOM(b []byte) ([]byte, error) {
	if text, err := trimBOM(b); err != nil || len(text) < 2 || text[0] != 0 && text[1] != 0 {
		return text, err
	}
	return nil, errUTF16() // no JSON begins with a null, or has one behind its first letter
}

// TrimLinesBOM is TrimJSONBOM for lines of text. Of UTF-16, each second byte of the
// first line is null, unless it is written in another alphabet.
func TrimLinesBOM(b []byte) ([]byte, error) {
	text, err := trimBOM(b)
	if err != nil {
		return nil, err
	}
	first, _, _ := bytes.Cut(text, []byte("\n"))
	if len(first) < 4 {
		return text, nil
	}
	nulls := [2]int{}
	for i, c := range first {
		if c == 0 {
			nulls[i%2]++
		}
	}
	if max(nulls[0], nulls[1]) >= len(first)/2 && min(nulls[0], nulls[1]) == 0 {
		return nil, errUTF16()
	}
	return text, nil
}

// trimBOM is text without its byte-order mark.
func trimBOM(b []byte) ([]byte, error) {
	if bytes.HasPrefix(b, []byte("\xff\xfe")) || bytes.HasPrefix(b, []byte("\xfe\xff")) {
		return nil, errUTF16()
	}
	return bytes.TrimPrefix(b, []byte("\xef\xbb\xbf")), nil
}

func errUTF16() error {
	return problem.New(problem.CodeInvalidEncoding, "the body is UTF-16: send UTF-8 (iconv -f UTF-16 -t UTF-8)")
}

// decodeBase64 appends the decoded form of src to dst.
func decodeBase64(dst, src []byte) ([]byte, error) {
	for _, c := range src {
		if c == '\n' || c == '\r' {
			return dst, base64.CorruptInputError(0)
		}
	}
	return base64Strict.AppendDecode(dst, src)
}

// base64Strict rejects non-zero trailing bits.
var base64Strict = base64.StdEncoding.Strict()
