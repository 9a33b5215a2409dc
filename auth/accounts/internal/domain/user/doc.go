// Package user contains the decider for user accounts. The state holds the user's personal data, and every part of
// authentication whose decisions must be serialized: attempts, passwords, second factors, locks and erasure. Each user
// is a row in PostgreSQL, which auth/accounts/internal/accountdb locks during a decision. The identity service verifies
// passwords and creates secrets. This package sees only hashes, ciphertext and results.
//
// Below are the events and rejections of each command, by status. "−" means that the command is accepted and changes
// nothing. Unless stated otherwise, every command is rejected with user_not_found if the user does not exist, and with
// user_locked if the user is locked.
//
//	RegisterUser          UserRegistered if the user does not exist; user_already_registered
//	BeginAttempt          AttemptBegun, after an AttemptExpired for each attempt that was not completed
//	                      within 60 s; too_many_attempts while slowed down, out of attempts or locked;
//	                      attempt_already_exists; totp_not_active. Accepted if the user does not exist
//	CompleteAttempt       AttemptFailed or AttemptSucceeded; credential_changed, attempt_not_found,
//	                      attempt_expired, totp_code_used, totp_code_not_current, recovery_code_invalid.
//	                      A failure is accepted if the user does not exist
//	                      withdrawn: AttemptWithdrawn in every status; attempt_not_found, attempt_expired
//	RehashPassword        PasswordRehashed; credential_changed
//	ChangePassword        AttemptSucceeded, PasswordChanged; rejected like CompleteAttempt;
//	                      reauthentication_required in a session without the second factor that the user has
//	RequestPasswordReset  PasswordResetRequested; mail_sent_recently for a minute, and from an unknown device after
//	                      three requests in 15 minutes; − with a pending token
//	ResetPassword         PasswordReset; token_invalid, token_expired
//	BeginTotpEnrolment    TotpEnrolmentBegun; reauthentication_required, totp_already_active
//	ActivateTotp          TotpActivated; reauthentication_required, totp_not_enrolled, totp_already_active,
//	                      totp_enrolment_expired, credential_changed, totp_code_used, totp_code_not_current
//	RemoveTotp            TotpRemoved; reauthentication_required, totp_not_active, mfa_required
//	                      operator (a command without an authentication): UserLocked, TotpRemoved, UserUnlocked,
//	                      which ends all sessions; locked: only TotpRemoved; totp_not_active
//	ReplaceRecoveryCodes  RecoveryCodesReplaced; reauthentication_required, totp_not_active
//	RememberDevice        DeviceRemembered; − if it is known by that label
//	SetRoles              RolesSet, also if locked; − if they are the same
//	LockUser              UserLocked; − if locked
//	UnlockUser            UserUnlocked if locked or if attempts have failed, otherwise −
//	RenameUser            UserRenamed
//	SetLanguage           LanguageSet
//	RequestEmailChange    EmailChangeRequested; reauthentication_required, mail_sent_recently
//	ChangeEmail           EmailChanged; token_invalid, token_expired; − with the token that has changed it
//	ForgetUser            UserErased, also if locked; nothing is left of the state
//	                      by the users themselves: reauthentication_required, and not if locked
//	CheckUser             −
//
// # Attempts
//
// A service verifies the secret between BeginAttempt and CompleteAttempt, against the state after BeginAttempt. Open
// and expired attempts count as failed, so guessing in parallel gains nothing. Failures are counted separately for the
// password and for the second factor, which includes recovery codes. A success only clears the failures of its own
// factor. An attempt is withdrawn if nothing could be verified, and then does not count.
//
// A password from a known device is not delayed. A device is known if the user has logged in from it, and fewer than
// MaxDeviceFailures attempts from it have failed since. A success from another device does not reset that count.
//
// The time of the next possible attempt is in the retry_at field of the factor's counter (userv1.Guard). The
// rejection's message ends with the number of seconds until then. If the user is locked or out of attempts, the message
// states 900 s even when retry_at has passed. UnlockUser clears the failures of both factors. A password reset clears
// only the failures of the password.
//
// The credential version changes when the password changes. RehashPassword stores a new hash of the same password, so
// it keeps the version.
//
// # Unknown accounts
//
// Attempts at an account that does not exist are counted in a state without a status, with the same delays and the same
// ceiling. Responses therefore do not reveal whether an account exists.
package user
