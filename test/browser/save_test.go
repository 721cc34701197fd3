package browser

import (
	"context"
	"os"
	"path/filepath"
	"time"

	control "github.com/chromedp/cdproto/browser"
	"github.com/chromedp/cdproto/cdp"
	"github.com/chromedp/chromedp"
)

// saves has the browser save files into the directory that it returns.
func (s *secured) saves() string {
	s.t.Helper()
	dir := s.t.TempDir()
	s.do(chromedp.Func(func(ctx context.Context, t *chromedp.Target) error {
		_, err := cdp.Call(ctx, t, control.SetDownloadBehavior, control.SetDownloadBehaviorParams{
			Behavior: control.SetDownloadBehaviorBehaviorAllow, DownloadPath: dir,
		})
		return err
	}))
	return dir
}

// awaitFile reads a file once it is whole: until then it has another name.
func (s *secured) awaitFile(dir, name string) string {
	s.t.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		text, err := os.ReadFile(filepath.Join(dir, name))
		if err == nil && len(text) > 0 {
			return string(text)
		}
		if time.Now().After(end) {
			s.t.Fatalf("%s is not saved: %v", name, err)
		}
	}
}
