package group_test

import (
	"fmt"
	"strings"

	"github.com/chroniklog/chronik/server/group"
)

const hostedForm = "http.00000000-0000-0000-0000-00000000000%s"

// short abbreviates the member ids of HTTP consumers to h1, h2, … in test output.
var short = strings.NewReplacer(fmt.Sprintf(hostedForm, ""), "h")

func hostedID(number string) string { return fmt.Sprintf(hostedForm, number) }

func attendOf(t group.Token, arg func(key, def string) string, fresh bool) group.Attend {
	return group.Attend{
		Token: t, MemberID: hostedID(arg("id", "1")), New: fresh, Instance: arg("instance", ""), ClientID: "curl",
		Session: duration(arg("session", "10s")), Topics: strings.Split(arg("topics", "t"), ","),
	}
}

// said formats a member's subscription metadata for test output.
func said(metadata []byte) string {
	s, err := group.ParseSubscription(metadata)
	if err != nil {
		return string(metadata)
	}
	return fmt.Sprint(s.Topics)
}

// given formats an encoded assignment for test output.
func given(assignment []byte) string {
	list, err := group.ParseAssignment(assignment)
	if err != nil {
		return string(assignment)
	}
	return tps(list)
}

func tps(list []group.TopicPartition) string {
	words := make([]string, len(list))
	for i, tp := range list {
		words[i] = fmt.Sprintf("%s/%d", tp.Topic, tp.Partition)
	}
	return "{" + strings.Join(words, " ") + "}"
}
