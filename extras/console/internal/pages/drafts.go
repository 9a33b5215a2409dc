package pages

import (
	"crypto/rand"
	"maps"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"time"
)

// draft is a form that was not sent because it needs a login. After the login, its page shows the form as it was.
type draft struct {
	// ID is also the parameter "draft" of that page, so that no other page takes the values.
	ID string
	// User is the only user who may see the draft. It is empty if the browser no longer had a session.
	User   string
	Values url.Values
}

var draftCookie = sealedCookie[draft]{name: "__Host-cqrsflow-draft", lifetime: time.Hour}

// passwordInputs are the inputs of the account page that are never stored or shown again.
var passwordInputs = []string{"current", "new", "code"}

// draftValues returns the part of the submitted form that may be shown again.
func (c *call) draftValues() url.Values {
	values := maps.Clone(c.r.PostForm)
	if strings.HasPrefix(c.r.URL.Path, Root+"/account/") {
		maps.DeleteFunc(values, func(name string, _ []string) bool { return slices.Contains(passwordInputs, name) })
	}

	return values
}

// saveDraft stores the submitted form, and returns the address that shows it again. If the form is too large for a
// cookie, isSaved is false, and the address shows an empty form.
func (c *call) saveDraft() (address string, isSaved bool) {
	saved := draft{ID: rand.Text(), Values: c.draftValues()}
	if c.session != nil {
		saved.User = c.session.User
	}

	page, query := c.pageOfForm()
	query.Set("draft", saved.ID)
	return page + "?" + query.Encode(), draftCookie.set(c, saved)
}

// pageOfForm returns the path and the parameters of the page that has the submitted form.
func (c *call) pageOfForm() (string, url.Values) {
	action := c.r.URL.EscapedPath()
	switch {
	case action == sendPath:
		return action, sendParams(c.r.PostForm)
	case strings.HasPrefix(action, Links+"/"), slices.Contains([]string{"seek", "plan-redo"}, path.Base(action)):
		return action, url.Values{}
	}

	return path.Dir(action), url.Values{} // the action follows the path of its page, as in /users/u-1/lock
}

// restoreDraft fills in the form of a page whose address names the saved draft.
func (c *call) restoreDraft() {
	id := c.r.URL.Query().Get("draft")
	if id == "" {
		return
	}

	saved, found := draftCookie.get(c)
	if found && saved.ID == id && (saved.User == "" || saved.User == c.session.User) {
		c.typed = saved.Values
		c.isRestored = true
	}
}

// unsentData is the data of the page that holds a form while the user logs in in another tab.
type unsentData struct {
	Action string
	Values url.Values
}

// notSent responds to a form that was submitted without a valid session.
func (c *call) notSent() error {
	if err := c.r.ParseForm(); err != nil {
		return unreadableForm()
	}

	next, isSaved := c.saveDraft()
	c.session, c.sessionChanged = nil, true
	if isSaved && !c.hasOnlyCustomLogin() {
		return c.redirect(Root + "/login?" + url.Values{"next": {next}, "why": {"unsent"}}.Encode())
	}

	data := unsentData{Action: c.r.URL.EscapedPath(), Values: c.draftValues()}
	return c.render("unsent", page{Title: "Not sent", Status: http.StatusUnauthorized, Data: data})
}
