// Command example uses the client that openapi-generator writes to ./client. See docs/guides/CLIENTS.md#generate-a-client.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"log"
	"net/http"
	"os"

	chronik "example/client"
)

const topic, group = "orders-go", "billing-go"

func main() {
	roots := x509.NewCertPool()
	ca, err := os.ReadFile(os.Getenv("CHRONIK_CA"))
	if err != nil || !roots.AppendCertsFromPEM(ca) {
		log.Fatal("CHRONIK_CA must name a PEM file: ", err)
	}
	config := chronik.NewConfiguration()
	config.Servers = chronik.ServerConfigurations{{URL: os.Getenv("CHRONIK_SERVER")}}
	config.HTTPClient = &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	api := chronik.NewAPIClient(config)

	// Exchange the password for a token.
	user := chronik.BasicAuth{UserName: os.Getenv("CHRONIK_USER"), Password: os.Getenv("CHRONIK_PASSWORD")}
	login := must(api.SecurityAPI.LogIn(context.WithValue(context.Background(), chronik.ContextBasicAuth, user)).Execute())
	ctx := context.WithValue(context.Background(), chronik.ContextAccessToken, login.Token)
	fmt.Println("logged in as", must(api.SecurityAPI.WhoAmI(ctx).Execute()).Principal)

	spec := chronik.TopicSpec{Name: topic, Partitions: chronik.PtrInt32(1)}
	must(api.TopicsAPI.CreateTopic(ctx).TopicSpec(spec).Execute())

	// Write a file as one binary record, then text and JSON in a batch.
	file, err := os.Open(os.Args[1])
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println("wrote at", must(api.ProduceAPI.ProduceRecord(ctx, topic).Body(file).Timestamp("1700000000000").Execute()).Timestamp)
	batch := chronik.Batch{Records: []chronik.BatchRecord{{Value: "grüße"}, {Json: map[string]int{"total": 42}}}}
	fmt.Println("failed", must(api.ProduceAPI.ProduceBatch(ctx, topic).Batch(batch).Execute()).Failed)

	for _, r := range must(api.ConsumeAPI.ReadTopic(ctx, topic).Timestamp("2023-01-01").Execute()).Records {
		fmt.Println("read", r.Offset, r.GetEncoding(), r.GetValue())
	}

	// Poll as a group member. Then write a result and acknowledge the poll in one transaction.
	poll, page := chronik.GroupPoll{Topics: []string{topic}}, &chronik.GroupPage{}
	for len(page.Records) == 0 {
		page = must(api.GroupsAPI.PollGroup(ctx, group).GroupPoll(poll).Execute())
		poll.Member = &page.Member
	}
	must(api.TransactionsAPI.RunTransaction(ctx).TransactionRequest(chronik.TransactionRequest{
		Produce: []chronik.TransactionRecord{{Topic: topic, Value: "billed"}},
		Commit:  &chronik.TransactionCommit{Ack: page.Ack},
	}).Execute())
	fmt.Println("committed", must(api.GroupsAPI.GroupOffsets(ctx, group).Execute()).Offsets[0].Offset)

	_, _, err = api.TopicsAPI.CreateTopic(ctx).TopicSpec(spec).Execute()
	if failure, ok := errors.AsType[*chronik.GenericOpenAPIError](err); ok {
		problem, _ := failure.Model().(chronik.Problem)
		fmt.Println("error", problem.Status, problem.Code)
	}
}

func must[T any](result T, _ *http.Response, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return result
}
