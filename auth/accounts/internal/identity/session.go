package identity

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/google/uuid"
	"google.golang.org/protobuf/types/known/durationpb"
	"google.golang.org/protobuf/types/known/timestamppb"

	sessionv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/session/v1"
	typev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/type/v1"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/access/token"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// Tokens are the result of a login or a refresh.
type Tokens struct {
	AccessToken string `json:"accessToken"`
	TokenType   string `json:"tokenType"`
	// ExpiresIn is in seconds.
	ExpiresIn    int    `json:"expiresIn"`
	RefreshToken string `json:"refreshToken"`
}

// newSession is a session that has started, but whose tokens have not been returned to the client yet.
type newSession struct {
	id      string
	refresh token.Refresh
	// methods are the factors with which the user has logged in.
	methods []string
	origin  *typev1.Origin
}

// startSession starts a session for a user who has presented all factors.
func (s *Service) startSession(
	c *call,
	login *attempt,
	methods []string,
	authenticatedAt time.Time,
) (newSession, error) {
	session := newSession{
		id:      uuid.Must(uuid.NewV7()).String(),
		refresh: token.NewRefresh(),
		methods: methods,
		origin:  login.origin,
	}
	hash := session.refresh.Hash()
	_, err := s.cfg.Accounts.Sessions.Do(c.ctx, session.id, &sessionv1.StartSession{
		User:            login.account.id,
		Methods:         methods,
		AuthenticatedAt: timestamppb.New(authenticatedAt),
		Token:           hash[:],
		Lifetime:        durationpb.New(s.cfg.SessionLifetime),
		Idle:            durationpb.New(s.cfg.SessionIdle),
		Origin:          session.origin,
	})
	return session, err
}

// finishLogin remembers the device and responds with the tokens of the new session.
func (s *Service) finishLogin(c *call, login *attempt, session newSession) error {
	s.rememberDevice(c, login.account.id, login.state, session.origin)
	return s.writeTokens(c, login.state, login.account.id, session.id, session.methods, session.refresh)
}

// writeTokens responds with the tokens of a session that was authenticated with the given methods.
func (s *Service) writeTokens(
	c *call,
	state *userv1.UserState,
	userID, sessionID string,
	methods []string,
	refresh token.Refresh,
) error {
	now := s.cfg.Now()
	access, claims, err := s.cfg.Issuer.Issue(userID, sessionID, s.effectiveRoles(state, methods), methods, now)
	if err != nil {
		return err
	}

	return c.writeJSON(http.StatusOK, Tokens{
		AccessToken:  access.Reveal(),
		TokenType:    "Bearer",
		ExpiresIn:    int(claims.Expires.Sub(claims.IssuedAt) / time.Second),
		RefreshToken: refresh.Text().Reveal() + "." + sessionID + "." + refresh.SessionMAC(s.keys.refresh, sessionID),
	})
}

// parseRefresh parses and verifies a refresh token from a client. The text has three parts, separated by dots: the
// token itself, the session's ID, and a MAC that proves that this service issued the token. Any other text is rejected
// here, before the database is used.
func (s *Service) parseRefresh(text string) (refresh token.Refresh, session string, ok bool) {
	parts := strings.Split(text, ".")
	if len(parts) != 3 || event.CheckStreamID(parts[1]) != nil {
		return refresh, "", false
	}

	session = parts[1]
	mac := parts[2]
	refresh, err := token.ParseRefresh(secret.Of(parts[0]))
	return refresh, session, err == nil && refresh.VerifySessionMAC(s.keys.refresh, session, mac)
}

// refresh handles POST /v1/auth/refresh.
func (s *Service) refresh(c *call) error {
	var in RefreshForm
	if err := c.readJSON(&in); err != nil {
		return err
	}

	presented, sessionID, ok := s.parseRefresh(in.RefreshToken)
	if !ok {
		return invalidRefresh()
	}

	presentedHash := presented.Hash()
	next := token.NewRefresh()
	nextHash := next.Hash()
	row, err := s.cfg.Accounts.Sessions.Do(c.ctx, sessionID, &sessionv1.RefreshSession{
		Origin: s.origin(c),
		Rotation: &sessionv1.Rotation{
			Presented:           presentedHash[:],
			Successor:           nextHash[:],
			SuccessorCiphertext: presented.Seal(next),
		},
	})
	session := row.State
	switch {
	case rejectionCode(err) != "":
		return invalidRefresh()
	case err != nil:
		return err
	// The client presented an invalidated token, so the command has revoked the session.
	case session.GetStatus() != sessionv1.SessionStatus_SESSION_STATUS_ACTIVE:
		s.cfg.Logger.Warn("a refresh token was reused; its session is revoked",
			"user", session.GetUser(), "session", sessionID)
		return invalidRefresh()
	}

	if token.RefreshHash(session.GetToken()) != nextHash {
		// This request is a retry within the grace period, so return the token that the first request created.
		if next, err = presented.Open(session.GetTokenCiphertext()); err != nil {
			return err
		}
	}

	user, _, err := s.cfg.Accounts.Caller(c.ctx, session.GetUser(), sessionID)
	switch {
	case errors.Is(err, event.ErrNotFound):
		return invalidRefresh()
	case err != nil:
		return err
	}

	return s.writeTokens(c, user, session.GetUser(), sessionID, session.GetMethods(), next)
}

