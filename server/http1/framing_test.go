package http1

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/test/long"
)

func refuse(w http.ResponseWriter, _ *http.Request, why error) {
	http.Error(w, why.Error(), http.StatusBadRequest)
}

const (
	other   = "GET /other HTTP/1.1\r\nHost: a\r\n\r\n"
	chunked = "POST /other HTTP/1.1\r\nHost: a\r\nTransfer-Encoding: chunked\r\n\r\n"
)

// A request whose length is ambiguous is rejected, regardless of the requests before it and of how its bytes
// are split across reads. Earlier requests on the connection are served, and later ones are not.
func TestAmbiguousFraming(t *testing.T) {
	const begin = "POST /mine HTTP/1.1\r\nHost: a\r\n"
	ours := make(pipes)
	server(t, ours, true)
	for _, tc := range []struct {
		name, text string
		says       string
	}{
		{"two lengths", begin + "Content-Length: 2\r\nContent-Length: 3\r\n\r\nhi!", "Bad Request"},
		{"a list of lengths", begin + "Content-Length: 2, 3\r\n\r\nhi!", "Bad Request"},
		{"space before the colon", begin + "Content-Length : 2\r\n\r\nhi", "invalid header name"},
		{"a length, and chunked", begin + "Content-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", errBothLengths.Error()},
		{"chunked, and a length", begin + "transfer-encoding: chunked\r\nCONTENT-LENGTH:0\r\n\r\n0\r\n\r\n", errBothLengths.Error()},
		{"chunked HTTP/1.0", "POST /mine HTTP/1.0\r\nConnection: keep-alive\r\nTransfer-Encoding: chunked\r\n\r\n", errChunkedHTTP10.Error()},
		{"a length in a folded header", begin + "X: 1\r\n Content-Length: 2\r\n\r\n", errFoldedLength.Error()},
		{"chunked in a folded header", begin + "X: 1\n 2\n\ttransfer-encoding : chunked\n\n", errFoldedLength.Error()},
		{"a folded length", begin + "Content-Length:\r\n\t2\r\n\r\nhi", errFoldedLength.Error()},
		{"a folded encoding", begin + "Transfer-Encoding:\r\n chunked\r\n\r\n0\r\n\r\n", errFoldedLength.Error()},
		{"LF and two lengths", begin + "Content-Length: 2\nContent-Length: 3\n\nhi!", "Bad Request"},
		{"LF, a length and chunked", begin + "Content-Length: 3\nTransfer-Encoding: chunked\n\n0\r\n\r\n", errBothLengths.Error()},
		{"folded, a length and chunked", begin + "X: 1\r\n 2\r\nContent-Length: 3\r\nTransfer-Encoding: chunked\r\n\r\n0\r\n\r\n", errBothLengths.Error()},
		{"LF and chunked HTTP/1.0", "POST /mine HTTP/1.0\nTransfer-Encoding: chunked\n\n", errChunkedHTTP10.Error()},
	} {
		t.Run(tc.name, func(t *testing.T) {
			for i, before := range [][]string{
				nil, {post}, {other, post + "\r\n"}, {"OPTIONS * HTTP/1.1\r\nHost: a\r\n\r\n"},
				{chunked + "3;a=b\r\n\n \n\r\n0\r\nX: 1\r\n\r\n"},
			} {
				text := strings.Join(before, "") + tc.text
				stride := long.Size(10, 1)
				for at := 2 * i % stride; at < len(text); at += stride {
					client, served := net.Pipe()
					ours <- served
					got := exchange(t, client, text[:at], text[at:]+post+last)
					_, refusal, refused := strings.Cut(got, " 400 ")
					if strings.Count(got, " 200 OK\r\n") != len(before) || !refused || !strings.Contains(refusal, tc.says) {
						t.Fatalf("%q, cut at %d:\n%s", text, at, got)
					}
				}
			}
		})
	}
}

