package identity

// This file contains the request bodies and small response bodies. Other response types are next to their handlers.

// NewUserForm creates an account with the token from a registration's mail.
type NewUserForm struct {
	Token    string `json:"token"`
	Name     string `json:"name" doc:"1 to 200 characters."`
	Password string `json:"password" doc:"At least 15 characters."`
}

// LoginForm is the first factor of a login.
type LoginForm struct {
	Email    string `json:"email"`
	Password string `json:"password"`
}

// MFAForm is the second factor of a login.
type MFAForm struct {
	Challenge string `json:"challenge" doc:"The challenge from the login response. It is valid for five minutes."`
	Code      string `json:"code" doc:"A code from the authenticator app, or a recovery code. Each works once."`
}

// Challenge is the response to a correct password if the user has a second factor.
type Challenge struct {
	MFARequired bool     `json:"mfaRequired"`
	Challenge   string   `json:"challenge"`
	Methods     []string `json:"methods" nullable:"false"`
}

// LoginResponse documents the response to a login, which is either Tokens or a Challenge.
type LoginResponse struct {
	AccessToken  string   `json:"accessToken,omitempty"`
	TokenType    string   `json:"tokenType,omitempty"`
	ExpiresIn    int      `json:"expiresIn,omitempty" doc:"Lifetime of the access token, in seconds."`
	RefreshToken string   `json:"refreshToken,omitempty"`
	MFARequired  bool     `json:"mfaRequired,omitempty" doc:"The user has a second factor, so there is no token yet."`
	Challenge    string   `json:"challenge,omitempty"`
	Methods      []string `json:"methods,omitempty" nullable:"false"`
}

// RefreshForm requests new tokens.
type RefreshForm struct {
	RefreshToken string `json:"refreshToken"`
}

// TokenForm is a token from a mail.
type TokenForm struct {
	Token string `json:"token"`
}

// EmailForm is an e-mail address.
type EmailForm struct {
	Email string `json:"email"`
}

// NameForm is a new name.
type NameForm struct {
	Name string `json:"name" doc:"1 to 200 characters."`
}

// LanguageForm is a new language for the user's mails.
type LanguageForm struct {
	Language string `json:"language" doc:"A language tag (BCP 47), such as de or pt-BR."`
}

// CodeForm is a code from an authenticator app.
type CodeForm struct {
	Code string `json:"code"`
}

// PasswordForm changes the password.
type PasswordForm struct {
	Current string `json:"current"`
	New     string `json:"new" doc:"At least 15 characters, or 8 for users with a second factor that a role requires."`
}

// NewPasswordForm replaces a forgotten password.
type NewPasswordForm struct {
	Token string `json:"token"`
	New   string `json:"new"`
}

// RolesForm contains the new roles of a user.
type RolesForm struct {
	Roles []string `json:"roles" nullable:"false" doc:"admin, auditor, clerk, customer, and those of the setting identity.roles. An empty list removes all roles."`
}

// ReasonForm is the reason for locking a user.
type ReasonForm struct {
	Reason string `json:"reason" doc:"A word such as reported_stolen."`
}

// Enrolment is a second factor that is yet to be activated.
type Enrolment struct {
	URI    string `json:"uri" doc:"URI to show as a QR code."`
	Secret string `json:"secret" doc:"The secret alone, for typing."`
}

// RecoveryCodes are single-use codes that can replace the second factor.
type RecoveryCodes struct {
	RecoveryCodes []string `json:"recoveryCodes" nullable:"false"`
}

// Sessions are the caller's sessions.
type Sessions struct {
	Items []Session `json:"items" nullable:"false"`
}

// Nothing is an empty object.
type Nothing struct{}
