package objstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chroniklog/chronik/test/s3test"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func open(t testing.TB, url string) *Store {
	t.Helper()
	s, err := Open(url)
	must(t, err)
	t.Cleanup(s.Close)
	s.partBytes = 1000
	return s
}

func randomBytes(n int) []byte {
	data := make([]byte, n)
	_, _ = rand.NewChaCha8([32]byte{byte(n)}).Read(data)
	return data
}

func read(body io.ReadCloser, err error) ([]byte, error) {
	if err != nil {
		return nil, err
	}
	defer body.Close()
	return io.ReadAll(body)
}

func upload(ctx context.Context, s *Store, key string, data []byte) error {
	u := s.Create(ctx, key)
	defer u.Abort()
	for piece := range slices.Chunk(data, 333) {
		if _, err := u.Write(piece); err != nil {
			return err
		}
	}
	return u.Commit()
}

func TestBackendsAgree(t *testing.T) {
	t.Parallel()
	plain, flaky := s3test.Start(t), s3test.Start(t)
	plain.Set("März/1-other", []byte("outside of the prefix"))
	flaky.Intercept(s3test.Flaky(1, 3))
	for name, url := range map[string]string{"file": "file://" + t.TempDir() + "/new", "s3": plain.URL("März/1"), "flaky": flaky.URL("")} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s, ctx := open(t, url), t.Context()
			want := []Object{{"a-b", 1, false}, {"a/b", 999, false}, {"a/c/d", 1000, false}, {"a0", 1001, false}, {"b", 3000, false}, {"c", 4500, false}}
			for _, o := range slices.Backward(want) {
				data := randomBytes(int(o.Size))
				must(t, upload(ctx, s, o.Key, data))
				if got, err := read(s.Get(ctx, o.Key)); err != nil || !bytes.Equal(got, data) {
					t.Errorf("%v: read %d bytes, %v", o, len(got), err)
				}
			}
			must(t, s.Check(ctx))
			for _, c := range []struct {
				prefix, after string
				limit         int
				want          []Object
			}{{"", "", 100, want}, {"a/", "", 100, want[1:3]}, {"a", "a/b~", 1, want[2:3]}, {"", "c", 5, nil}} {
				if got, err := s.List(ctx, c.prefix, c.after, c.limit); err != nil || !slices.Equal(got, c.want) {
					t.Errorf("%+v: %v, %v", c, got, err)
				}
			}
			if _, err := read(s.GetRange(ctx, "b", 2990, 20)); err == nil {
				t.Error("a range beyond the end was read")
			}
			must(t, errors.Join(s.Delete(ctx, "b"), s.Delete(ctx, "b")))
			if _, err := s.Get(ctx, "b"); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("a deleted object: %v", err)
			}
		})
	}
}

func TestAbortLeavesNothing(t *testing.T) {
	server, dir := s3test.Start(t), t.TempDir()
	for _, url := range []string{server.URL(""), "file://" + dir} {
		ctx, cancel := context.WithCancel(t.Context())
		s := open(t, url)
		u := s.Create(ctx, "key")
		_, err := u.Write(randomBytes(2500))
		if listed, _ := s.List(ctx, "", "", 1); err != nil || len(listed) > 0 {
			t.Errorf("%s: an incomplete upload: %v, %v", s, listed, err)
		}
		if s.url.Dir == "" && server.OpenUploads() != 1 {
			t.Error("no multipart upload was started")
		}
		cancel()
		if err := u.Commit(); !errors.Is(err, context.Canceled) {
			t.Errorf("%s: %v", s, err)
		}
	}
	if files, _ := os.ReadDir(dir); len(files)+server.OpenUploads()+len(server.Objects()) > 0 {
		t.Errorf("left %v and %d uploads", files, server.OpenUploads())
	}
}

func TestCompletionWithoutResponse(t *testing.T) {
	for executed, wantErr := range map[string]bool{http.MethodPost: false, http.MethodDelete: true} {
		server := s3test.Start(t)
		var lost atomic.Bool
		server.Intercept(func(w http.ResponseWriter, r *http.Request, store http.Handler) {
			if r.Method != http.MethodPost || !r.URL.Query().Has("uploadId") || lost.Swap(true) {
				store.ServeHTTP(w, r)
				return
			}
			r.Method = executed
			s3test.Record(store, r)
			w.WriteHeader(http.StatusGatewayTimeout)
		})
		if err := upload(t.Context(), open(t, server.URL("")), "key", randomBytes(2500)); (err != nil) != wantErr {
			t.Errorf("the upload ended with %s: %v", executed, err)
		}
	}
}

func TestDownloadResumes(t *testing.T) {
	server, data := s3test.Start(t), randomBytes(64)
	server.Set("key", data)
	server.Intercept(s3test.CutOff)
	if got, err := read(open(t, server.URL("")).Get(t.Context(), "key")); err != nil || !bytes.Equal(got, data) {
		t.Errorf("read %d bytes, %v", len(got), err)
	}
}

