// Package containers runs real servers in Docker containers for tests: Kafka, PostgreSQL and Elasticsearch.
//
//	func TestMain(m *testing.M) { containers.Main(m, containers.WithKafka()) } // optional: shares one Kafka
//
//	func TestX(t *testing.T) {
//		kafka := containers.Kafka(t) // skips the test if Docker is unavailable
//		...
//	}
//
// A server runs until its test ends. The servers that are passed to Main run until all tests of the package have ended.
// If CQRSFLOW_INTEGRATION is "require", tests fail instead of being skipped when Docker is missing.
// CQRSFLOW_KAFKA_IMAGE, CQRSFLOW_POSTGRES_IMAGE and CQRSFLOW_ELASTICSEARCH_IMAGE set other images, and
// CQRSFLOW_PLATFORM selects other kinds of Kafka (see Platform).
//
// The function Run runs a local binary in a container, where the kernel limits its memory.
//
// # Implementation notes
//
// Package dockerserver starts the servers, as it does for the public package cqrsflowtest/containers. This package adds
// faults, clusters and sharing.
//
// Labels record which process created a container. A test cannot always remove its containers (after a panic, a timeout
// or kill -9), so the next test process on the same machine removes those of dead processes. This replaces
// testcontainers' cleanup container (the reaper), which would need another image. The reaper is off unless
// TESTCONTAINERS_RYUK_DISABLED is set.
//
// The containers' host is 127.0.0.1, unless TESTCONTAINERS_HOST_OVERRIDE or DOCKER_HOST is set. If the machine itself
// is a container, testcontainers would otherwise look for the ports on the bridge.
package containers
