package authn

import "errors"

// Reason is a cause of ErrUnauthenticated that the caller may learn, such as "it has expired". It describes only what
// the caller has sent, and never the state of an account or a session. Other causes are only logged.
type Reason string

// Error implements error.
func (r Reason) Error() string { return string(r) }

// ErrUnknownIssuer means that a Verifier is not responsible for a token. Another Verifier may be.
const ErrUnknownIssuer Reason = "its issuer (iss) is not configured"

// Explain returns a sentence for the caller with the Reason that err wraps. If there is none, it returns fallback.
func Explain(err error, fallback string) string {
	if reason, ok := errors.AsType[Reason](err); ok {
		return "The access token is not accepted: " + string(reason) + "."
	}

	return fallback
}
