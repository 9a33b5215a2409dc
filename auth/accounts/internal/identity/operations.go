package identity

import (
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/base/apidoc"
	"github.com/cqrsflow/cqrsflow/internal/http/httpserver"
)

// Values in the operations' examples.
var (
	exampleTime   = time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	exampleTokens = Tokens{
		AccessToken:  "eyJhbGciOiJFZERTQSJ9.eyJzdWIiOiI3YjQ2In0.c2lnbmF0dXJl",
		TokenType:    "Bearer",
		ExpiresIn:    300,
		RefreshToken: "cqrt_ZQ0nJ2Y.2f6c8a94",
	}
	exampleCodes = RecoveryCodes{RecoveryCodes: []string{"AKAF-SDWZ-SB75-EBZG-0T6M-9QXC"}}
	exampleUser  = User{
		ID:           "7b46d1e2",
		Status:       "active",
		Email:        "ada@example.org",
		Name:         "Ada",
		Roles:        []string{roleCustomer},
		TOTP:         true,
		RegisteredAt: exampleTime,
		LastLoginAt:  &exampleTime,
	}
)

const (
	exampleEmail     = "ada@example.org"
	examplePassword  = "seven lamps over the quay"
	exampleToken     = "Zb0nJ2Y.7b46d1e2"
	exampleCode      = "492039"
	exampleChallenge = "a.c2VhbGVk"
)

// passwordProblems are the reasons for rejecting a new password.
var passwordProblems = []string{
	"password_too_short", "password_too_long", "password_common", "password_context",
	"password_not_text",
}

const (
	tagAuth  = "auth"
	tagUsers = "users"
)

