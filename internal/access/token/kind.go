package token

import (
	"fmt"
	"slices"
	"strings"
)

// rejectionReason returns why a token of the provider is not a bearer access token, or "" if it is an access token.
//
// Few providers declare the type of a token. An ID token only proves a login to a client, and must not grant access to
// the API. So a token without a declared type must contain a claim that ID tokens lack. The "azp" claim does not count,
// because ID tokens with several audiences also contain it (OpenID Connect Core, 2).
func (p *Provider) rejectionReason(head header, claims map[string]any) string {
	const idTokenReason = "it is an ID token, or another token that is not an access token"
	headerType := strings.TrimPrefix(strings.ToLower(head.Type), "application/")
	hasAnyClaim := func(names ...string) bool {
		return slices.ContainsFunc(names, func(name string) bool { return claims[name] != nil })
	}
	claimDiffers := func(name, want string) bool { return hasAnyClaim(name) && claims[name] != want }

	switch {
	case hasAnyClaim("cnf"):
		return "it is bound to a key of its client, which is not supported"
	case headerType == mediaType:
		return ""
	case headerType != "" && headerType != "jwt":
		return fmt.Sprintf("it is a %.20q", head.Type)
	case claims["typ"] == "Bearer": // Keycloak
		return ""
	// Keycloak, Cognito, PingAM
	case hasAnyClaim("typ"), claimDiffers("token_use", "access"), claimDiffers("tokenName", "access_token"):
		return idTokenReason
	case hasAnyClaim("nonce", "at_hash", "c_hash", "s_hash", "events"):
		return idTokenReason
	}

	// The audience of an ID token is its client. An access token has the same audience if the client and the API share
	// one registration.
	clients := p.clientsInAudience(claims)
	switch {
	case slices.ContainsFunc(clients, func(client string) bool { return client != p.Audience }):
		return "it is an ID token, because its audience includes its client; an access token with that audience " +
			"needs the header typ " + mediaType
	// Auth0 and Entra ID use the last three claims to mark machine-to-machine tokens.
	case hasAnyClaim("scope", "scp", "gty", "azpacr", "appidacr"):
		return ""
	case len(clients) == 0 && hasAnyClaim("appid", "cid", "client_id"):
		return ""
	}

	return idTokenReason
}

// clientsInAudience returns the audiences of a token that name an OAuth client: either the client that the token was
// issued to, or the console.
func (p *Provider) clientsInAudience(claims map[string]any) []string {
	audiences, isList := claims["aud"].([]any)
	if !isList {
		audiences = []any{claims["aud"]}
	}

	var clients []string
	for _, value := range audiences {
		audience, _ := value.(string)
		isClient := func(claim string) bool { return claims[claim] == audience }
		isConsole := p.Console != nil && p.Console.ClientID == audience
		if isConsole || slices.ContainsFunc([]string{"azp", "appid", "cid", "client_id"}, isClient) {
			clients = append(clients, audience)
		}
	}

	return clients
}
