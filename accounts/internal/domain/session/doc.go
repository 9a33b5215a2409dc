// Package session contains the decider for sessions. A login starts a session, single-use refresh tokens keep it
// active, and expiry or revocation ends it. Each session is a row in PostgreSQL.
//
// The table shows the result of each command by session status and presented token. "−" means that the command is
// accepted and changes nothing.
//
//	                       no session         active                   expired          revoked
//	StartSession           SessionStarted     session_already_started  ← the same       ← the same
//	RefreshSession         session_not_found                           session_expired  session_revoked
//	  the current token                       SessionRefreshed
//	  the last one, ≤ 10 s                    −, token_ciphertext is the response
//	  any other                               SessionRevoked (reuse)
//	RevokeSession          session_not_found  SessionRevoked           SessionRevoked   −
//	  of another user      session_not_found  session_not_found        ← the same       ← the same
//	CheckSession           session_not_found  −                        session_expired  session_revoked
//
// The service passes on only tokens that it has issued for the session, and it verifies that without reading the row.
// "Any other" token is therefore always an older token of the same session.
//
// An accepted command does not imply a new token: callers must check the status in the state.
package session
