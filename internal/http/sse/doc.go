// Package sse serves streams of server-sent events (HTML Living Standard, 9.2), such as live queries
// (docs/guides/http-api.md#live-queries).
//
// A stream lasts longer than the checks that admitted its request. The API and the gateway therefore wrap the handler
// of every stream request in [Streams]. Streams limits the number of streams per caller, authenticates the caller again
// before each message, drops clients that do not read, and ends all streams when the server stops. The handler only
// writes, with [Begin] and [Send].
//
// A handler may instead hijack the connection, as the gateway does for a WebSocket. The same limits then apply, and the
// caller is authenticated again at intervals.
package sse
