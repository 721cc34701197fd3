package vfs

import (
	"os"
	"path/filepath"
	"testing"
)

func TestShrinkSparesFilesThatOthersMayRead(t *testing.T) {
	for name, c := range map[string]struct {
		share      func(t *testing.T, name string)
		left, size int64
	}{
		"unused": {func(*testing.T, string) {}, 70, 70},
		"open": {func(t *testing.T, name string) {
			f, err := os.Open(name)
			if err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { f.Close() })
		}, 0, 100},
		"linked": {func(t *testing.T, name string) {
			if err := os.Link(name, name+".copy"); err != nil {
				t.Fatal(err)
			}
		}, 0, 100},
	} {
		t.Run(name, func(t *testing.T) {
			name := filepath.Join(t.TempDir(), "file")
			if err := os.WriteFile(name, make([]byte, 100), 0o600); err != nil {
				t.Fatal(err)
			}
			c.share(t, name)
			left := osFS{}.Shrink(name, 30)
			if info, err := os.Stat(name); err != nil || left != c.left || info.Size() != c.size {
				t.Errorf("%d bytes left; the file: %v, %v", left, info, err)
			}
		})
	}
}

func TestWriteBackSkipsMissingFiles(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	if err := os.WriteFile(name, make([]byte, 10_000), 0o600); err != nil {
		t.Fatal(err)
	}
	if err := (osFS{}).WriteBack([]Range{{name + ".gone", 0, 1}, {name, 5000, 20_000}}); err != nil {
		t.Error(err)
	}
}