// revokeLater revokes a session after the response, if the session has started. Its tokens were never returned to a
// client.
func (s *Service) revokeLater(user, session string) {
	s.runLater("revoke a session", func(ctx context.Context) error {
		err := s.revoke(ctx, user, session, "login_refused", nil)
		if rejectionCode(err) == codeSessionNotFound {
			return nil
		}

		return err
	})
}

// revoke ends a session of the user. The session is reported as not found if it belongs to another user.
func (s *Service) revoke(ctx context.Context, user, session, reason string, origin *typev1.Origin) error {
	_, err := s.cfg.Accounts.Sessions.Do(ctx, session, &sessionv1.RevokeSession{
		Reason: reason,
		User:   user,
		Origin: origin,
	})
	return err
}

// logout handles POST /v1/auth/logout. It ends the session of the access token.
func (s *Service) logout(c *call) error {
	if err := s.revoke(c.ctx, c.caller.User, c.caller.Session, "logout", s.origin(c)); err != nil {
		return err
	}

	s.cfg.Logger.Info("logout", "user", c.caller.User, "session", c.caller.Session)
	return c.writeNoContent()
}

// Session is a session as shown to its user.
type Session struct {
	ID      string `json:"id"`
	Current bool   `json:"current"`
	// Device is the User-Agent that the client sent at login.
	Device    string    `json:"device,omitempty"`
	Methods   []string  `json:"methods"`
	StartedAt time.Time `json:"startedAt"`
	LastSeen  time.Time `json:"lastSeenAt"`
	ExpiresAt time.Time `json:"expiresAt"`
}

// listSessions handles GET /v1/auth/sessions.
func (s *Service) listSessions(c *call) error {
	rows, err := s.cfg.Accounts.SessionsOf(c.ctx, c.caller.User, c.caller.user)
	if err != nil {
		return err
	}

	items := []Session{}
	for _, row := range rows {
		seen := row.State.GetStartedAt()
		if refreshed := row.State.GetRefreshedAt(); refreshed != nil {
			seen = refreshed
		}

		items = append(items, Session{
			ID:        row.ID,
			Current:   row.ID == c.caller.Session,
			Device:    row.State.GetOrigin().GetDeviceLabel(),
			Methods:   row.State.GetMethods(),
			StartedAt: row.State.GetStartedAt().AsTime(),
			LastSeen:  seen.AsTime(),
			ExpiresAt: row.State.GetIdleExpiresAt().AsTime(),
		})
	}

	return c.writeJSON(http.StatusOK, Sessions{Items: items})
}

// endOtherSessions handles DELETE /v1/auth/sessions. It ends all sessions except the caller's.
func (s *Service) endOtherSessions(c *call) error {
	if err := s.cfg.Accounts.EndOtherSessions(c.ctx, c.caller.User, c.caller.Session); err != nil {
		return err
	}

	s.cfg.Logger.Info("other sessions ended", "user", c.caller.User, "session", c.caller.Session)
	return c.writeNoContent()
}

// endSession handles DELETE /v1/auth/sessions/{id}.
func (s *Service) endSession(c *call) error {
	id := c.r.PathValue("id")
	if event.CheckStreamID(id) != nil {
		return api.NewProblem(api.CodeNotFound, "There is no such session.")
	}

	err := s.revoke(c.ctx, c.caller.User, id, "ended_by_user", s.origin(c))
	switch {
	case rejectionCode(err) == codeSessionNotFound:
		return api.NewProblem(api.CodeNotFound, "There is no such session.")
	case err != nil:
		return err
	}

	s.cfg.Logger.Info("session ended", "user", c.caller.User, "session", id)
	return c.writeNoContent()
}
