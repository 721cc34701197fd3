package browser

import (
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/chroniklog/chronik/server/config"
	"github.com/chroniklog/chronik/server/oidc/oidctest"
	"github.com/chroniklog/chronik/test/servertest"
)

// TestBrowserProvider logs in by the page of an identity provider, and comes back to
// the view that was left; what it refuses is said.
func TestBrowserProvider(t *testing.T) {
	t.Parallel()
	browser(t)
	for client, want := range map[string]string{"chronik": "", "nobody": "The identity provider denied the login"} {
		issuer := oidctest.New(t)
		n := servertest.Start(t, servertest.WithSecret(t), servertest.WithEnforced(), servertest.WithConfig(func(c *config.Config) {
			c.OIDCIssuer, c.OIDCAudience = issuer.URL, client
		}))
		p := openTab(t, n.URL)
		p.expect("401", "403")
		p.show("account")
		p.await(`document.querySelector("[data-provider]")`)
		p.checkAccessibility("a provider")
		p.shot("provider " + client)
		p.do(chromedp.Click("[data-provider]"))
		p.awaitAway(`!location.search && document.querySelector("[data-account], .enter .notice")`)
		if want != "" {
			p.awaitText(want, "access_denied")
			continue
		}
		p.awaitText("User:oidc:alice", "identity provider")
		if at := value[string](p, `location.href`); !strings.HasSuffix(at, "/#/account") {
			t.Errorf("back at %s", at)
		}
		p.await(`[...document.querySelectorAll("button")].find((e) => e.innerText === "Change password").disabled`)
		p.do(chromedp.Reload())
		p.awaitText("User:oidc:alice")
	}
}

// awaitAway is await while the browser goes from page to page.
func (p *tab) awaitAway(expression string) {
	p.t.Helper()
	for end := time.Now().Add(patience); ; time.Sleep(20 * time.Millisecond) {
		ctx, cancel := p.within()
		there, err := chromedp.Run(ctx, chromedp.Evaluate[bool]("!!("+expression+")"))
		cancel()
		if err == nil && there {
			return
		}
		if time.Now().After(end) {
			p.t.Fatalf("%s: %v\nthe page shows:\n%s", expression, err, p.text())
		}
	}
}
