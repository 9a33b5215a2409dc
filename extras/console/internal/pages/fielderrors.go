package pages

import (
	"net/http"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// invalidField returns the problem of a form with one invalid input. The page shows the message beside that input.
func invalidField(name, message string) *api.Problem {
	return invalidFields(http.StatusBadRequest, []event.FieldError{{Field: name, Message: message}})
}

func invalidFields(status int, errs []event.FieldError) *api.Problem {
	return &api.Problem{Status: status, Code: "invalid_request", Title: "Not sent", Errors: errs}
}

// fieldErrors shows each error of a problem once: beside its input, or else in the note above the form. That note
// precedes the inputs, so a page with errors is rendered twice, and the first pass only finds out which inputs exist.
type fieldErrors struct {
	errors []event.FieldError
	inputs map[string]bool
}

// note returns the part of a problem that is shown above the form.
func (f *fieldErrors) note(failure *api.Problem) *api.Problem {
	if failure == nil {
		return nil
	}

	// The API cannot know that the console has generated the idempotency key. A page that repeats a request says so.
	note := *failure
	note.Detail = strings.TrimSuffix(note.Detail, api.EarlierAttemptsWarning)
	if len(failure.Errors) == 0 {
		return &note
	}

	f.errors = failure.Errors
	note.Errors = slices.DeleteFunc(slices.Clone(f.errors), func(e event.FieldError) bool { return f.inputs[e.Field] })

	// Only the message of a rejection says more than the errors do.
	isRepeated := slices.ContainsFunc(f.errors, func(e event.FieldError) bool {
		return strings.Contains(note.Detail, e.Message)
	})
	if note.Outcome == "rejected" && !isRepeated {
		return &note
	}

	note.Detail = ""
	if len(note.Errors) < len(f.errors) {
		note.Detail = "Correct what is marked below."
	}

	return &note
}

// of returns the errors of an input as one text, and records that the page shows them.
func (f *fieldErrors) of(name string) string {
	if f.inputs == nil {
		f.inputs = map[string]bool{}
	}

	f.inputs[name] = true
	var messages []string
	for _, e := range f.errors {
		if e.Field == name && !slices.Contains(messages, e.Message) {
			messages = append(messages, e.Message)
		}
	}

	return strings.Join(messages, "; ")
}
