// Package source contains the decider for the network addresses from which users try to authenticate. It limits
// password spraying, in which an attacker tries a few passwords on many accounts (docs/adr/0126). Each source is a row
// in PostgreSQL, whose ID is the HMAC of the address, so no address is stored in clear text.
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
package source
