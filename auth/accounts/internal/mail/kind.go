package mail

import (
	"slices"
	"time"
)

// Kind is the occasion of a mail. Its value is the first part of the file names of its templates.
type Kind string

// The mails with a link that grants access for a limited time.
const (
	// Register lets a new user confirm the address.
	Register Kind = "register"
	// ChangeAddress lets an existing user confirm a new address.
	ChangeAddress Kind = "change-address"
	// ResetPassword lets a user choose a new password.
	ResetPassword Kind = "reset-password"
)

// AddressTaken is sent instead of Register or ChangeAddress if the address already has an account, so that only the
// owner of the address learns that the account exists.
const AddressTaken Kind = "address-taken"

// The mails that report a change of an account, because only its owner can recognise an unauthorised change.
const (
	PasswordChanged       Kind = "password-changed"
	PasswordReplaced      Kind = "password-replaced"
	SecondFactorSetUp     Kind = "second-factor-set-up"
	SecondFactorRemoved   Kind = "second-factor-removed"
	RecoveryCodesReplaced Kind = "recovery-codes-replaced"
	RecoveryCodeUsed      Kind = "recovery-code-used"
	AddressChanged        Kind = "address-changed"
	AccountDeleted        Kind = "account-deleted"
)

var kinds = []Kind{
	Register, ChangeAddress, ResetPassword, AddressTaken, PasswordChanged, PasswordReplaced, SecondFactorSetUp,
	SecondFactorRemoved, RecoveryCodesReplaced, RecoveryCodeUsed, AddressChanged, AccountDeleted,
}

// Kinds returns all kinds of mails.
func Kinds() []Kind { return slices.Clone(kinds) }

const (
	// ConfirmationLifetime is how long the links of Register and ChangeAddress are valid.
	ConfirmationLifetime = 24 * time.Hour
	// ResetLifetime is how long the link of ResetPassword is valid.
	ResetLifetime = 30 * time.Minute
)

func (k Kind) hasLink() bool { return k == Register || k == ChangeAddress || k == ResetPassword }

// variables returns the values that the templates of this kind can use. None of them is text that a user has entered.
// Otherwise, an attacker could send messages to other people by registering with their addresses.
func (k Kind) variables(product, link string) map[string]any {
	switch {
	case k == ResetPassword:
		return map[string]any{"Product": product, "Link": link, "Minutes": int(ResetLifetime.Minutes())}
	case k.hasLink():
		return map[string]any{"Product": product, "Link": link, "Hours": int(ConfirmationLifetime.Hours())}
	}

	return map[string]any{"Product": product}
}
