// Package identity lets users register, log in with one or two factors, and manage their account and sessions.
// Administrators manage users. Its Service is an http.Handler for the paths in Paths, to be mounted beside the API.
// Users, sessions and login sources (network addresses) are rows in PostgreSQL (auth/accounts/internal/accountdb).
// Their deciders make every decision that must be serialized. This package verifies passwords.
//
// An authentication attempt takes five steps:
//
//  1. Wait for a hashing slot, so that unauthenticated clients cannot cause writes faster than passwords are hashed.
//  2. Begin the attempt at the user, who can reject it because of a lock, a delay, or too many failures.
//  3. Unless the device is known to this user, begin the attempt at its sources, which can impose a delay.
//  4. Verify the secret against the user's state from step 2.
//  5. Complete the attempt at the user, naming the credential version that was verified.
//
// The user comes before the sources, because only the user can tell, under its lock, whether the device is known. After
// the response, a successful attempt clears the sources' failures for the same account and factor. A session without a
// second factor starts in parallel with step 5.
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
//
// # Mails
//
//   - The language is part of the account. A request's Accept-Language counts only for a registration, because
//     operators and strangers cause most other mails.
//   - A notice of a change is a row that the change's transaction writes, because nobody would request it again. It
//     expires after three days, because it can contain the address of a deleted account.
//   - A mail with a link is not stored, because the link grants access. It can be lost unnoticed, so a user can request
//     it again. A new reset token leaves the earlier ones valid, because a stranger could otherwise invalidate each
//     link.
//   - Addresses that differ only in a +tag or in dots share a limit, because they usually reach the same mailbox. A
//     stranger who uses up that limit can prevent a registration or a change of address, but no password reset.
//
// # Imported accounts
//
// An import skips existing accounts, so a repetition needs no record of progress. Each line must have an ID, by which a
// repetition recognizes erased users, of whom nothing else remains.
//
// While imported hashes exist, a failed login waits, outside the hashing slots, until twice the measured duration of
// the slowest kind of hash has passed. Load that more than doubles that duration makes imported accounts recognizable
// again. Computing one hash of every stored kind would hide them under any load, but would let each guess use ten or
// more times as much CPU time.
package identity
