package identity

import (
	"context"
	"errors"
	"net/http"
	"strings"

	sessionv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/session/v1"
	typev1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/type/v1"
	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/internal/access/authn"
	"github.com/cqrsflow/cqrsflow/internal/access/policy"
	"github.com/cqrsflow/cqrsflow/internal/access/token"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// caller is the user and the session that sent a request. Both states are current, and do not come from the token.
type caller struct {
	// User and Session are IDs. The lower-case fields below contain the corresponding states.
	User, Session string

	user    *userv1.UserState
	session *sessionv1.SessionState
}

// authenticate verifies the access token of a request, and then reads the session and the user from the database. A
// revocation, lock or erasure therefore takes effect immediately.
func (s *Service) authenticate(ctx context.Context, r *http.Request) (*caller, error) {
	scheme, value, _ := strings.Cut(r.Header.Get("Authorization"), " ")
	if !strings.EqualFold(scheme, "Bearer") || len(r.Header.Values("Authorization")) != 1 {
		return nil, api.Unauthenticated(nil)
	}

	claims, err := s.cfg.Verifier.Verify(ctx, secret.Of(strings.TrimSpace(value)))
	switch {
	case errors.Is(err, token.ErrRejected):
		// The caller may be authenticated in another way, for example as a service, and then has no account.
		ctx, err := s.cfg.Authenticate(r)
		if err == nil && principal.FromContext(ctx).Session == "" {
			return nil, accountRequired()
		}

		return nil, api.Unauthenticated(err)
	case err != nil:
		return nil, err
	}

	sender := &caller{User: claims.Subject, Session: claims.Session}
	sender.user, sender.session, err = s.cfg.Accounts.Caller(ctx, sender.User, sender.Session)
	if errors.Is(err, event.ErrNotFound) {
		return nil, api.Unauthenticated(nil)
	}

	return sender, err
}

// authentication returns when and how the caller logged in. Commands that change a factor need this to check that the
// login is recent.
func (c *caller) authentication() *typev1.Authentication {
	return &typev1.Authentication{
		Session:         c.Session,
		AuthenticatedAt: c.session.GetAuthenticatedAt(),
		Methods:         c.session.GetMethods(),
	}
}

// authorizeRead rejects a caller who may not see the user in the request path or, if the path names no user, all users.
// The policies decide. The caller can also be a service, for example a service that sends mails.
func (s *Service) authorizeRead(c *call) error {
	ctx, err := s.cfg.Authenticate(c.r)
	switch {
	case errors.Is(err, authn.ErrNoCredentials) && s.anonymousMayRead():
		return nil
	case errors.Is(err, event.ErrUnavailable):
		return err
	case err != nil:
		return api.Unauthenticated(err)
	}

	// Roles within a tenant do not count, because the administrator of a tenant does not administer all users.
	reader := principal.FromContext(ctx).OutsideTenant()
	var scope policy.Scope
	switch {
	case s.cfg.Access != nil:
		scope = s.cfg.Access.Scope(reader, "users.read")
	case reader.Has(roleAdmin) || principal.FromContext(ctx).MayChooseTenant():
		scope = policy.All()
	}

	// Each user is their own owner. The list of users has no ID in its path, and needs the permission for all.
	id := c.r.PathValue("id")
	if scope.IsAll() || id != "" && scope.Contains(aggregates.Members{aggregates.Owner: {id}}) {
		return nil
	}

	s.cfg.Logger.Warn("denied", "principal", reader.String(), "method", c.r.Method, "path", c.r.URL.Path)
	return permissionDenied()
}

// anonymousMayRead reports whether a policy permits the anonymous principal to see all users.
func (s *Service) anonymousMayRead() bool {
	return s.cfg.Access != nil && s.cfg.Access.Scope(principal.Principal{}, "users.read").IsAll()
}
