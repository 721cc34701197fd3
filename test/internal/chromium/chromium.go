// Package chromium starts a headless browser for a test.
package chromium

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

// Env can name the path of the browser.
const Env = "CHRONIK_BROWSER"

// Path fails the test if there is no browser.
func Path(t testing.TB) string {
	t.Helper()
	if wanted := os.Getenv(Env); strings.Contains(wanted, "/") {
		return wanted
	}
	for _, name := range []string{"chromium-headless-shell", "chromium", "chromium-browser", "google-chrome"} {
		if found, err := exec.LookPath(name); err == nil {
			return found
		}
	}
	t.Fatal("no Chromium: apt-get install chromium-headless-shell (or set " + Env + " to the path of one)")
	return ""
}

// Open returns the context of a tab, which is closed when the test ends.
func Open(t testing.TB, path string) context.Context {
	options := append(chromedp.DefaultExecAllocatorOptions[:], chromedp.ExecPath(path),
		chromedp.WindowSize(1280, 900), chromedp.IgnoreCertErrors, // nodes have a CA of their own
		chromedp.Flag("enable-features", "NetworkServiceInProcess2")) // requests cost less without a second process
	if os.Geteuid() == 0 {
		options = append(options, chromedp.NoSandbox) // Chromium has none for root
	}
	allocator, stop := chromedp.NewExecAllocator(t.Context(), options...)
	t.Cleanup(stop)
	ctx, done := chromedp.NewContext(allocator)
	t.Cleanup(done)
	return ctx
}
