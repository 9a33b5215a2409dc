package pages

import (
	"errors"
	"net/http"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// Links is the path prefix of the targets of links in emails. The "identity" role prepends its public URL.
const Links = "/account"

// linkPage is a page that requests a link by email, or that such a link leads to.
type linkPage struct {
	// api is the API path that the form is sent to.
	title, api string
	// fields are the names of the form's inputs. The API request uses the same names.
	fields []string
	// needsLogin is true if only the user who requested the link can use it.
	needsLogin bool
}

// linkPages contains the pages by the last segment of their path. That segment is also the name of the page's template
// and its key in doneMessages.
//
// Each page has a form that the user must submit. Email scanners open links, so opening a link must not confirm
// anything.
var linkPages = map[string]linkPage{
	"register": {title: "Create an account", api: "/v1/auth/register", fields: []string{"email"}},
	"confirm":  {title: "Create your account", api: "/v1/auth/confirm", fields: []string{"token", "name", "password"}},
	"email": {
		title:      "Confirm your new email address",
		api:        "/v1/auth/email/confirm",
		fields:     []string{"token"},
		needsLogin: true,
	},
	"reset": {
		title:  "Choose a new password",
		api:    "/v1/auth/password/reset/confirm",
		fields: []string{"token", "new"},
	},
	"forgot": {title: "Forgot your password?", api: "/v1/auth/password/reset", fields: []string{"email"}},
}

// link shows the form of a linkPage.
func (c *call) link() error {
	name := c.r.PathValue("page")
	l, ok := linkPages[name]
	if !ok {
		return notFound("This page does not exist.")
	}

	if l.needsLogin && c.isLoggedIn() {
		c.restoreDraft()
	}

	return c.render(name, page{Title: l.title, IsPublic: true})
}

// followLink sends the submitted form of a linkPage to the API.
func (c *call) followLink() error {
	name := c.r.PathValue("page")
	target, ok := linkPages[name]
	if !ok {
		return notFound("This page does not exist.")
	}

	body := map[string]string{}
	for _, field := range target.fields {
		body[field] = c.r.PostForm.Get(field)
		if field != "new" && field != "password" {
			body[field] = strings.TrimSpace(body[field])
		}
	}

	if _, token, ok := strings.Cut(body["token"], "#token="); ok { // the user has pasted the whole link
		body["token"] = token
	}

	err := errSessionEnded // remains if the page needs a login and there is no session
	if !target.needsLogin {
		_, err = c.request(http.MethodPost, target.api, body, nil, c.once()...)
	} else if c.isLoggedIn() {
		draftCookie.delete(c)
		_, err = c.requestAsUser(http.MethodPost, target.api, body, nil, c.once()...)
	}

	switch rejection, isProblem := errors.AsType[*api.Problem](err); {
	case err == nil:
		return c.redirect(Links + "/" + name + "?done=" + name)
	case isProblem && strings.HasPrefix(rejection.Code, "token_"):
		c.typed.Del("token") // the form prompts for another token
	case errors.Is(err, errSessionEnded):
		c.session, c.sessionChanged = nil, true
		c.afterLogin, _ = c.saveDraft()
		return &api.Problem{
			Status: http.StatusUnauthorized,
			Code:   "unauthenticated",
			Title:  "Not sent",
			Detail: "Log in as the user who requested this change. You then return to this page.",
		}
	}

	return err
}
