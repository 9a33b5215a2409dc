// Package httpserver has what all HTTP servers of cqrsflow share. A [Server] runs an http.Handler with limits on time
// and size, and lets requests finish when it stops. A [Problem] is an error that clients see, and a [Trace] continues
// the trace of a request.
//
// [Trust] accepts callers that a gateway on another host has authenticated. [Origins] implements CORS, and rejects
// cross-origin requests from untrusted sites.
package httpserver
