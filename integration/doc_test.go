// Package integration tests the whole system. It runs the binary as users do: on embedded servers (`dev`) and, if
// Docker is available, on real servers in containers.
//
// With CQRSFLOW_INTEGRATION=require, the tests fail if Docker is unavailable. With CQRSFLOW_CDNOW=full, they import all
// purchases instead of the first 3,000. CQRSFLOW_SERVERS names a folder with keycloak.sh, for the test with a real
// Keycloak. Package testmode explains the build tags.
package integration
