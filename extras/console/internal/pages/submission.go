package pages

import (
	"errors"
	"net/http"

	"github.com/google/uuid"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// withForm parses the request's form before it calls the handler. A page that the handler renders keeps what the user
// has typed.
func withForm(handle func(*call) error) func(*call) error {
	return func(c *call) error {
		if err := c.r.ParseForm(); err != nil {
			return unreadableForm()
		}

		if c.r.Method == http.MethodPost {
			c.typed = c.r.PostForm
		}

		return handle(c)
	}
}

func unreadableForm() *api.Problem { return badRequest("The form could not be read.") }

// formOf is like withForm, for a form on another page. If the action fails, it shows that page again, with the problem
// and with what the user has typed.
func formOf(page, action func(*call) error) func(*call) error {
	return withForm(func(c *call) error {
		err := action(c)
		if !errors.As(err, &c.failure) {
			return err
		}

		if c.failure.Code == "reauthentication_required" {
			c.afterLogin, _ = c.saveDraft()
		}

		if page(c) != nil { // The reason why the action has failed matters more.
			c.failure = nil
			return err
		}

		return nil
	})
}

// newKey returns a new idempotency key.
func newKey() string { return uuid.Must(uuid.NewV7()).String() }

// once returns the header with which the accounts API recognizes a repeated submission of a form. The form needs the
// template "once".
func (c *call) once() []string {
	if key := c.r.PostFormValue("once"); key != "" {
		return []string{"Idempotency-Key", key}
	}

	return nil
}
