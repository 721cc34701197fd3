package mirror

import (
	"testing"

	"github.com/chroniklog/chronik/server"
	"github.com/chroniklog/chronik/server/internal/mirror/feed"
	"github.com/chroniklog/chronik/server/queue/staterecord"
	"github.com/chroniklog/chronik/server/transactions"
)

func TestUnreadTransactionsHoldGroupsBack(t *testing.T) {
	for _, c := range []struct {
		topic, failure string
		holds          bool
	}{
		{transactions.Topic, "", false},
		{transactions.Topic, server.ErrNoLeader.Error(), false},
		{transactions.Topic, "a batch is damaged", true},
		{staterecord.Topic, "a batch is damaged", false},
	} {
		logs := []feed.Changes{{Position: feed.Position{Topic: c.topic}, Error: c.failure}}
		if err := unreadTransactions(logs); (err != nil) != c.holds {
			t.Errorf("%+v: %v", c, err)
		}
	}
}
