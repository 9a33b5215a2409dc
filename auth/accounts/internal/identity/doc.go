// Package identity lets users register, log in with one or two factors, and manage their account and sessions.
// Administrators manage users. Its Service is an http.Handler for the paths in Paths, to be mounted beside the API.
// Users, sessions and login sources (network addresses) are rows in PostgreSQL (auth/accounts/internal/accountdb).
// Their deciders make every decision that must be serialized. This package verifies passwords.
//
// An authentication attempt takes five steps (docs/adr/0126):
//
//  1. Wait for a hashing slot, so that unauthenticated clients cannot cause writes faster than passwords are hashed.
//  2. Begin the attempt at the user, who can reject it because of a lock, a delay, or too many failures.
//  3. Unless the device is known to this user, begin the attempt at its sources, which can impose a delay.
//  4. Verify the secret against the user's state from step 2.
//  5. Complete the attempt at the user, naming the credential version that was verified.
//
// After the response, a successful attempt clears the sources' failures for the same account and factor. A session
// without a second factor starts in parallel with step 5.
//
// An attempt in which nothing was verified counts nowhere. If a source rejects it, it is withdrawn at the user, so that
// a blocked address cannot slow down the owner of an account. It is also withdrawn if PostgreSQL is unavailable,
// because an outage must not lock users out. Once begun, an attempt continues even if the client disconnects.
//
// Attempts for e-mail addresses without an account take the same code path. They use a separate row, and a hash that no
// password matches.
//
// A registration stores nothing until its link has been followed, so an attacker cannot prepare an account for another
// person's address.
//
// A valid signature on an access token is not enough. Every request of a user also reads the current state of
// the session and of the user.
package identity
