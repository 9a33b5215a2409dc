// Package identity lets users register, log in with one or two factors, and manage their account and sessions.
// Administrators manage users. Its Service is an http.Handler for the paths in Paths, to be mounted beside the API.
// Users, sessions and login sources (network addresses) are rows in PostgreSQL (auth/accounts/internal/accountdb).
// Their deciders make every decision that must be serialized. This package verifies passwords.
//
// An authentication attempt has two halves: it is recorded once in the user's row and once in the source's row. It
// takes four steps:
//
//  1. Wait for a hashing slot, so that unauthenticated clients cannot cause writes faster than passwords are hashed.
//  2. Begin the attempt at the user and at the source, in parallel. Either can reject the attempt, because of a lock, a
//     delay, or too many failures.
//  3. Verify the secret against the user's state from step 2.
//  4. Complete the attempt at the user and at the source, in parallel, naming the credential version that was verified.
//
// A successful attempt is completed at the source after the response. A session without a second factor starts in
// parallel with the completion at the user.
//
// If only one half is allowed to begin, that half ends immediately. An attempt that the account rejects counts as a
// failure of the source. An attempt that the source rejects is withdrawn at the user, so that a blocked address cannot
// slow down the owner of an account. If PostgreSQL is unavailable, both halves are withdrawn: nothing was verified, and
// an outage must not lock users out. Once begun, an attempt continues even if the client disconnects.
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
