// Package proxy implements the gateway, the public entry point of cqrsflow. The gateway is in front of the backends for
// commands, queries and accounts, which run in this process or on other hosts. It admits or rejects each request,
// forwards it, and filters the response.
//
// # It forwards exactly what it has checked
//
// The gateway decides by the path and the caller. That decision is worthless if the backend sees another path or
// another caller.
//
//   - Paths are never normalized. A path that two servers could read differently is refused, and so is one that a
//     service could take for a stricter route: Express ignores case and trailing slashes, and Tomcat ignores matrix
//     parameters. The gateway does not choose the stricter route instead, because it cannot know how the service reads
//     the path.
//   - Routes that leave a restricted path open are refused at the start. A forgotten GET is accepted, because open
//     reads with restricted writes are common.
//   - A prefix belongs to the backend, so that redirects and cookies have one inverse mapping. There are no rewrite
//     rules, and bodies are never changed.
//   - Headers that could name a caller are removed by their prefix. The gateway signs the caller's identity for one
//     method, one target and one minute. Mutual TLS would show which host has sent a request, but not which caller.
//   - A fixed header comes only from a file, so that the routes file contains no secret.
//   - Trusted proxies report the client's URL in X-Forwarded-*. Forwarded is not read, because a proxy that sets only
//     one family of headers passes on the client's values for the other.
//
// # Backends
//
//   - Each backend has a limit of requests in progress, so that one that hangs cannot block the others. At the limit,
//     the caller with the most requests loses one. Fixed shares would let a few accounts take everything.
//   - A request that changes something is repeated only if it is a command, whose ID makes that harmless, or if it has
//     certainly not arrived. A 429 or 503 to a repeated command is withheld, because it would tell the client that
//     nothing has changed, although the first attempt may have been accepted.
//   - A request that cannot be repeated uses a separate pool of connections, which may be idle for only 250 ms. So it
//     does not meet a connection that the server is closing, whatever the server's keep-alive timeout. A setting for
//     that timeout would be found only after the first lost requests, and a new connection for each POST would use up
//     the ports of a busy gateway.
//   - Every response of a custom backend is passed on, because the gateway cannot tell the backend's 503 from that of a
//     proxy in between. Only for cqrsflow's roles, whose responses are recognizable, does it hide and retry the error
//     pages of proxies.
//   - Only the gateway sets CORS headers. It responds to preflight requests before a backend is known, so it must also
//     decide who reads the response.
//
// # WebSockets
//
// A WebSocket is a stream of package sse, whose bytes the gateway copies without parsing frames. No other upgrade is
// allowed, because the gateway cannot check requests inside a tunnel. The caller is authenticated again at most once a
// second, because a check for each message would let a client cause any number of database queries.
//
// A browser sends its token as a subprotocol, which the gateway moves to the header Authorization before any other
// step. A token in the URL would appear in the logs of proxies, a single-use ticket would need storage that all
// gateways share, and a token in the first message would make the gateway accept connections of unknown callers.
package proxy
