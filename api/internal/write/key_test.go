package write

import (
	"testing"

	"github.com/chroniklog/chronik/server"
)

func TestIfMatch(t *testing.T) {
	m, err := ParseIfMatch([]string{`"5", "7"`, `"9"`})
	if err != nil || !m.matches(7) || m.matches(6) || m.matches(-1) || m.expected(9) != 9 || m.expected(6) != 5 {
		t.Errorf("%+v, %v", m, err)
	}
	if m, err = ParseIfMatch([]string{"*"}); err != nil || !m.matches(3) || m.matches(-1) || m.expected(3) != 3 ||
		m.expected(-1) != server.MaxOffset {
		t.Errorf("%+v, %v", m, err)
	}
	if m, err = ParseIfMatch([]string{`W/"5", "7"`}); err != nil || m.matches(5) || !m.matches(7) {
		t.Errorf("a weak tag: %+v, %v", m, err)
	}
	for _, tag := range []string{"5", "W/5", `w/"5"`, `"5`} {
		if _, err = ParseIfMatch([]string{tag}); err == nil {
			t.Errorf("%s was accepted", tag)
		}
	}
}
