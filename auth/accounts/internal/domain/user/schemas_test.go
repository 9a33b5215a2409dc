package user_test

import (
	"bytes"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	sessionv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/session/v1"
	sourcev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/source/v1"
	typev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/type/v1"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
)

// sampleHash returns 32 recognisable bytes.
func sampleHash(c byte) []byte { return bytes.Repeat([]byte{c}, 32) }

func hours(n int) *durationpb.Duration { return durationpb.New(time.Duration(n) * time.Hour) }

// fieldErrors returns errors for pairs of field and message.
func fieldErrors(pairs ...string) []event.FieldError {
	var errs []event.FieldError
	for pair := range slices.Chunk(pairs, 2) {
		errs = append(errs, event.FieldError{Field: pair[0], Message: pair[1]})
	}

	return errs
}

// samples returns a valid command of each type that has rules.
func samples() []proto.Message {
	noon := timestamppb.New(time.Date(2026, 5, 1, 12, 0, 0, 0, time.UTC))
	origin := &typev1.Origin{
		Source: sampleHash('s'), Device: sampleHash('d'), DeviceLabel: "Firefox",
		Session: "session-1",
	}
	who := &typev1.Authentication{Session: "session-1", AuthenticatedAt: noon, Methods: []string{"password", "totp"}}
	codes := [][]byte{sampleHash('1'), sampleHash('2')}
	return []proto.Message{
		&sourcev1.BeginAttempt{Attempt: "attempt-1", Target: sampleHash('t')},
		&sourcev1.WithdrawAttempt{Attempt: "attempt-1"},
		&sourcev1.ClearFailures{Target: sampleHash('t')},
		&sessionv1.StartSession{
			User:            "user-1",
			Methods:         []string{"password"},
			AuthenticatedAt: noon,
			Token:           sampleHash('p'),
			Lifetime:        hours(24),
			Idle:            hours(1),
			Origin:          origin,
		},
		&sessionv1.RefreshSession{
			Rotation: &sessionv1.Rotation{
				Presented:           sampleHash('p'),
				Successor:           sampleHash('n'),
				SuccessorCiphertext: []byte("sealed"),
			},
			Origin: origin,
		},
		&sessionv1.RevokeSession{Reason: "logout", User: "user-1", Origin: origin},
		&userv1.RegisterUser{
			Email:      "ann@example.org",
			Name:       "Ann",
			Credential: "argon2id",
			Roles:      []string{"customer"},
			Origin:     origin,
		},
		&userv1.BeginAttempt{Attempt: "attempt-1", Factor: "password", Origin: origin},
		&userv1.CompleteAttempt{
			Attempt:           "attempt-1",
			Factor:            "totp",
			CredentialVersion: 1,
			Result:            "succeeded",
			TotpStep:          28_577_520,
			Origin:            origin,
		},
		&userv1.RehashPassword{Credential: "argon2id", CredentialVersion: 1},
		&userv1.ChangePassword{
			Attempt:           "attempt-1",
			CredentialVersion: 1,
			Credential:        "argon2id",
			Authentication:    who,
			Origin:            origin,
		},
		&userv1.RequestPasswordReset{Token: sampleHash('t'), ValidFor: hours(1), Origin: origin},
		&userv1.ResetPassword{Token: sampleHash('t'), Credential: "argon2id", Origin: origin},
		&userv1.BeginTotpEnrolment{Seed: "seed", Authentication: who, Origin: origin},
		&userv1.ActivateTotp{
			SecondFactorVersion: 1,
			TotpStep:            28_577_520,
			RecoveryCodes:       codes,
			Authentication:      who,
			Origin:              origin,
		},
		&userv1.RemoveTotp{Authentication: who, Origin: origin},
		&userv1.ReplaceRecoveryCodes{RecoveryCodes: codes, Authentication: who, Origin: origin},
		&userv1.RememberDevice{Device: sampleHash('d'), Label: "Firefox"},
		&userv1.SetRoles{Roles: []string{"clerk", "customer"}},
		&userv1.LockUser{Reason: "reported_stolen"},
		&userv1.RenameUser{Name: "Ann"},
		&userv1.SetLanguage{Language: "de"},
		&userv1.RequestEmailChange{
			Email:          "ann@example.net",
			Token:          sampleHash('t'),
			ValidFor:       hours(24),
			Authentication: who,
			Origin:         origin,
		},
		&userv1.ChangeEmail{Token: sampleHash('t'), Origin: origin},
	}
}

