package when

import (
	"testing"
	"time"
)

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "90": 90 * time.Second, "1.5": 1500 * time.Millisecond, "500ms": 500 * time.Millisecond, "10M": 10 * time.Minute,
		" +10m\r\n": 10 * time.Minute, "1h 30m": 90 * time.Minute, "10 s": 10 * time.Second, "1w1d12h": 204 * time.Hour,
	} {
		if got, err := ParseDuration(text); err != nil || got != want {
			t.Errorf("ParseDuration(%q) = %v, %v; want %v", text, got, err, want)
		}
	}
	for _, text := range []string{"", " ", ".", "-1s", "1d-1h", "1 5m", "10 minutes", "PT10M", "1,5s", "NaN", "99999999w", "1h30"} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("ParseDuration(%q) = %v, want an error", text, got)
		}
	}
}

func FuzzParseDuration(f *testing.F) {
	f.Add("1d 12h")
	f.Fuzz(func(t *testing.T, text string) {
		d, err := ParseDuration(text)
		if again, _ := ParseDuration(d.String()); err == nil && (d < 0 || again != d) {
			t.Errorf("%q is %v, which reads as %v", text, d, again)
		}
	})
}
