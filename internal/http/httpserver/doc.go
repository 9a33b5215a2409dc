// Package httpserver runs the HTTP servers of cqrsflow. A [Server] runs an http.Handler with limits on time and size,
// and lets requests finish when it stops.
//
// [Trust] accepts callers that a gateway on another host has authenticated. [Origins] implements CORS, and rejects
// cross-origin requests from untrusted sites.
package httpserver
