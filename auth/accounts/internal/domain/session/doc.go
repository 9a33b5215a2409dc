// Package session contains the decider for sessions. A login starts a session, rotating refresh tokens keep it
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
//	  the last one, later                     SessionRefreshed, which invalidates the current token
//	  any other                               SessionRevoked (reuse)
//	RevokeSession          session_not_found  SessionRevoked           SessionRevoked   −
//	  of another user      session_not_found  session_not_found        ← the same       ← the same
//	CheckSession           session_not_found  −                        session_expired  session_revoked
//
// Before the identity service sends RefreshSession, it checks a MAC which proves that the token was issued for this
// session. "Any other" token is therefore always an invalidated token of the same session.
//
// RefreshSession is also accepted when it revokes the session. Callers must therefore check the status in the state
// before they return a new token.
//
// # Why the last token stays valid
//
// A reused refresh token ends its session (RFC 9700, 4.14.2). But a phone will eventually lose a response, and come
// back hours later with the old token. So the last token is accepted until its successor has been presented. Using the
// access token of the response does not count, because requests only read the session.
//
// Within 10 seconds, a retry gets the same successor, because browser tabs present one token at the same time, and
// store their responses in any order. A later retry gets a new one. Otherwise, a thief and the owner could take turns,
// and neither would ever present an invalid token.
//
// In exchange, a thief with the last token can use the session until the owner refreshes next. And a request that
// arrives more than 10 seconds after its own retry invalidates the token that the client has stored.
//
// The MAC lets a row store only two hashes, however often it is refreshed. An old key of identity.keys must therefore
// stay for the idle time of sessions, because it verifies the tokens of idle clients.
package session