// operationDocs returns the documentation of each route, in the order in which the API document lists the routes.
// Operations adds the details that come from routeTable.
func operationDocs() []apidoc.Operation {
	const get, post, del = http.MethodGet, http.MethodPost, http.MethodDelete
	me := Me{ID: "7b46d1e2", Email: exampleEmail, Name: "Ada", Roles: []string{roleCustomer}, RegisteredAt: exampleTime}
	me.Session.ID = "2f6c8a94"
	me.Session.Methods = []string{factorPassword}
	me.Session.AuthenticatedAt = exampleTime
	me.Session.ExpiresAt = exampleTime.Add(time.Hour)
	return []apidoc.Operation{
		{
			Method:  post,
			Path:    "/v1/auth/register",
			ID:      "register",
			Summary: "Register",
			About: "Mails a link to the address. The response is the same whether or not there already is an " +
				"account.",
			Body:     EmailForm{exampleEmail},
			Status:   202,
			Response: Nothing{},
			Problems: []string{"invalid_request"},
		},
		{
			Method:  post,
			Path:    "/v1/auth/confirm",
			ID:      "createAccount",
			Summary: "Create the account",
			About: "Needs the token from the mail, which works once. Then the user can log in. The header " +
				"Accept-Language sets the language of the user's mails.",
			Body:     NewUserForm{exampleToken, "Ada", examplePassword},
			Status:   204,
			Problems: append([]string{"token_invalid", "token_expired", "invalid_request"}, passwordProblems...),
		},
		{
			Method:  post,
			Path:    "/v1/auth/login",
			ID:      "login",
			Summary: "Log in",
			About: "Responds with tokens, or with a challenge if the user has a second factor. An unknown user " +
				"gets the same response as a wrong password.",
			Body:   LoginForm{exampleEmail, examplePassword},
			Status: 200,
			Response: LoginResponse{
				AccessToken:  exampleTokens.AccessToken,
				TokenType:    "Bearer",
				ExpiresIn:    300,
				RefreshToken: exampleTokens.RefreshToken,
			},
			Problems: []string{"invalid_credentials", "invalid_request", codeTooManyAttempts},
		},
		{
			Method:   post,
			Path:     "/v1/auth/mfa",
			ID:       "loginSecondFactor",
			Summary:  "Log in with the second factor",
			Body:     MFAForm{exampleChallenge, exampleCode},
			Status:   200,
			Response: exampleTokens,
			Problems: []string{"invalid_credentials", "challenge_invalid", "invalid_request", codeTooManyAttempts},
		},
		{
			Method:  post,
			Path:    "/v1/auth/refresh",
			ID:      "refreshTokens",
			Summary: "Refresh tokens",
			About: "Returns new tokens. If the response is lost, repeat the request, at any time before the new " +
				"refresh token has been used. A retry within ten seconds gets the same refresh token. A later retry " +
				"gets another one, and invalidates the unused one. Presenting an invalidated token ends the session.",
			Body:     RefreshForm{exampleTokens.RefreshToken},
			Status:   200,
			Response: exampleTokens,
			Problems: []string{"refresh_token_invalid"},
		},
		{Method: post, Path: "/v1/auth/logout", ID: "logout", Summary: "End this session", Status: 204},
		{
			Method:  get,
			Path:    "/v1/auth/sessions",
			ID:      "listSessions",
			Summary: "List your sessions",
			Status:  200,
			Response: Sessions{
				[]Session{
					{
						ID:        "2f6c8a94",
						Current:   true,
						Device:    "curl/8",
						Methods:   []string{factorPassword},
						StartedAt: exampleTime,
						LastSeen:  exampleTime,
						ExpiresAt: exampleTime.Add(time.Hour),
					},
				},
			},
		},
		{
			Method:  del,
			Path:    "/v1/auth/sessions",
			ID:      "endOtherSessions",
			Summary: "End all your other sessions",
			Status:  204,
		},
		{
			Method:   del,
			Path:     "/v1/auth/sessions/{id}",
			ID:       "endSession",
			Summary:  "End one of your sessions",
			Status:   204,
			Problems: []string{"not_found"},
		},
		{Method: get, Path: "/v1/me", ID: "getMe", Summary: "Get your account", Status: 200, Response: me},
		{
			Method:   post,
			Path:     "/v1/me/name",
			ID:       "changeName",
			Summary:  "Change your name",
			Body:     NameForm{"Ada King"},
			Status:   204,
			Problems: []string{"invalid_request"},
		},
		{
			Method:   post,
			Path:     "/v1/me/language",
			ID:       "setLanguage",
			Summary:  "Change the language of your mails",
			Body:     LanguageForm{"de"},
			Status:   204,
			Problems: []string{"invalid_request"},
		},
		{
			Method:  post,
			Path:    "/v1/me/email",
			ID:      "requestEmailChange",
			Summary: "Request a change of your address",
			About: "The address changes once the mail sent to the new one has been read. The response is the same " +
				"whether or not another user has that address.",
			Body:     EmailForm{"ada@example.net"},
			Status:   202,
			Response: Nothing{},
			Problems: []string{"invalid_request", "reauthentication_required", codeMailSentRecently},
		},
		{
			Method:  post,
			Path:    "/v1/auth/email/confirm",
			ID:      "confirmEmailChange",
			Summary: "Confirm a change of your address",
			About: "Needs the token from the mail, and a session of the user who requested the change. It can be " +
				"repeated. A mail to the old address announces the change.",
			Body:     TokenForm{exampleToken},
			Status:   204,
			Problems: []string{"token_invalid", "token_expired", codeEmailClaimed},
		},
		{
			Method:   del,
			Path:     "/v1/me",
			ID:       "deleteMe",
			Summary:  "Delete your account",
			About:    "This is permanent. If the receipt would take too long, the response is 202 without one.",
			Status:   200,
			Response: Receipt{User: "7b46d1e2", ErasedAt: exampleTime},
			Problems: []string{"reauthentication_required"},
		},
		{
			Method:   post,
			Path:     "/v1/auth/mfa/totp",
			ID:       "enrolTotp",
			Summary:  "Set up a second factor",
			About:    "It only takes effect once it is activated.",
			Status:   200,
			Response: Enrolment{"otpauth://totp/Shop:ada%40example.org?secret=JBSWY3DPEHPK3PXP", "JBSWY3DPEHPK3PXP"},
			Problems: []string{"reauthentication_required", "totp_already_active"},
		},
		{
			Method:   post,
			Path:     "/v1/auth/mfa/totp/activate",
			ID:       "activateTotp",
			Summary:  "Activate the second factor",
			About:    "Keep the recovery codes, because they are not shown again.",
			Body:     CodeForm{exampleCode},
			Status:   200,
			Response: exampleCodes,
			Problems: []string{
				"reauthentication_required", "totp_not_enrolled", "totp_already_active",
				"totp_enrolment_expired", "totp_code_invalid", "totp_code_used",
			},
		},
		{
			Method:   del,
			Path:     "/v1/auth/mfa/totp",
			ID:       "removeTotp",
			Summary:  "Remove the second factor",
			Status:   204,
			Problems: []string{"reauthentication_required", "totp_not_active", "mfa_required"},
		},
		{
			Method:   post,
			Path:     "/v1/auth/mfa/recovery-codes",
			ID:       "replaceRecoveryCodes",
			Summary:  "Replace the recovery codes",
			Status:   200,
			Response: exampleCodes,
			Problems: []string{"reauthentication_required", "totp_not_active"},
		},
		{
			Method:  post,
			Path:    "/v1/auth/password",
			ID:      "changePassword",
			Summary: "Change the password, and end all your other sessions",
			Body:    PasswordForm{Current: examplePassword, New: "nine bells under the pier"},
			Status:  204,
			Problems: append([]string{
				"invalid_credentials", "invalid_request", "reauthentication_required",
				codeTooManyAttempts,
			}, passwordProblems...),
		},
		{
			Method:   post,
			Path:     "/v1/auth/password/reset",
			ID:       "requestPasswordReset",
			Summary:  "Request a password reset",
			About:    "The response is the same whether or not the account exists. Its owner gets a mail.",
			Body:     EmailForm{exampleEmail},
			Status:   202,
			Response: Nothing{},
			Problems: []string{"invalid_request"},
		},
		{
			Method:   post,
			Path:     "/v1/auth/password/reset/confirm",
			ID:       "confirmPasswordReset",
			Summary:  "Reset the password",
			About:    "Ends all sessions, and keeps a second factor.",
			Body:     NewPasswordForm{exampleToken, "nine bells under the pier"},
			Status:   204,
			Problems: append([]string{"token_invalid", "token_expired"}, passwordProblems...),
		},
		{
			Method:      get,
			Path:        "/.well-known/jwks.json",
			ID:          "getKeys",
			Summary:     "Get the keys that verify access tokens",
			Status:      200,
			ContentType: "application/jwk-set+json",
			Response: map[string][]map[string]string{
				"keys": {
					{
						"kty": "OKP",
						"crv": "Ed25519",
						"kid": "2026a",
						"alg": "EdDSA",
						"use": "sig",
						"x":   "11qYAYKxCrfVS_7TyWQHOg7hcvPapiMlrwIaaPcHURo",
					},
				},
			},
		},
		{
			Method:  get,
			Path:    "/v1/users",
			ID:      "listUsers",
			Tag:     tagUsers,
			Summary: "List users",
			About:   "The latest come first. Needs a policy that permits users.read.",
			Query: map[string]string{
				"limit":  "Maximum number of users to return; 50 by default, at most 200.",
				"cursor": "The cursor of the previous page.",
				"email":  "Returns only the user with this e-mail address, if there is one.",
			},
			Status:   200,
			Response: Users{Items: []User{exampleUser}, Roles: builtInRoles},
		},
		{
			Method:   get,
			Path:     "/v1/users/{id}",
			ID:       "getUser",
			Tag:      tagUsers,
			Summary:  "Get a user",
			About:    "Needs a policy that permits users.read. This also applies to services.",
			Status:   200,
			Response: exampleUser,
			Problems: []string{"not_found"},
		},
		{
			Method:   post,
			Path:     "/v1/users/{id}/roles",
			ID:       "setRoles",
			Tag:      tagUsers,
			Summary:  "Replace a user's roles",
			About:    "The roles apply immediately.",
			Body:     RolesForm{[]string{"clerk"}},
			Status:   204,
			Problems: []string{"not_found", "invalid_request", "unknown_role"},
		},
		{
			Method:   post,
			Path:     "/v1/users/{id}/lock",
			ID:       "lockUser",
			Tag:      tagUsers,
			Summary:  "Lock a user",
			About:    "Ends all sessions of the user.",
			Body:     ReasonForm{"reported_stolen"},
			Status:   204,
			Problems: []string{"not_found", "invalid_request"},
		},
		{
			Method:   post,
			Path:     "/v1/users/{id}/unlock",
			ID:       "unlockUser",
			Tag:      tagUsers,
			Summary:  "Unlock a user",
			Status:   204,
			Problems: []string{"not_found"},
		},
		{
			Method:   post,
			Path:     "/v1/users/{id}/forget",
			ID:       "forgetUser",
			Tag:      tagUsers,
			Summary:  "Erase a user",
			About:    "This is permanent, and can be repeated.",
			Status:   200,
			Response: Receipt{User: "7b46d1e2", ErasedAt: exampleTime, Remains: remainders[:1]},
			Problems: []string{"not_found"},
		},
	}
}

