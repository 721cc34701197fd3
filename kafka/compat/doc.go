// Package compat runs third-party Kafka clients, and their own test suites,
// against Chronik's Kafka listener. It contains only tests, which run on demand:
//
//	make compat                the short forms; CI omits the tests in .ci/nightly
//	make compat-full           everything, including the slow tests
//	CHRONIK_COMPAT=short go test -v -run TestKcat ./kafka/compat      one test
//
// The clients come from package managers, by name and version:
//
//	franz-go     its own suite, from the Go module cache
//	kcat         Debian's build, based on librdkafka 2.0
//	librdkafka   its own suite, built from npm's @confluentinc/kafka-javascript
//	Java         Apache Kafka's command line tools, MirrorMaker and Kafka Streams, from Maven
//	share groups the share consumers of Java and librdkafka, with a worker program for each
//	Flink        its runtime and Kafka connector, from Maven, with a test job
//	matrix       eight client libraries, from Maven, PyPI, npm and Go modules: drivers/README.md
//	schemas      four schema registry clients and curl, from PyPI, npm and Go modules: drivers/README.md
//	mirroring    Apache Kafka's broker as the source of a mirror, with the drivers of the matrix
//
// If a tool is missing, its test fails and says what to install. Downloads and
// builds are kept in CHRONIK_COMPAT_DIR, which make sets to a directory in the
// user's cache. testdata/librdkafka.txt lists librdkafka's tests, with a reason for
// each one that is skipped.
package compat
