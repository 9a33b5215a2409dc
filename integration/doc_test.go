// Package integration tests the whole system. It runs the binary as its users do, on embedded servers (`dev`) and, if
// Docker answers, on real ones in containers. With CQRSFLOW_INTEGRATION=require, a missing Docker is a failure. With
// CQRSFLOW_CDNOW=full, the tests import all purchases instead of the first 3,000. With CQRSFLOW_FULL=1, those that take
// minutes run, too. CQRSFLOW_SERVERS names a folder with keycloak.sh, for the test with a real Keycloak.
package integration
