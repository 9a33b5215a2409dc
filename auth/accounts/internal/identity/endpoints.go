package identity

import (
	"cmp"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// Backend is the name of the Service behind the gateway.
const Backend = "identity"

const (
	tagAuth  = "auth"
	tagUsers = "users"
)

// route is an endpoint with its handler. The Service has its own router, because it finishes a request after the client
// has disconnected, and checks the caller's session and roles in its own tables. The permission api.ByHandler means
// that the policies must permit users.read.
type route struct {
	api.Endpoint
	handle func(*Service, *call) error
}

// Endpoints returns the endpoints of the Service, completed with what they have in common.
func Endpoints() (all []api.Endpoint) {
	for _, route := range routes {
		e := route.Endpoint
		e.Backend = Backend
		e.Tag = cmp.Or(e.Tag, tagAuth)
		e.Audit = e.Audit || e.Method != http.MethodGet
		if e.Method == http.MethodPost {
			e.MaxBody = maxBody
		}
		if strings.Contains(e.Path, "{id}") {
			e.Params = append(slices.Clip(e.Params), api.PathParam("id", "As returned by the API."))
		}
		if takesIdempotencyKey(e.Method, e.Path) {
			e.Params = append(slices.Clip(e.Params), idempotencyKeyParam)
		}
		if e.Request.Type != nil {
			e.Problems = append(slices.Clip(e.Problems), api.CodeMediaType, api.CodeTooLarge)
		}

		all = append(all, e)
	}

	return all
}

// routes are those of the public port, in the order in which /docs lists them.
var routes = []route{
	{
		Method: http.MethodPost, Path: "/v1/auth/register", Limits: []api.Limit{api.Accounts},
		Permission: api.Public, handle: (*Service).register,
		ID: "register", Summary: "Register",
		About: "Mails a link to the address. The response is the same whether or not there already is an " +
			"account.",
		Request:   api.Example(EmailForm{exampleEmail}),
		Responses: api.ReturnsExample(http.StatusAccepted, Nothing{}),
		Problems:  []string{"invalid_request"},
	},
	{
		Method: http.MethodPost, Path: "/v1/auth/confirm", Limits: []api.Limit{api.Accounts},
		Permission: api.Public, handle: (*Service).confirm,
		ID: "createAccount", Summary: "Create the account",
		About: "Needs the token from the mail, which works once. Then the user can log in. The header " +
			"Accept-Language sets the language of the user's mails.",
		Request:   api.Example(NewUserForm{exampleToken, "Ada", examplePassword}),
		Responses: api.NoContent,
		Problems:  append([]string{"token_invalid", "token_expired", "invalid_request"}, passwordProblems...),
	},
	{
		Method: http.MethodPost, Path: "/v1/auth/login", Limits: []api.Limit{api.Guesses},
		Permission: api.Public, handle: (*Service).login,
		ID: "login", Summary: "Log in",
		About: "Responds with tokens, or with a challenge if the user has a second factor. An unknown user " +
			"gets the same response as a wrong password.",
		Request: api.Example(LoginForm{exampleEmail, examplePassword}),
		Responses: api.ReturnsExample(http.StatusOK, LoginResponse{
			AccessToken:  exampleTokens.AccessToken,
			TokenType:    "Bearer",
			ExpiresIn:    300,
			RefreshToken: exampleTokens.RefreshToken,
		}),
		Problems: []string{"invalid_credentials", "invalid_request", codeTooManyAttempts},
	},
	{
		Method: http.MethodPost, Path: "/v1/auth/mfa", Limits: []api.Limit{api.Guesses},
		Permission: api.Public, handle: (*Service).mfa,
		ID: "loginSecondFactor", Summary: "Log in with the second factor",
		Request:   api.Example(MFAForm{exampleChallenge, exampleCode}),
		Responses: api.ReturnsExample(http.StatusOK, exampleTokens),
		Problems:  []string{"invalid_credentials", "challenge_invalid", "invalid_request", codeTooManyAttempts},
	},
	{
		Method: http.MethodPost, Path: "/v1/auth/refresh", Limits: []api.Limit{api.Refreshes},
		Permission: api.Public, handle: (*Service).refresh,
		ID: "refreshTokens", Summary: "Refresh tokens",
		About: "Returns new tokens. If the response is lost, repeat the request, at any time before the new " +
			"refresh token has been used. A retry within ten seconds gets the same refresh token. A later retry " +
			"gets another one, and invalidates the unused one. Presenting an invalidated token ends the session.",
		Request:   api.Example(RefreshForm{exampleTokens.RefreshToken}),
		Responses: api.ReturnsExample(http.StatusOK, exampleTokens),
		Problems:  []string{"refresh_token_invalid"},
	},
	{
		Method: http.MethodPost, Path: "/v1/auth/logout",
		Permission: api.LoggedIn, handle: (*Service).logout,
		ID: "logout", Summary: "End this session",
		Responses: api.NoContent,
	},
	{
		Method: http.MethodGet, Path: "/v1/auth/sessions",
		Permission: api.LoggedIn, handle: (*Service).listSessions,
		ID: "listSessions", Summary: "List your sessions",
		Responses: api.ReturnsExample(http.StatusOK, Sessions{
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
		}),
	},
	{
		Method: http.MethodDelete, Path: "/v1/auth/sessions",
		Permission: api.LoggedIn, handle: (*Service).endOtherSessions,
		ID: "endOtherSessions", Summary: "End all your other sessions",
		Responses: api.NoContent,
	},
	{
		Method: http.MethodDelete, Path: "/v1/auth/sessions/{id}",
		Permission: api.LoggedIn, handle: (*Service).endSession,
		ID: "endSession", Summary: "End one of your sessions",
		Responses: api.NoContent,
		Problems:  []string{"not_found"},
	},
	{
		Method: http.MethodGet, Path: "/v1/me",
		Permission: api.LoggedIn, handle: (*Service).me,
		ID: "getMe", Summary: "Get your account",
		Responses: api.ReturnsExample(http.StatusOK, exampleMe()),
	},
	{
		Method: http.MethodPost, Path: "/v1/me/name",
		Permission: api.LoggedIn, handle: (*Service).changeName,
		ID: "changeName", Summary: "Change your name",
		Request:   api.Example(NameForm{"Ada King"}),
		Responses: api.NoContent,
		Problems:  []string{"invalid_request"},
	},
	{
		Method: http.MethodPost, Path: "/v1/me/language",
		Permission: api.LoggedIn, handle: (*Service).setLanguage,
		ID: "setLanguage", Summary: "Change the language of your mails",
		Request:   api.Example(LanguageForm{"de"}),
		Responses: api.NoContent,
		Problems:  []string{"invalid_request"},
	},
	{
		Method: http.MethodPost, Path: "/v1/me/email", Limits: []api.Limit{api.Requests, api.Accounts},
		Permission: api.LoggedIn, handle: (*Service).requestAddress,
		ID: "requestEmailChange", Summary: "Request a change of your address",
		About: "The address changes once the mail sent to the new one has been read. The response is the same " +
			"whether or not another user has that address.",
		Request:   api.Example(EmailForm{"ada@example.net"}),
		Responses: api.ReturnsExample(http.StatusAccepted, Nothing{}),
		Problems:  []string{"invalid_request", "reauthentication_required", codeMailSentRecently},
	},
	{
		Method: http.MethodPost, Path: "/v1/auth/email/confirm", Limits: []api.Limit{api.Requests, api.Accounts},
		Permission: api.LoggedIn, handle: (*Service).confirmAddress,
		ID: "confirmEmailChange", Summary: "Confirm a change of your address",
		About: "Needs the token from the mail, and a session of the user who requested the change. It can be " +
			"repeated. A mail to the old address announces the change.",
		Request:   api.Example(TokenForm{exampleToken}),
		Responses: api.NoContent,
		Problems:  []string{"token_invalid", "token_expired", codeEmailClaimed},
	},
	{
		Method: http.MethodDelete, Path: "/v1/me",
		Permission: api.LoggedIn, handle: (*Service).forgetMe,
		ID: "deleteMe", Summary: "Delete your account",
		About:     "This is permanent. If the receipt would take too long, the response is 202 without one.",
		Responses: api.ReturnsExample(http.StatusOK, Receipt{User: "7b46d1e2", ErasedAt: exampleTime}),
		Problems:  []string{"reauthentication_required"},
	},
	{
		Method: http.MethodPost, Path: "/v1/auth/mfa/totp",
		Permission: api.LoggedIn, handle: (*Service).enrolTotp,
		ID: "enrolTotp", Summary: "Set up a second factor",
		About: "It only takes effect once it is activated.",
		Responses: api.ReturnsExample(http.StatusOK,
			Enrolment{"otpauth://totp/Shop:ada%40example.org?secret=JBSWY3DPEHPK3PXP", "JBSWY3DPEHPK3PXP"}),
		Problems: []string{"reauthentication_required", "totp_already_active"},
	},
	{
		Method: http.MethodPost, Path: "/v1/auth/mfa/totp/activate", Limits: []api.Limit{api.Requests, api.Accounts},
		Permission: api.LoggedIn, handle: (*Service).activateTotp,
		ID: "activateTotp", Summary: "Activate the second factor",
		About:     "Keep the recovery codes, because they are not shown again.",
		Request:   api.Example(CodeForm{exampleCode}),
		Responses: api.ReturnsExample(http.StatusOK, exampleCodes),
		Problems: []string{
			"reauthentication_required", "totp_not_enrolled", "totp_already_active",
			"totp_enrolment_expired", "totp_code_invalid", "totp_code_used",
		},
	},
	{
		Method: http.MethodDelete, Path: "/v1/auth/mfa/totp",
		Permission: api.LoggedIn, handle: (*Service).removeTotp,
		ID: "removeTotp", Summary: "Remove the second factor",
		Responses: api.NoContent,
		Problems:  []string{"reauthentication_required", "totp_not_active", "mfa_required"},
	},
	{
		Method: http.MethodPost, Path: "/v1/auth/mfa/recovery-codes",
		Permission: api.LoggedIn, handle: (*Service).replaceRecoveryCodes,
		ID: "replaceRecoveryCodes", Summary: "Replace the recovery codes",
		Responses: api.ReturnsExample(http.StatusOK, exampleCodes),
		Problems:  []string{"reauthentication_required", "totp_not_active"},
	},
	{
		Method: http.MethodPost, Path: "/v1/auth/password", Limits: []api.Limit{api.Requests, api.Accounts},
		Permission: api.LoggedIn, handle: (*Service).changePassword,
		ID: "changePassword", Summary: "Change the password, and end all your other sessions",
		Request:   api.Example(PasswordForm{Current: examplePassword, New: "nine bells under the pier"}),
		Responses: api.NoContent,
		Problems: append([]string{
			"invalid_credentials", "invalid_request", "reauthentication_required",
			codeTooManyAttempts,
		}, passwordProblems...),
	},
	{
		Method: http.MethodPost, Path: "/v1/auth/password/reset", Limits: []api.Limit{api.Accounts},
		Permission: api.Public, handle: (*Service).requestReset,
		ID: "requestPasswordReset", Summary: "Request a password reset",
		About:     "The response is the same whether or not the account exists. Its owner gets a mail.",
		Request:   api.Example(EmailForm{exampleEmail}),
		Responses: api.ReturnsExample(http.StatusAccepted, Nothing{}),
		Problems:  []string{"invalid_request"},
	},
	{
		Method: http.MethodPost, Path: "/v1/auth/password/reset/confirm", Limits: []api.Limit{api.Accounts},
		Permission: api.Public, handle: (*Service).confirmReset,
		ID: "confirmPasswordReset", Summary: "Reset the password",
		About:     "Ends all sessions, and keeps a second factor.",
		Request:   api.Example(NewPasswordForm{exampleToken, "nine bells under the pier"}),
		Responses: api.NoContent,
		Problems:  append([]string{"token_invalid", "token_expired"}, passwordProblems...),
	},
	{
		Method: http.MethodGet, Path: "/.well-known/jwks.json",
		Permission: api.Public, handle: (*Service).jwks,
		ID: "getKeys", Summary: "Get the keys that verify access tokens",
		Responses: []api.Body{exampleKeys()},
	},
	{
		Method: http.MethodGet, Path: "/v1/users", Audit: true,
		Permission: api.ByHandler, handle: (*Service).listUsers,
		ID: "listUsers", Tag: tagUsers, Summary: "List users",
		About: "The latest come first. Needs a policy that permits users.read.",
		Params: api.TextParams(map[string]string{
			"limit":  "Maximum number of users to return; 50 by default, at most 200.",
			"cursor": "The cursor of the previous page.",
			"email":  "Returns only the user with this e-mail address, if there is one.",
			"q":      "Only the user with this ID, and those whose name or e-mail address contains this text.",
			"ids":    "Only the users with these IDs, separated by commas; at most 200.",
		}),
		Responses: api.ReturnsExample(http.StatusOK, Users{Items: []User{exampleUser}, Roles: builtInRoles}),
	},
	{
		Method: http.MethodGet, Path: "/v1/users/{id}", Audit: true,
		Permission: api.ByHandler, handle: (*Service).getUser,
		ID: "getUser", Tag: tagUsers, Summary: "Get a user",
		About:     "Needs a policy that permits users.read. This also applies to services.",
		Responses: api.ReturnsExample(http.StatusOK, exampleUser),
		Problems:  []string{"not_found"},
	},
	{
		Method: http.MethodPost, Path: "/v1/users/{id}/roles",
		Permission: api.WithRole(roleAdmin), handle: (*Service).setRoles,
		ID: "setRoles", Tag: tagUsers, Summary: "Replace a user's roles",
		About:     "The roles apply immediately.",
		Request:   api.Example(RolesForm{[]string{"clerk"}}),
		Responses: api.NoContent,
		Problems:  []string{"not_found", "invalid_request", "unknown_role"},
	},
	{
		Method: http.MethodPost, Path: "/v1/users/{id}/lock",
		Permission: api.WithRole(roleAdmin), handle: (*Service).lockUser,
		ID: "lockUser", Tag: tagUsers, Summary: "Lock a user",
		About:     "Ends all sessions of the user.",
		Request:   api.Example(ReasonForm{"reported_stolen"}),
		Responses: api.NoContent,
		Problems:  []string{"not_found", "invalid_request"},
	},
	{
		Method: http.MethodPost, Path: "/v1/users/{id}/unlock",
		Permission: api.WithRole(roleAdmin), handle: (*Service).unlockUser,
		ID: "unlockUser", Tag: tagUsers, Summary: "Unlock a user",
		Responses: api.NoContent,
		Problems:  []string{"not_found"},
	},
	{
		Method: http.MethodPost, Path: "/v1/users/{id}/forget",
		Permission: api.WithRole(roleAdmin), handle: (*Service).forgetUser,
		ID: "forgetUser", Tag: tagUsers, Summary: "Erase a user",
		About: "This is permanent, and can be repeated.",
		Responses: api.ReturnsExample(http.StatusOK,
			Receipt{User: "7b46d1e2", ErasedAt: exampleTime, Remains: remainders[:1]}),
		Problems: []string{"not_found"},
	},
}
