package mirror

import (
	"errors"
	"strings"
	"testing"

	"github.com/chroniklog/chronik/server/internal/spec/mirrorspec"
)

func TestForceIsAdvisedOnlyForASilentSource(t *testing.T) {
	for _, silent := range []bool{false, true} {
		if err := adviseForce(mirrorspec.ErrSourceUnavailable, silent); !errors.Is(err, mirrorspec.ErrSourceUnavailable) || strings.Contains(err.Error(), "force") != silent {
			t.Errorf("silent %t: %v", silent, err)
		}
	}
}