// A request with bare LF line endings or a folded header gets the same response as from plain net/http, regardless of
// the requests before it and of how its bytes are split across reads. The server then closes the connection.
func TestLenientRequestIsServedLast(t *testing.T) {
	const begin = "POST /mine HTTP/1.1\r\nHost: a\r\n"
	texts := []string{
		"POST /mine HTTP/1.1\nHost: a\r\n\r\n",
		begin + "\n",
		begin + "X: 1\nContent-Length: 2\r\n\r\nhi",
		begin + "Content-Length: 2\r\nX: 1\r\n 2\r\n\t3\r\n\r\nhi",
		begin + "X: a,\r\n content-length,\r\n transfer-encoding\r\n\r\n",
		begin + "Transfer-Encoding: chunked\n\n2\r\nhi\r\n0\r\n\r\n",
		begin + "X: 1\r\n 2\r\nTransfer-Encoding: chunked\r\n\r\n2\r\nhi\r\n0\r\n\r\n",
		begin + "Expect: 100-continue\nContent-Length: 2\n\nhi",
		chunked + "0\r\nX: 1\nY: 2\r\n\r\n",
		chunked + "0\r\nX: 1\r\n 2\r\n\r\n",
		"POST /mine HTTP/1.0\nConnection: keep-alive\nContent-Length: 2\n\nhi",
		"OPTIONS * HTTP/1.1\nHost: a\n\n",
		"GET /livez HTTP/1.1\nHost: a\n\n",
		"GET /livez HTTP/1.1\nHost: a\nX: 1\n 2\n\n",
	}
	for _, method := range []string{"GET", "HEAD", "POST", "PUT", "PATCH", "DELETE", "OPTIONS"} {
		texts = append(texts, method+" /mine HTTP/1.1\nHost: a\nContent-Length: 4\n\n\r\n\r\n")
	}
	theirs, loop, ours := listen(t, false, false), listen(t, true, true), make(pipes)
	server(t, ours, true)
	strip := strings.NewReplacer("Connection: close\r\n", "", "Connection: keep-alive\r\n", "").Replace
	for _, lenient := range texts {
		for i, before := range []string{"", post, other + post + "\r\n", "OPTIONS * HTTP/1.1\r\nHost: a\r\n\r\n", chunked + "0\r\n\r\n"} {
			text := before + lenient
			want := strip(dial(t, theirs, text))
			if strings.Contains(want, " 400 ") {
				t.Fatalf("net/http rejects %q", text)
			}
			if got := dial(t, loop, text+post); strip(got) != want {
				t.Fatalf("%q in a loop:\n%s\nnet/http:\n%s", text, got, want)
			}
			// Try every fifth split position; the start varies with i.
			for at := len(before) + i; at < len(text); at += 5 {
				// A pipe cannot be half-closed, so the exchange ends only if the server closes it.
				client, served := net.Pipe()
				ours <- served
				pipelined := strings.Repeat(post, at%2)
				if got := exchange(t, client, text[:at], text[at:]+pipelined); strip(got) != want {
					t.Fatalf("%q, split at %d:\n%s\nnet/http:\n%s", text, at, got, want)
				}
			}
		}
	}
}

// Closing a socket with unread input resets the connection. If the client sends more requests after the last
// one that is served, it must still receive the whole response.
func TestLastResponseSurvivesUnreadInput(t *testing.T) {
	address := listen(t, true, false)
	body := strings.Repeat("x", 300<<10)
	for _, request := range []string{
		fmt.Sprintf("POST /mine HTTP/1.1\nHost: a\nContent-Length: %d\n\n%s", len(body), body),
		fmt.Sprintf("POST /mine HTTP/1.1\r\nHost: a\r\nX: 1\r\n 2\r\nContent-Length: %d\r\n\r\n%s", len(body), body),
		fmt.Sprintf("%s%x\r\n%s\r\n0\r\nX: 1\r\n 2\r\n\r\n", chunked, len(body), body),
	} {
		c, err := net.Dial("tcp", address)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := io.WriteString(c, request+strings.Repeat(other, 500)); err != nil {
			t.Fatal(err)
		}
		if got, err := io.ReadAll(c); err != nil || !bytes.Contains(got, []byte(body)) || bytes.Count(got, []byte("HTTP/1.1 ")) != 1 {
			t.Errorf("%.60q: %d bytes, %v", request, len(got), err)
		}
	}
}

// The server does not wait forever for the body of a rejected request.
func TestRefusedRequestEnds(t *testing.T) {
	ours := make(pipes)
	server(t, ours, true)
	client, served := net.Pipe()
	ours <- served
	if got := exchange(t, client, "POST /mine HTTP/1.1\nHost: a\nContent-Length:\n 5\n\n"); !strings.Contains(got, errFoldedLength.Error()) {
		t.Error(got)
	}
}

// A request head with bare LF line endings goes to net/http immediately. The fast path must not wait for a
// CRLF that may never come.
func TestBareLineFeedsAreHandedOn(t *testing.T) {
	for text, want := range map[string]parseResult{"GET / HTTP/1.0\n\n": unsupported, "GET / HTTP/1.0\r\n\n": unsupported, "GET / HTTP/1.0\r\n\r": partial} {
		if _, _, got := new(head).read([]byte(text), nil); got != want {
			t.Errorf("%q: %v, want %v", text, got, want)
		}
	}
}

// Unless it reports an error, framing finds exactly the request boundaries that net/http finds.
func FuzzFraming(f *testing.F) {
	for _, tc := range requests {
		if len(tc.text) < 2000 {
			f.Add([]byte(tc.text))
		}
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var ours framing
		source := bytes.NewReader(text)
		theirs := bufio.NewReader(source)
		for n, at := int64(1), 0; ; n++ {
			r, err := http.ReadRequest(theirs)
			if err != nil {
				return
			}
			if _, err := io.Copy(io.Discard, r.Body); err != nil {
				return
			}
			for name := range r.Header {
				if strings.Contains(name, " ") {
					return // http.ReadRequest accepts a space in a header name, but http.Server rejects it
				}
			}
			if r.ProtoMajor != 1 {
				return // http.Server rejects other protocol versions
			}
			for end := len(text) - source.Len() - theirs.Buffered(); at < end; at++ {
				if ours.feed(text[at : at+1]); ours.err != nil {
					return
				}
				if ours.atBoundary(n) != (at == end-1) {
					t.Fatalf("%q: request %d ends at %d; at %d: %+v", text, n, end, at+1, ours)
				}
			}
		}
	})
}
