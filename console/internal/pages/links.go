package pages

import (
	"errors"
	"net/http"
	"strings"
)

// Links is the path of the pages that links in mails lead to. The role identity puts its public URL in front of it.
const Links = "/account"

// linkPage is a page for users who cannot log in yet, or have followed a link. Its form has the fields of the API's
// request, with the same names.
type linkPage struct {
	title, api string
	fields     []string
	// loggedIn is true if only the user who has asked for the link can use it.
	loggedIn bool
}

// linkPages are the pages by the last segment of their path, which is also the name of their template and their key in
// deeds.
//
// Each page has a form that the user must send, because programs that scan mails open the links in them. That alone
// must not confirm anything.
var linkPages = map[string]linkPage{
	"register": {title: "Create an account", api: "/v1/auth/register", fields: []string{"email"}},
	"confirm":  {title: "Create your account", api: "/v1/auth/confirm", fields: []string{"token", "name", "password"}},
	"email": {
		title:    "Confirm your new email address",
		api:      "/v1/auth/email/confirm",
		fields:   []string{"token"},
		loggedIn: true,
	},
	"reset": {
		title:  "Choose a new password",
		api:    "/v1/auth/password/reset/confirm",
		fields: []string{"token", "new"},
	},
	"forgot": {title: "Forgot your password?", api: "/v1/auth/password/reset", fields: []string{"email"}},
}

func (c *Console) link(p *call) error {
	name := p.r.PathValue("page")
	l, ok := linkPages[name]
	if !ok {
		return notFound("This page does not exist.")
	}

	return p.render(name, page{Title: l.title, Data: loginData{}})
}

func (c *Console) followLink(p *call) error {
	name := p.r.PathValue("page")
	l, ok := linkPages[name]
	if !ok {
		return notFound("This page does not exist.")
	}

	d := loginData{
		Email: strings.TrimSpace(p.r.PostFormValue("email")),
		Name:  strings.TrimSpace(p.r.PostFormValue("name")),
		Token: strings.TrimSpace(p.r.PostFormValue("token")),
	}
	if _, token, ok := strings.Cut(d.Token, "#token="); ok { // the user has pasted the whole link
		d.Token = token
	}

	given := map[string]string{
		"email":    d.Email,
		"name":     d.Name,
		"token":    d.Token,
		"new":      p.r.PostFormValue("new"),
		"password": p.r.PostFormValue("password"),
	}
	in := map[string]string{}
	for _, f := range l.fields {
		in[f] = given[f]
	}

	err := errSessionEnded
	if !l.loggedIn {
		_, err = p.ask(http.MethodPost, l.api, in, nil)
	} else if p.session != nil && p.session.Access != "" {
		_, err = p.as(http.MethodPost, l.api, in, nil)
	}

	if errors.Is(err, errSessionEnded) {
		err = &problem{
			Status: http.StatusUnauthorized,
			Code:   "unauthenticated",
			Title:  "Log in first",
			Detail: "Log in as the user who asked for this change. Then open the link again.",
		}
	}

	if err == nil {
		return p.redirect(Links + "/" + name + "?done=" + name)
	}

	if wrong, ok := errors.AsType[*problem](err); ok && strings.HasPrefix(wrong.Code, "token_") {
		d.Token = "" // the form asks for another one
	}

	return p.again(name, l.title, d, err)
}
