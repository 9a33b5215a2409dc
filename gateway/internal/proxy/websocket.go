package proxy

import (
	"crypto/sha1"
	"encoding/base64"
	"errors"
	"net/http"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// bearerProtocol is the subprotocol after which a client lists its access token, as in
// new WebSocket(url, ["cqrsflow.bearer", token]). The subprotocols are the only header of a handshake that a script in
// a browser can set, and a token in the URL would appear in the logs of proxies.
const bearerProtocol = "cqrsflow.bearer"

// protocolHeader lists the subprotocols that a client offers, and names the one that the server has selected.
const protocolHeader = "Sec-Websocket-Protocol"

// handshake is a client's request to open a WebSocket (RFC 6455, 4.1).
type handshake struct {
	key    string
	origin string
	// protocols are the subprotocols for the backend, without bearerProtocol and the token.
	protocols []string
	// offersBearer is set if the client has offered bearerProtocol.
	offersBearer bool
}

// takeHandshake returns nil unless the request is for a WebSocket. Requests for other protocols, such as h2c, are
// served as ordinary requests, because an upgraded connection would carry requests that the gateway has not checked.
//
// takeHandshake moves a token from the subprotocols to the Authorization header, where the usual rules apply to it.
func takeHandshake(r *http.Request) *handshake {
	offered := headerList(r.Header, protocolHeader)
	r.Header.Del(protocolHeader) // also from other requests, because a proxy in front may have dropped only Upgrade
	if r.Method != http.MethodGet || !upgradesToWebSocket(r.Header) {
		return nil
	}

	h := &handshake{key: r.Header.Get("Sec-Websocket-Key"), origin: r.Header.Get("Origin")}
	for i := 0; i < len(offered); i++ {
		switch {
		case offered[i] != bearerProtocol:
			h.protocols = append(h.protocols, offered[i])
		case i+1 < len(offered):
			i++
			r.Header.Set("Authorization", "Bearer "+offered[i])
		}
	}

	h.offersBearer = slices.Contains(offered, bearerProtocol)
	return h
}

// upgradesToWebSocket reports whether a request or a response switches to WebSocket.
func upgradesToWebSocket(header http.Header) bool {
	isUpgrade := func(option string) bool { return strings.EqualFold(option, "Upgrade") }
	return strings.EqualFold(header.Get("Upgrade"), "websocket") &&
		slices.ContainsFunc(headerList(header, "Connection"), isUpgrade)
}

// headerList returns the elements of a header that is a comma-separated list of tokens.
func headerList(header http.Header, name string) []string {
	return strings.Fields(strings.ReplaceAll(strings.Join(header.Values(name), ","), ",", " "))
}

// checkHandshake rejects a handshake that is malformed, or whose route does not allow WebSockets.
func (c *call) checkHandshake() error {
	switch {
	case c.handshake == nil:
		return nil
	case !c.route.WebSocket:
		return api.NewProblem(api.CodeMalformed,
			"This route does not allow WebSockets. It needs websocket: true in the routes file.")
	case c.handshake.key == "" || c.r.ContentLength != 0 || !c.r.ProtoAtLeast(1, 1):
		return api.NewProblem(api.CodeMalformed,
			"A WebSocket handshake needs HTTP/1.1 and Sec-WebSocket-Key, and has no body.")
	}

	return nil
}

// setHeaders makes the request to the backend a handshake. Unlike other requests, a handshake keeps its origin, because
// some servers, such as Django Channels, reject a handshake without one.
func (h *handshake) setHeaders(header http.Header) {
	header.Set("Connection", "Upgrade")
	header.Set("Upgrade", "websocket")
	if h.origin != "" {
		header.Set("Origin", h.origin)
	}
	if len(h.protocols) > 0 {
		header.Set(protocolHeader, strings.Join(h.protocols, ", "))
	}
}

// errUnexpectedUpgrade means that a backend has switched protocols without accepting a handshake of the client.
var errUnexpectedUpgrade = errors.New("the backend has responded with 101, but has not accepted a WebSocket handshake")

// acceptUpgrade checks and completes a backend's response with the status 101. After that response, the gateway no
// longer sees requests on the connection, so the backend must prove that it speaks WebSocket (RFC 6455, 4.2.2).
func (c *call) acceptUpgrade(header http.Header) error {
	if c.handshake == nil {
		return errUnexpectedUpgrade
	}

	const websocketGUID = "258EAFA5-E914-47DA-95CA-C5AB0DC85B11"
	proof := sha1.Sum([]byte(c.handshake.key + websocketGUID))
	hasProof := header.Get("Sec-Websocket-Accept") == base64.StdEncoding.EncodeToString(proof[:])
	if !hasProof || !upgradesToWebSocket(header) {
		return errUnexpectedUpgrade
	}

	// A browser that has offered subprotocols closes the connection unless the response selects one of them.
	if c.handshake.offersBearer && header.Get(protocolHeader) == "" {
		header.Set(protocolHeader, bearerProtocol)
	}

	c.finishResponseHeader(header) // ReverseProxy writes this response without calling WriteHeader
	return nil
}