func TestPartsHoldOneTiB(t *testing.T) {
	u, total := Upload{store: &Store{partBytes: partBytes}}, 0
	for ; u.parts < maxParts; u.parts++ {
		total += u.partSize()
	}
	if err := u.sendPart(); total < 1<<40 || !errors.Is(err, errTooLarge) {
		t.Errorf("%d bytes, %v", total, err)
	}
}

func TestFilesArePrivateAndStayInTheDirectory(t *testing.T) {
	dir := t.TempDir()
	s := open(t, "file://"+dir+"/store")
	must(t, s.Put(t.Context(), "a/b", nil))
	for name, want := range map[string]fs.FileMode{"store": 0o700, "store/a": 0o700, "store/a/b": 0o600} {
		if info, err := os.Stat(filepath.Join(dir, name)); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: %v, %v", name, info, err)
		}
	}
	if s.Put(t.Context(), "../outside", nil) == nil {
		t.Error("wrote outside of the store")
	}
}

func TestTimeouts(t *testing.T) {
	down := func(*request) error { return ErrUnavailable }
	for name, c := range map[string]struct {
		reached bool
		call    func(*request) error
		took    time.Duration
		want    error
	}{
		"wrong endpoint": {false, down, firstRetryTimeout, ErrUnavailable},
		"outage":         {true, down, retryTimeout, ErrUnavailable},
		"permanent":      {true, func(*request) error { return fs.ErrPermission }, 0, fs.ErrPermission},
		"stalled":        {false, func(r *request) error { <-r.Done(); return r.Err() }, 2 * idleTimeout, errIdle},
		"slow": {false, func(r *request) error {
			for range 10 {
				time.Sleep(idleTimeout / 2)
				r.progress()
			}
			return r.Err()
		}, 5 * idleTimeout, nil},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, began := &Store{reached: new(atomic.Bool)}, time.Now()
			s.reached.Store(c.reached)
			if err := s.do(t.Context(), c.call); !errors.Is(err, c.want) || time.Since(began).Round(time.Second) != c.took {
				t.Errorf("%s: %v after %v", name, err, time.Since(began))
			}
		})
	}
}

func TestCanceledWriteMayFinish(t *testing.T) {
	for takes, want := range map[time.Duration]error{createGrace / 2: nil, 2 * createGrace: context.Canceled} {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithCancel(t.Context())
			err := (&Store{reached: new(atomic.Bool)}).create(ctx, func(r *request) error {
				cancel()
				time.Sleep(takes)
				return r.Err()
			})
			if !errors.Is(err, want) {
				t.Errorf("a write of %v: %v", takes, err)
			}
		})
	}
}

func TestCheckRejectsIncompatibleStores(t *testing.T) {
	without := func(parameter string) s3test.Interceptor {
		return func(w http.ResponseWriter, r *http.Request, store http.Handler) {
			query := r.URL.Query()
			query.Del(parameter)
			r.Header.Del(parameter)
			r.URL.RawQuery = query.Encode()
			store.ServeHTTP(w, r)
		}
	}
	listing := func(edit func(r *http.Request, entries []string) []string) s3test.Interceptor {
		return func(w http.ResponseWriter, r *http.Request, store http.Handler) {
			if !r.URL.Query().Has("list-type") {
				store.ServeHTTP(w, r)
				return
			}
			fmt.Fprint(w, "<ListBucketResult>")
			for _, entry := range edit(r, strings.Split(s3test.Record(store, r).Body.String(), "<Key>")[1:]) {
				key, _, _ := strings.Cut(entry, "<")
				fmt.Fprintf(w, "<Contents><Key>%s</Key></Contents>", key)
			}
			fmt.Fprint(w, "</ListBucketResult>")
		}
	}
	for want, intercept := range map[string]s3test.Interceptor{
		"do not continue at start-after": without("start-after"),
		"does not support ranges":        without("Range"),
		"not sorted":                     listing(func(_ *http.Request, e []string) []string { slices.Reverse(e); return e }),
		"not listed immediately":         listing(func(_ *http.Request, e []string) []string { return e[:len(e)/2] }),
		"a key that does not exist": listing(func(r *http.Request, e []string) []string {
			return slices.DeleteFunc(e, func(string) bool { return strings.HasSuffix(r.URL.Query().Get("start-after"), "~") })
		}),
	} {
		server := s3test.Start(t)
		server.Intercept(intercept)
		if err := open(t, server.URL("p")).Check(t.Context()); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %q", err, want)
		}
		if n := len(server.Objects()); n > 0 {
			t.Errorf("%s: %d objects remain", want, n)
		}
	}
}
