// Package source contains the decider for the network addresses from which users try to authenticate. An address is
// slowed down from its 20th consecutive failure on, whichever accounts were tried. Each source is a row in PostgreSQL,
// whose ID is the HMAC of the address, so no address is stored in clear text.
//
// Events and rejections of each command:
//
//	BeginAttempt     AttemptBegun, after an AttemptExpired for each attempt that was not completed within
//	                 60 s, and FailuresForgotten if the last attempt was a day ago;
//	                 too_many_attempts while slowed down, attempt_already_exists
//	CompleteAttempt  AttemptFailed, AttemptSucceeded, or AttemptWithdrawn, which is not counted;
//	                 attempt_not_found, attempt_expired
//
// Open and expired attempts count as failed. The time of the next possible attempt is in the state (retry_at) and, as
// seconds from now, at the end of the rejection's message.
package source
