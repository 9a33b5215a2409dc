// Package identity lets users register, log in with one or two factors, and manage their account and sessions.
// Administrators manage users. Its Service is an http.Handler for the paths in Paths, to be mounted beside the API.
//
// Users, sessions and the sources of logins are rows in PostgreSQL (accounts/internal/accountdb), and their deciders
// make every decision that must be made once. Passwords are verified here. An attempt to authenticate has four steps:
//
//	take a place for hashing                  so that strangers write no faster than passwords are hashed
//	begin at the user ∥ begin at the source   may be refused: locked, delayed, out of attempts
//	verify                                    against the user's state after the attempt began
//	complete at the user ∥ at the source      names the version that was verified against
//
// A successful attempt is completed at the source after the answer. A session without a second factor starts in
// parallel with the completion at the user.
//
// If only one of the two allows an attempt, the other half ends immediately. An attempt that the account refuses has
// failed for the source. One that the source refuses is withdrawn at the user, so nobody can slow down an owner from an
// address that is itself blocked. If PostgreSQL does not answer, both halves are withdrawn: nothing was verified, and
// an outage must not lock anybody out. Once begun, an attempt continues even if the client goes away.
//
// Attempts at addresses without an account take the same path, with a row of their own, and a hash that no password
// matches.
//
// A registration stores nothing until its link has been followed. Nobody can prepare an account for somebody else's
// address.
//
// Of an access token, only the signature is trusted. Every request of a user reads the current state of the session and
// of the user.
package identity
