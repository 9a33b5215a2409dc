// Package sse serves streams of server-sent events (HTML Living Standard, 9.2), such as live queries (docs/live.md).
//
// A stream outlives the checks that let its request in. So the API and the gateway put [Streams] around the handler of
// every request that asks for one. It limits how many streams a caller has, authenticates the caller again before each
// message, drops clients that do not read, and ends all streams when the server stops. The handler only writes, with
// [Begin] and [Send].
package sse
