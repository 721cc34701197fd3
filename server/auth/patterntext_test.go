package auth

import "testing"

func TestNameText(t *testing.T) {
	t.Parallel()
	for text, want := range map[string]Pattern{
		`*`: {Name: `*`, Kind: Literal}, `a`: {Name: `a`, Kind: Literal}, `a*`: {Name: `a`, Kind: Prefixed},
		`a\*`: {Name: `a*`, Kind: Literal}, `a\*b`: {Name: `a*b`, Kind: Literal}, `\**`: {Name: `*`, Kind: Prefixed},
		`a\b\`: {Name: `a\b\`, Kind: Literal}, `a\\*`: {Name: `a\`, Kind: Prefixed}, `a\\\*`: {Name: `a\*`, Kind: Literal},
	} {
		if got := NameText(want.Name, want.Kind); got != text {
			t.Errorf("%+v is printed as %s, want %s", want, got, text)
		}
		if name, kind, ok := ParseNameText(text); !ok || name != want.Name || kind != want.Kind {
			t.Errorf("%s is read as %s, %v, %v", text, name, kind, ok)
		}
	}
	for _, text := range []string{``, `**`, `*a`, `a*b`, `\*`} {
		if _, _, ok := ParseNameText(text); ok {
			t.Errorf("%q is accepted", text)
		}
	}
}