// sampleOf returns the sample of M after applying a change.
func sampleOf[M proto.Message](change func(M)) proto.Message {
	for _, m := range samples() {
		if m, ok := m.(M); ok {
			change(m)
			return m
		}
	}

	panic("no such sample")
}

// The samples are valid, so each case of TestValidate sees only the errors that its change causes.
func TestSamplesAreValid(t *testing.T) {
	for _, m := range samples() {
		if errs := codec.Validate(m); errs != nil {
			t.Errorf("%s: %v", m.ProtoReflect().Descriptor().FullName(), errs)
		}
	}
}

func TestValidate(t *testing.T) {
	const (
		streamID  = "must be 1 to 128 of the characters A-Z a-z 0-9 . _ : -"
		attemptID = "must be 1 to 64 of the characters A-Z a-z 0-9 . _ : -"
		proof     = "a successful totp attempt requires totp_step, a successful recovery_code attempt requires " +
			"recovery_code, and neither is allowed otherwise"
		word    = "must be a word such as reported_stolen: 1 to 64 of the characters a-z 0-9 _"
		hashed  = "must be 32 bytes"
		factors = "must be in list [password, totp, recovery_code]"
	)
	for _, tt := range []struct {
		name    string
		message proto.Message
		want    []event.FieldError
	}{
		{"attempt without ID", &sourcev1.WithdrawAttempt{}, fieldErrors("attempt", attemptID)},
		{
			"attempt with a long ID",
			&sourcev1.BeginAttempt{Attempt: strings.Repeat("a", 65), Target: sampleHash('t')},
			fieldErrors("attempt", attemptID),
		},
		{"attempt without a target", &sourcev1.BeginAttempt{Attempt: "a"}, fieldErrors("target", hashed)},

		{
			"session of a year",
			sampleOf(func(m *sessionv1.StartSession) {
				m.Lifetime = hours(8760)
				m.Idle = hours(8760)
				m.Origin = nil
			}),
			nil,
		},
		{
			"session of a second more",
			sampleOf(func(m *sessionv1.StartSession) { m.Lifetime.Seconds = 8760*3600 + 1 }),
			fieldErrors("lifetime", "must be greater than 0s and at most 31536000s"),
		},
		{
			"session of no time",
			sampleOf(func(m *sessionv1.StartSession) { m.Lifetime = &durationpb.Duration{} }),
			fieldErrors("lifetime", "must be greater than 0s and at most 31536000s"),
		},
		{
			"idle for a second more than a year",
			sampleOf(func(m *sessionv1.StartSession) { m.Idle.Seconds = 8760*3600 + 1 }),
			fieldErrors("idle", "must be greater than 0s and at most 31536000s"),
		},
		{
			"session of nobody, without methods or token", sampleOf(func(m *sessionv1.StartSession) {
				m.User = ""
				m.Methods = nil
				m.Token = nil
				m.AuthenticatedAt = nil
			}),
			fieldErrors("user", streamID, "methods", "must not be empty", "authenticatedAt", "is required",
				"token", hashed),
		},
		{
			"session by a wink",
			sampleOf(func(m *sessionv1.StartSession) { m.Methods = []string{"wink"} }),
			fieldErrors("methods[0]", factors),
		},
		{
			"session by a password twice",
			sampleOf(func(m *sessionv1.StartSession) { m.Methods = []string{"password", "password"} }),
			fieldErrors("methods", "repeated value must contain unique items"),
		},
		{
			"a token in clear",
			sampleOf(func(m *sessionv1.RefreshSession) { m.Rotation.Presented = []byte("secret") }),
			fieldErrors("rotation.presented", hashed),
		},
		{
			"no successor", sampleOf(func(m *sessionv1.RefreshSession) {
				m.Rotation.Successor = nil
				m.Rotation.SuccessorCiphertext = nil
			}),
			fieldErrors("rotation.successor", hashed, "rotation.successorCiphertext", "must be at least 1 bytes"),
		},
		{"no rotation", &sessionv1.RefreshSession{}, fieldErrors("rotation", "is required")},
		{"revoked for anybody", sampleOf(func(m *sessionv1.RevokeSession) { m.User, m.Origin = "", nil }), nil},
		{
			"revoked for a bad user",
			sampleOf(func(m *sessionv1.RevokeSession) { m.User = "a b" }),
			fieldErrors("user", "must be at most 128 of the characters A-Z a-z 0-9 . _ : -"),
		},

		{
			"an address in clear",
			sampleOf(func(m *userv1.BeginAttempt) { m.Origin.Source = []byte("192.0.2.1") }),
			fieldErrors("origin.source", hashed),
		},
		{
			"a device's token in clear",
			sampleOf(func(m *userv1.BeginAttempt) { m.Origin.Device = []byte("token") }),
			fieldErrors("origin.device", hashed),
		},
		{
			"an origin of which nothing is known",
			sampleOf(func(m *userv1.BeginAttempt) { m.Origin = &typev1.Origin{} }),
			nil,
		},
		{
			"a bad session",
			sampleOf(func(m *userv1.BeginAttempt) { m.Origin.Session = "a/b" }),
			fieldErrors("origin.session", "must be at most 128 of the characters A-Z a-z 0-9 . _ : -"),
		},
		{
			"a role twice",
			sampleOf(func(m *userv1.SetRoles) { m.Roles = []string{"clerk", "clerk"} }),
			fieldErrors("roles", "repeated value must contain unique items"),
		},
		{"no role", &userv1.SetRoles{}, nil},
		{
			"totp that succeeded without a step",
			sampleOf(func(m *userv1.CompleteAttempt) { m.TotpStep = 0 }),
			fieldErrors("", proof),
		},
		{
			"totp that failed with a step",
			sampleOf(func(m *userv1.CompleteAttempt) { m.Result = "failed" }),
			fieldErrors("", proof),
		},
		{
			"a password with a step",
			sampleOf(func(m *userv1.CompleteAttempt) { m.Factor = "password" }),
			fieldErrors("", proof),
		},
		{
			"a recovery code that is none",
			sampleOf(func(m *userv1.CompleteAttempt) { m.Factor, m.TotpStep = "recovery_code", 0 }),
			fieldErrors("", proof),
		},
		{"a recovery code", sampleOf(func(m *userv1.CompleteAttempt) {
			m.Factor = "recovery_code"
			m.TotpStep = 0
			m.RecoveryCode = sampleHash('1')
		}), nil},
		{"a password", sampleOf(func(m *userv1.CompleteAttempt) { m.Factor, m.TotpStep = "password", 0 }), nil},
		{
			"a version below nothing",
			sampleOf(func(m *userv1.CompleteAttempt) { m.CredentialVersion = -1 }),
			fieldErrors("credentialVersion", "must be at least 0"),
		},
		{
			"the same of no version",
			&userv1.RehashPassword{Credential: "x"},
			fieldErrors("credentialVersion", "must be greater than 0"),
		},
		{
			"a change to a large password",
			sampleOf(func(m *userv1.ChangePassword) { m.Credential = strings.Repeat("x", 4097) }),
			fieldErrors("credential", "must be at most 4096 characters"),
		},
		{
			"a reset that holds for more than an hour",
			sampleOf(func(m *userv1.RequestPasswordReset) { m.ValidFor.Nanos = 1 }),
			fieldErrors("validFor", "must be greater than 0s and at most 3600s"),
		},
		{
			"a reset with nothing",
			&userv1.ResetPassword{},
			fieldErrors("token", hashed, "credential", "must not be empty"),
		},
		{
			"an enrolment of no seed by nobody",
			&userv1.BeginTotpEnrolment{},
			fieldErrors("seed", "must not be empty", "authentication", "is required"),
		},
		{
			"an activation without recovery codes",
			sampleOf(func(m *userv1.ActivateTotp) { m.RecoveryCodes = nil }),
			fieldErrors("recoveryCodes", "must not be empty"),
		},
		{
			"recovery codes in clear",
			sampleOf(func(m *userv1.ReplaceRecoveryCodes) { m.RecoveryCodes = [][]byte{[]byte("code")} }),
			fieldErrors("recoveryCodes[0]", hashed),
		},
		{
			"a removal by a session that is none",
			sampleOf(func(m *userv1.RemoveTotp) { m.Authentication = &typev1.Authentication{} }),
			fieldErrors("authentication.session", streamID, "authentication.authenticatedAt", "is required",
				"authentication.methods", "must not be empty"),
		},
		{"no device", &userv1.RememberDevice{}, fieldErrors("device", hashed)},
		{"a lock with a sentence", &userv1.LockUser{Reason: "Ann called."}, fieldErrors("reason", word)},
		{"a lock without a reason", &userv1.LockUser{}, fieldErrors("reason", word)},
		{
			"reset for a second",
			&userv1.RequestPasswordReset{Token: sampleHash('t'), ValidFor: durationpb.New(time.Second)},
			nil,
		},
	} {
		if diff := cmp.Diff(tt.want, codec.Validate(tt.message)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", tt.name, diff)
		}
	}
}
