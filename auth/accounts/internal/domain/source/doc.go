// Package source contains the decider for the network addresses from which users try to authenticate. It limits
// password spraying, in which an attacker tries a few passwords on many accounts. Each source is a row in PostgreSQL,
// whose ID is the HMAC of the address, so no address is stored in clear text.
//
// Every attempt has a target, which is one factor of one account. An attempt counts as failed from its beginning, so
// guessing in parallel gains nothing. Only three things end that: the attempt is withdrawn, the correct secret is given
// for the same target, or a day passes. Nothing that attackers do with their own accounts affects the failures for
// other accounts.
//
// Events and rejections of each command ("−" means that the command is accepted and changes nothing):
//
//	BeginAttempt     AttemptBegun, after FailuresExpired if there are failures that are a day old;
//	                 too_many_attempts while the source must wait
//	WithdrawAttempt  AttemptWithdrawn; − if the attempt does not count
//	ClearFailures    FailuresCleared; − if the target has no failures
//
// The message of the rejection ends with the number of seconds until the next possible attempt.
//
// # Reasons
//
//   - At most four failures for one target count, because the account delays further attempts itself. So a device that
//     repeats an old password does not block everyone at its address.
//   - A known device is counted in its account's row instead, like OWASP's device cookies. After ten consecutive
//     failures, it is treated as unknown. A password reset makes its browser known, and removes the other known
//     devices, which may repeat the old password.
//   - An IPv6 address is counted twice: in its /64, and with ten times the allowance in its /48.
//   - The gateway's limit "guesses" still counts every login of an address, because only the account can verify a
//     cookie. A signed cookie would not help, because each login to an attacker's own account creates another one.
//   - A repeated wrong password counts each time. Counting it once would need stored hashes of wrong passwords, which
//     are often old passwords or close to the correct one.
package source
