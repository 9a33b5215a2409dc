// Package tracing creates OpenTelemetry spans for records. A record carries its trace as a W3C traceparent. Each
// processing step is a child span, and its traceparent goes to the records that the step produces. So one trace covers
// a request, its command, its events and the reactions to them, across any number of processes.
package tracing
