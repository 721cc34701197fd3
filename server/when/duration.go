package when

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/chroniklog/chronik/server/internal/base/duration"
)

// ParseDuration reads a length of time that is not negative, such as 90s, 1h 30m or 1w2d, in any
// case. A number without a unit is seconds. The error says what to write.
func ParseDuration(text string) (time.Duration, error) {
	parts := strings.Fields(strings.ToLower(strings.TrimPrefix(strings.TrimSpace(text), "+")))
	for i := 1; i < len(parts); i++ {
		if isNumber(parts[i-1][len(parts[i-1])-1:]) && isNumber(parts[i][:1]) { // "1 5m" is not 15m
			return 0, errors.New(durationAdvice)
		}
	}
	if text = strings.Join(parts, ""); isNumber(text) {
		text += "s"
	}
	switch d, err := duration.Parse(text); {
	case errors.Is(err, strconv.ErrRange):
		return 0, errors.New("write a shorter duration")
	case err != nil || strings.ContainsAny(text, "+-"):
		return 0, errors.New(durationAdvice)
	default:
		return d, nil
	}
}

const durationAdvice = "write a duration such as 500ms, 90s, 10m or 1d12h, or a number of seconds"

func isNumber(text string) bool { return text != "" && strings.Trim(text, "0123456789.") == "" }
