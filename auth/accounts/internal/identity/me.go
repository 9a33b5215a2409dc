package identity

import (
	"net/http"
	"time"
)

// Me is the response to GET /v1/me: the caller's account and session.
type Me struct {
	ID    string `json:"id"`
	Email string `json:"email"`
	Name  string `json:"name"`
	// Language is the language of the user's mails. It is empty if it is unknown.
	Language string `json:"language,omitempty"`
	// Roles are the roles in this session. The list is empty if any of the user's roles requires a second factor and
	// the session has not used a second factor.
	Roles []string `json:"roles"`
	MFA   struct {
		Required          bool `json:"required"`
		TOTP              bool `json:"totp"`
		RecoveryCodesLeft int  `json:"recoveryCodesLeft"`
	} `json:"mfa"`
	RegisteredAt time.Time `json:"registeredAt"`
	Session      struct {
		ID              string    `json:"id"`
		Methods         []string  `json:"methods"`
		AuthenticatedAt time.Time `json:"authenticatedAt"`
		ExpiresAt       time.Time `json:"expiresAt"`
	} `json:"session"`
}

// me handles GET /v1/me.
func (s *Service) me(c *call) error {
	user := c.caller.user
	session := c.caller.session
	response := Me{
		ID:           c.caller.User,
		Email:        user.GetEmail(),
		Name:         user.GetName(),
		Language:     user.GetLanguage(),
		Roles:        s.effectiveRoles(user, session.GetMethods()),
		RegisteredAt: user.GetRegisteredAt().AsTime(),
	}
	if response.Roles == nil {
		response.Roles = []string{}
	}

	response.MFA.Required = user.GetMfaRequired()
	response.MFA.TOTP = user.GetTotp().GetActive()
	response.MFA.RecoveryCodesLeft = len(user.GetRecoveryCodes())
	response.Session.ID = c.caller.Session
	response.Session.Methods = session.GetMethods()
	response.Session.AuthenticatedAt = session.GetAuthenticatedAt().AsTime()
	response.Session.ExpiresAt = session.GetIdleExpiresAt().AsTime()
	return c.writeJSON(http.StatusOK, response)
}
