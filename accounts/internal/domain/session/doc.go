// Package session decides about sessions. A login starts a session, refresh tokens that work once each keep it alive,
// and time or a revocation ends it. Each session is a row in PostgreSQL.
//
// The events of each command, by the token that it presents. "−" means that the command is accepted and changes
// nothing.
//
//	                       no session         active                   expired          revoked
//	StartSession           SessionStarted     session_already_started  ← the same       ← the same
//	RefreshSession         session_not_found                           session_expired  session_revoked
//	  the current token                       SessionRefreshed
//	  the last one, ≤ 10 s                    −, token_ciphertext is the answer
//	  any other                               SessionRevoked (reuse)
//	RevokeSession          session_not_found  SessionRevoked           SessionRevoked   −
//	  of another user      session_not_found  session_not_found        ← the same       ← the same
//	CheckSession           session_not_found  −                        session_expired  session_revoked
//
// The service only passes on tokens that it has issued for the session, which it can tell without the row. So any other
// token is an older one, however old.
//
// An accepted command does not imply a new token: callers must check the status in the state.
package session
