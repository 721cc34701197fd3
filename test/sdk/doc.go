// Package sdk runs one table of scenarios with four clients against real node processes: Python,
// Python with asyncio, TypeScript and Go. It contains only tests, which run on demand:
//
//	make sdk                                                          the table and each client's own checks
//	CHRONIK_TEST_SDK=1 go test -v -run 'TestScenarios/rebalance' ./test/sdk    one scenario
//	make bench-sdk                                                    compare with kafka-python and KafkaJS
//
// CHRONIK_SDK_CLIENTS selects clients, for example "go,asyncio". All clients of a scenario run at
// the same time against one cluster, and their progress triggers the faults.
//
// # Drivers
//
// A driver is a program that uses one client's public API. It never retries. The Go driver is in this package, and the
// others are in api/sdk/*/scenarios.
//
// A driver gets CHRONIK_SERVER, CHRONIK_TOKEN and CHRONIK_CA. It reads one JSON command per line,
// with these values of "op":
//
//	write        writes each of the records in its own request
//	batch        writes the records in one request
//	transaction  writes the records atomically
//	send         passes the records to the topic's batching producer
//	flush        waits for that producer
//	increment    adds 1 to the field "n" of a key's JSON value, with compare-and-set
//	read         prints the topic's records
//	follow       prints them, and waits for more
//	consume      prints them as a member of a group, until SIGTERM
//	work         prints them as a worker of the queue with the topic's name, until SIGTERM
//
// It prints {"record":…} for each record and {"done":true} after each command. After an error it
// prints {"error":…} and exits. Keys, values and header values are base64.
package sdk
