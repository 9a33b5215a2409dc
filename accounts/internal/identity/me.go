package identity

import (
	"net/http"
	"time"
)

// Me is a user as shown to themselves.
type Me struct {
	ID    string `json:"id"`
	Email string `json:"email"`
	Name  string `json:"name"`
	// Roles are the roles in this session. If one of them requires a second factor, a session without one has none.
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
	u, session := c.caller.user, c.caller.session
	m := Me{
		ID:           c.caller.User,
		Email:        u.GetEmail(),
		Name:         u.GetName(),
		Roles:        s.effectiveRoles(u, session.GetMethods()),
		RegisteredAt: u.GetRegisteredAt().AsTime(),
	}
	if m.Roles == nil {
		m.Roles = []string{}
	}

	m.MFA.Required = u.GetMfaRequired()
	m.MFA.TOTP = u.GetTotp().GetActive()
	m.MFA.RecoveryCodesLeft = len(u.GetRecoveryCodes())
	m.Session.ID = c.caller.Session
	m.Session.Methods = session.GetMethods()
	m.Session.AuthenticatedAt = session.GetAuthenticatedAt().AsTime()
	m.Session.ExpiresAt = session.GetIdleExpiresAt().AsTime()
	return c.writeJSON(http.StatusOK, m)
}
