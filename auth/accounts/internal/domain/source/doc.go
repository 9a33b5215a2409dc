// Package source contains the decider for the network addresses from which users try to authenticate. After 20
// consecutive failures, an address must wait between attempts. Failures for all accounts count together. Each source is
// a row in PostgreSQL, whose ID is the HMAC of the address, so no address is stored in clear text.
//
// Events and rejections of each command:
//
//	BeginAttempt     Events: AttemptExpired for each attempt that was not completed within 60 s,
//	                 FailuresForgotten if the last attempt was a day ago, and AttemptBegun.
//	                 Rejections: too_many_attempts while the address must wait, attempt_already_exists.
//	CompleteAttempt  Events: AttemptFailed, AttemptSucceeded, or AttemptWithdrawn, which is not counted.
//	                 Rejections: attempt_not_found, attempt_expired.
//
// An attempt counts as failed while it is not completed, and after it has expired. The time of the next possible
// attempt is in the state (retry_at) and, as seconds from now, at the end of the rejection's message.
package source
