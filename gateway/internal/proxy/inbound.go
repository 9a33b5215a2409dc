package proxy

import (
	"net/http"
	"net/textproto"
	"slices"
	"strings"
)

// publicRequestHeaders are the Cqrs-* headers that clients may send. Backends trust all other Cqrs-* headers.
var publicRequestHeaders = map[string]bool{
	"Cqrs-After":    true,
	"Cqrs-Await":    true,
	"Cqrs-By":       true,
	"Cqrs-Metadata": true,
	"Cqrs-Wait-For": true,
	"Cqrs-Unit":     true,
}

// publicResponseHeaders are the Cqrs-* headers of responses that clients may see.
var publicResponseHeaders = map[string]bool{"Cqrs-Position": true, "Cqrs-Stale": true, "Cqrs-Trace-Id": true}

// internalHeader reports whether a client's header must be removed. A backend would assume that the gateway has set
// such a header, or the header applies only to the client's connection.
func internalHeader(name string) bool {
	switch name {
	case "Forwarded", "X-Real-Ip", "True-Client-Ip", "Cf-Connecting-Ip", "X-Client-Ip", "X-Cluster-Client-Ip", "Via",
		"X-Original-Url", "X-Rewrite-Url", "X-Http-Method-Override", "X-Http-Method", "X-Method-Override",
		"X-Original-Uri", "X-Original-Host", "X-Original-Method", "X-Original-Forwarded-For", "X-Script-Name",
		"X-Scheme", "Connection", "Upgrade", "Http2-Settings", "Proxy", "Traceparent", "X-Request-Id":
		return true
	}

	isSetByProxies := strings.HasPrefix(name, "X-Forwarded-") || strings.HasPrefix(name, "X-User-") ||
		strings.HasPrefix(name, "X-Auth-")
	isPrivate := strings.HasPrefix(name, "Cqrs-") && !publicRequestHeaders[name]
	// Some servers treat underscores as dashes, so Cqrs_Tenant could pass for Cqrs-Tenant.
	hasUnderscore := strings.IndexByte(name, '_') >= 0
	return isSetByProxies || identityHeader(name) || isPrivate || hasUnderscore
}

// identityHeader reports whether authenticating proxies conventionally name the user in the header. A service that has
// run behind such a proxy may still trust it.
func identityHeader(name string) bool {
	prefixes := []string{
		"Remote-", "X-Remote-", "X-Webauth-", "X-Authenticated-", "X-Consumer-", "X-Amzn-Oidc-",
		"X-Goog-Authenticated-User-", "X-Ms-Client-Principal",
	}
	hasPrefix := slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
	return hasPrefix || slices.Contains([]string{"X-User", "X-Username", "X-Userinfo", "X-Email"}, name)
}

// webhookHeader reports whether a public route gets a header even if the header is internal. Providers put their
// signatures into headers such as X-Auth-Signature and webhook_signature, and the backend of a public route does not
// take the caller from any header.
func webhookHeader(name string) bool {
	withDashes := textproto.CanonicalMIMEHeaderKey(strings.ReplaceAll(name, "_", "-"))
	return strings.HasPrefix(withDashes, "X-Auth-") || strings.HasPrefix(withDashes, "X-User-") ||
		!internalHeader(withDashes)
}

// removeInternalRequestHeaders removes the headers that a client must not send to backends. net/http has already
// converted valid names to their canonical form. Any other name is removed, because the checks would not recognize it.
func removeInternalRequestHeaders(h http.Header, isPublicRoute bool) {
	for name := range h {
		isKept := isPublicRoute && webhookHeader(name)
		if internalHeader(name) && !isKept || name != textproto.CanonicalMIMEHeaderKey(name) {
			delete(h, name)
		}
	}
}
