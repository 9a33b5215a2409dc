package pages

import (
	"cmp"
	"crypto/rand"
	"crypto/sha256"
	"encoding/hex"
	"maps"
	"net/url"
	"slices"
	"time"
)

// Back may load a page anew, and its form then cannot be told from a deliberate second one. So the browser remembers
// its latest actions, and the console asks before it repeats one that would take effect again.

// action is what a form asks for.
type action struct {
	// subject distinguishes the actions of forms that have the same address.
	subject string
	// warning says what a repetition does. If it is empty, a repetition needs no confirmation.
	warning string
}

// pastAction is an action that has succeeded.
type pastAction struct {
	// Digest stands for the user, the address of the form, and the subject.
	Digest string
	// Key is the form's value of the template "once".
	Key  string
	Time time.Time
	// Result is the address of the page that has followed.
	Result string
}

const maxPastActions = 5

// actionsCookie has the latest action first.
var actionsCookie = sealedCookie[[]pastAction]{name: "__Host-cqrsflow-actions", lifetime: time.Hour}

// againData is the data of the page that asks whether to repeat an action.
type againData struct {
	Earlier         pastAction
	Warning, Action string
	Values          url.Values
}

// perform calls run, and redirects to the address that it returns. If the browser has already sent this very form, it
// redirects to the earlier result instead. The form needs the template "once".
func (c *call) perform(a action, run func() (address string, _ error)) error {
	path := c.r.URL.EscapedPath()
	current := pastAction{
		Digest: c.digestOf(path, a),
		Key:    cmp.Or(c.r.PostForm.Get("once"), rand.Text()),
		Time:   c.cfg.Now(),
	}

	past, _ := actionsCookie.get(c)
	past = slices.DeleteFunc(past, func(p pastAction) bool {
		return current.Time.Sub(p.Time) >= actionsCookie.lifetime
	})
	if i := slices.IndexFunc(past, func(p pastAction) bool { return p.Digest == current.Digest }); i >= 0 {
		earlier := past[i]
		if earlier.Key == current.Key {
			return c.redirect(earlier.Result)
		}

		// A confirmation names the action that it repeats, so it is valid only once.
		if a.warning != "" && c.r.PostForm.Get("again") != earlier.Key {
			data := againData{Earlier: earlier, Warning: a.warning, Action: path, Values: maps.Clone(c.r.PostForm)}
			data.Values.Del("once")
			data.Values.Set("again", earlier.Key)
			return c.render("again", page{Title: "Do it again?", Data: data})
		}

		past = slices.Delete(past, i, i+1)
	}

	var err error
	if current.Result, err = run(); err != nil {
		return err
	}

	actionsCookie.set(c, slices.Insert(past[:min(len(past), maxPastActions-1)], 0, current))
	return c.redirect(current.Result)
}

// forgetAction lets the user repeat an action that has been undone. path is the address of its form.
func (c *call) forgetAction(path string, a action) {
	if past, found := actionsCookie.get(c); found {
		digest := c.digestOf(path, a)
		actionsCookie.set(c, slices.DeleteFunc(past, func(p pastAction) bool { return p.Digest == digest }))
	}
}

func (c *call) digestOf(path string, a action) string {
	digest := sha256.Sum256([]byte(c.session.User + "\n" + path + "\n" + a.subject))
	return hex.EncodeToString(digest[:12])
}
