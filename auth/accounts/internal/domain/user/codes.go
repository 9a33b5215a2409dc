package user

import "github.com/cqrsflow/cqrsflow/auth/accounts/internal/domain/throttle"

// Codes of rejections, with the commands that they reject. They are part of the API, and their meaning never changes.
const (
	// CodeNotFound: the user does not exist (all commands except RegisterUser). A password attempt can still begin and
	// fail.
	CodeNotFound = "user_not_found"
	// CodeAlreadyRegistered: the user already exists (RegisterUser).
	CodeAlreadyRegistered = "user_already_registered"
	// CodeLocked: the user is locked (all commands except BeginAttempt and those of administrators).
	CodeLocked = "user_locked"

	// CodeTokenInvalid: the token is unknown, or has been used or replaced (ResetPassword, ChangeEmail).
	CodeTokenInvalid = "token_invalid"
	// CodeTokenExpired: the token is known, but has expired (ResetPassword, ChangeEmail).
	CodeTokenExpired = "token_expired"
	// CodeMailSentRecently: a mail was sent less than MailInterval ago, or MaxMailsPerPeriod is reached
	// (RequestPasswordReset, RequestEmailChange).
	CodeMailSentRecently = "mail_sent_recently"

	// CodeTooManyAttempts: no attempt is possible now, because the account is slowed down, out of attempts or locked
	// (BeginAttempt).
	CodeTooManyAttempts = throttle.CodeTooManyAttempts
	// CodeAttemptExists: an attempt with that ID is open (BeginAttempt).
	CodeAttemptExists = "attempt_already_exists"
	// CodeAttemptNotFound: no attempt with that factor and ID is open (CompleteAttempt, ChangePassword).
	CodeAttemptNotFound = "attempt_not_found"
	// CodeAttemptExpired: the attempt took longer than 60 s (CompleteAttempt, ChangePassword).
	CodeAttemptExpired = "attempt_expired"
	// CodeCredentialChanged: the secret was verified against a version that is no longer current (CompleteAttempt,
	// RehashPassword, ChangePassword, ActivateTotp).
	CodeCredentialChanged = "credential_changed"

	// CodeReauthenticationRequired: the authentication is too old, older than the password, or lacks a factor that the
	// user has. This applies to changes of factors and of the e-mail address, and to users who erase their own account.
	// ChangePassword is rejected only if a factor is missing.
	CodeReauthenticationRequired = "reauthentication_required"
	// CodeTotpAlreadyActive: the user has a second factor (BeginTotpEnrolment, ActivateTotp).
	CodeTotpAlreadyActive = "totp_already_active"
	// CodeTotpNotActive: the user has no second factor (attempts with one, RemoveTotp, ReplaceRecoveryCodes).
	CodeTotpNotActive = "totp_not_active"
	// CodeTotpNotEnrolled: there is no TOTP seed (shared secret) to activate (ActivateTotp).
	CodeTotpNotEnrolled = "totp_not_enrolled"
	// CodeTotpEnrolmentExpired: the seed was not activated within EnrolmentTimeout (ActivateTotp).
	CodeTotpEnrolmentExpired = "totp_enrolment_expired"
	// CodeTotpCodeUsed: a code of that time step or a later one was already accepted (CompleteAttempt, ActivateTotp).
	CodeTotpCodeUsed = "totp_code_used"
	// CodeTotpCodeNotCurrent: the time step is too far from the current one (CompleteAttempt, ActivateTotp).
	CodeTotpCodeNotCurrent = "totp_code_not_current"
	// CodeRecoveryCodeInvalid: the user has no such recovery code, or it was used (CompleteAttempt).
	CodeRecoveryCodeInvalid = "recovery_code_invalid"
	// CodeMFARequired: a role of the user requires the second factor (RemoveTotp, unless an operator sends it).
	CodeMFARequired = "mfa_required"
)