// Operations returns the operations of the Service, for the API document.
func Operations() []apidoc.Operation {
	routes := (&Service{}).routeTable()
	ops := operationDocs()
	for i := range ops {
		op := &ops[i]
		if op.Tag == "" {
			op.Tag = tagAuth
		}

		routeIndex := slices.IndexFunc(routes, func(r route) bool { return r.method == op.Method && r.path == op.Path })
		if routeIndex < 0 { // a test ensures that this does not happen
			continue
		}

		op.Private = routes[routeIndex].private || routes[routeIndex].readsUsers
		op.Role = routes[routeIndex].role
		if op.Private {
			op.Problems = append(op.Problems, "unauthenticated")
		}
		if op.Role != "" || routes[routeIndex].readsUsers {
			op.Problems = append(op.Problems, "permission_denied")
		}
		if op.Method != http.MethodGet {
			op.Problems = append(op.Problems, "cross_origin")
		}
		if op.Body != nil {
			op.Problems = append(op.Problems, "unsupported_media_type", "request_too_large")
		}
	}

	return ops
}

// Problems returns the problem types that only this service returns, for the API document.
func Problems() []apidoc.Problem {
	kinds := []*problem{
		invalidCredentials(), invalidChallenge(), invalidRefresh(), httpserver.Unauthenticated(nil),
		httpserver.CrossOrigin(), invalidRequest(), wrongTotpCode(),
		addressTaken(), tooManyAttempts(0), unknownRole("clark", builtInRoles),
	}
	for _, code := range slices.Sorted(maps.Keys(publicRejections)) {
		kinds = append(kinds, publicRejections[code])
	}

	var out []apidoc.Problem
	for _, p := range kinds {
		out = append(out, apidoc.Problem{Code: p.Code, Status: p.Status, Title: p.Title, Text: p.Detail})
	}

	for _, code := range passwordProblems {
		out = append(out, apidoc.Problem{
			Code:   code,
			Status: http.StatusUnprocessableEntity,
			Title:  "Password rejected",
			Text: "The new password was rejected: " +
				strings.ReplaceAll(strings.TrimPrefix(code, "password_"), "_", " ") + ".",
		})
	}

	return out
}
