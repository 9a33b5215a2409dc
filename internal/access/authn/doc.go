// Package authn identifies the callers of requests, with or without a gateway. A Chain tries each configured method.
package authn
