// Package s3test runs an S3 server in the test's process, on gofakes3, and injects faults into it.
// The server does not check signatures.
package s3test

import (
	"bytes"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/johannesboyne/gofakes3"
	"github.com/johannesboyne/gofakes3/backend/s3mem"
)

// The bucket and the credentials of every test server.
const (
	Bucket    = "backups"
	AccessKey = "TESTACCESSKEY0123456"
	SecretKey = "test/secret+key0123456789abcdefghijklmno"
)

// Interceptor handles a request in place of the store, to which it may pass it.
type Interceptor func(w http.ResponseWriter, r *http.Request, store http.Handler)

// Server is an S3 server with one bucket.
type Server struct {
	Endpoint        string
	CredentialsFile string

	t           testing.TB
	backend     *s3mem.Backend
	store       http.Handler
	interceptor atomic.Pointer[Interceptor]
}

// Start returns a server that stops when the test ends.
func Start(t testing.TB) *Server {
	t.Helper()
	s := &Server{t: t, backend: s3mem.New(), CredentialsFile: filepath.Join(t.TempDir(), "credentials")}
	s.must(s.backend.CreateBucket(Bucket))
	s.must(os.WriteFile(s.CredentialsFile, []byte("[default]\naws_access_key_id="+AccessKey+"\naws_secret_access_key="+SecretKey), 0o600))
	s.store = gofakes3.New(s.backend).Server()
	s.Intercept(nil)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if intercept := *s.interceptor.Load(); intercept != nil {
			intercept(w, r, s.store)
		} else {
			s.store.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	s.Endpoint = server.URL
	return s
}

func (s *Server) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}

// URL returns the object store URL of a prefix.
func (s *Server) URL(prefix string) string {
	return "s3://" + Bucket + "/" + prefix + "?endpoint=" + s.Endpoint + "&credentials=file:" + url.PathEscape(s.CredentialsFile)
}

// Intercept replaces the interceptor. nil removes it.
func (s *Server) Intercept(i Interceptor) { s.interceptor.Store(&i) }

// Objects returns the content of the bucket, by key.
func (s *Server) Objects() map[string][]byte {
	s.t.Helper()
	list, err := s.backend.ListBucket(Bucket, nil, gofakes3.ListBucketPage{})
	s.must(err)
	objects := map[string][]byte{}
	for _, entry := range list.Contents {
		object, err := s.backend.GetObject(Bucket, entry.Key, nil)
		if gofakes3.HasErrorCode(err, gofakes3.ErrNoSuchKey) { // a node has just deleted it
			continue
		}
		s.must(err)
		objects[entry.Key], err = io.ReadAll(object.Contents)
		s.must(err)
	}
	return objects
}

// Set replaces an object, or deletes it if data is nil.
func (s *Server) Set(key string, data []byte) {
	r := httptest.NewRequest(http.MethodPut, "/"+Bucket+"/"+key, bytes.NewReader(data))
	if r.Header.Set("Content-Length", strconv.Itoa(len(data))); data == nil {
		r.Method = http.MethodDelete
	}
	if w := Record(s.store, r); w.Code >= 300 {
		s.t.Errorf("set %s: %s", key, w.Body)
	}
}

// OpenUploads counts the multipart uploads that were neither completed nor aborted.
func (s *Server) OpenUploads() int {
	return strings.Count(Record(s.store, httptest.NewRequest(http.MethodGet, "/"+Bucket+"?uploads", nil)).Body.String(), "<Upload>")
}

// Record executes a request without sending its response.
func Record(store http.Handler, r *http.Request) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	store.ServeHTTP(w, r)
	return w
}

// Fail responds with an S3 error.
func Fail(w http.ResponseWriter, status int, code, message string) {
	w.WriteHeader(status)
	_, _ = io.WriteString(w, "<Error><Code>"+code+"</Code><Message>"+message+"</Message></Error>")
}

// Flaky fails about one in n requests, but no two in a row for one URL. A request is
// throttled, or executed with a response that is lost or cut off.
func Flaky(seed uint64, n int) Interceptor {
	var mu sync.Mutex
	random, failed := rand.New(rand.NewPCG(seed, 0)), map[string]bool{}
	return func(w http.ResponseWriter, r *http.Request, store http.Handler) {
		mu.Lock()
		fail, fault := !failed[r.RequestURI] && random.IntN(n) == 0, random.IntN(3)
		failed[r.RequestURI] = fail
		mu.Unlock()
		switch {
		case !fail:
			store.ServeHTTP(w, r)
		case fault == 0:
			Fail(w, http.StatusServiceUnavailable, "SlowDown", "Reduce your request rate.")
		case fault == 1:
			Record(store, r)
			w.WriteHeader(http.StatusGatewayTimeout)
		default:
			CutOff(w, r, store)
		}
	}
}

// CutOff executes a request, and closes the connection in the middle of the response's body.
func CutOff(w http.ResponseWriter, r *http.Request, store http.Handler) {
	response := Record(store, r)
	maps.Copy(w.Header(), response.Header())
	w.WriteHeader(response.Code)
	_, _ = w.Write(response.Body.Bytes()[:(response.Body.Len()+1)/2])
	_ = http.NewResponseController(w).Flush()
	panic(http.ErrAbortHandler)
}
