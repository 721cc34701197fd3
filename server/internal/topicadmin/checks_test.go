package topicadmin

import (
	"errors"
	"testing"

	"github.com/chroniklog/chronik/server/internal/domain"
)

func TestCheckAssignment(t *testing.T) {
	brokers := []domain.NodeID{1, 2, 3}
	for _, bad := range [][][]domain.NodeID{{{}}, {{1}, {1, 2}}, {{1, 1}}, {{1}, {4}}} {
		if err := checkAssignment(bad, brokers); !errors.Is(err, domain.ErrInvalidReplication) {
			t.Errorf("%v: %v", bad, err)
		}
	}
	if err := checkAssignment([][]domain.NodeID{{1, 2}, {3, 1}}, brokers); err != nil {
		t.Error(err)
	}
}
