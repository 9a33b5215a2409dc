// Package harness runs cqrsflow for tests as its users do. It builds the binary once and runs it as separate processes,
// which are configured by flags and variables. Tests kill and restart them, and use them over HTTP, Kafka, SQL and the
// command line.
//
// Nothing here waits for a fixed time. Eventually repeats a check until it succeeds or a deadline has passed, and then
// fails with the check's last error. Every process ends with its test, however that ends.
package harness
