// Package compat runs other people's Kafka clients, and their own test suites,
// against Chronik's listener. It has tests only, and they run on demand:
//
//	make compat                what CI runs
//	make compat-full           the same with everything that takes long
//	CHRONIK_COMPAT=short go test -v -run TestKcat ./kafka/compat      one part
//
// What is run comes from the package managers, by name and version:
//
//	franz-go     the client's own suite, from the Go module cache: one node, then three
//	kcat         Debian's, which stands on librdkafka 2.0
//	librdkafka   its own suite, from npm's @confluentinc/kafka-javascript, built here
//	Java         Apache Kafka's command line tools, MirrorMaker and Kafka Streams, from Maven
//	Flink        its runtime and Kafka connector, from Maven, with a job of ours
//	matrix       eight client libraries, from Maven, PyPI, npm and Go modules: drivers/README.md
//
// A tool that is missing fails its test with a line that says what to install.
// Downloads and builds are kept in CHRONIK_COMPAT_DIR, which make sets to a
// directory in the user's cache.
// testdata/librdkafka.txt lists librdkafka's tests with a reason for each one
// that is not run.
package compat
