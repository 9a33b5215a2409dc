package identity

import (
	"net/http"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// Values in the endpoints' examples.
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

func exampleMe() Me {
	me := Me{ID: "7b46d1e2", Email: exampleEmail, Name: "Ada", Roles: []string{roleCustomer}, RegisteredAt: exampleTime}
	me.Session.ID = "2f6c8a94"
	me.Session.Methods = []string{factorPassword}
	me.Session.AuthenticatedAt = exampleTime
	me.Session.ExpiresAt = exampleTime.Add(time.Hour)
	return me
}

func exampleKeys() api.Body {
	body := api.Example(map[string][]map[string]string{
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
	})
	body.Status = http.StatusOK
	body.ContentType = "application/jwk-set+json"
	return body
}
