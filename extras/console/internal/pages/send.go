package pages

import (
	"errors"
	"net/http"
	"net/url"
	"strconv"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/api"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// sendPath is the path of the page that sends commands.
const sendPath = Root + "/send"

// sendInputs are the names that the form of a command uses for itself.
var sendInputs = []string{"aggregate", "command", "id", "key", "back", "expected", "retry", "more", "less"}

// sendParams returns the values that select a form of a command, and belong into its address.
func sendParams(values url.Values) url.Values {
	params := url.Values{}
	for _, name := range []string{"aggregate", "command", "id", "expected", "key", "back"} {
		if value := values.Get(name); value != "" {
			params.Set(name, value)
		}
	}

	return params
}

// sendData is the data of the page that sends commands.
type sendData struct {
	Catalog   *catalog
	Aggregate *aggregate
	Command   *command
	ID        string // the stream's ID
	Key       string // the command's ID, so that a form that is sent twice takes effect once
	Expected  string // the version that the stream must have, or empty for any version
	Fields    []field
	Problem   *api.Problem
	Outcome   *outcome
	// Back is true if the user returns to the stream's page after an accepted command.
	Back bool
	// IsRetry is true if the form has been sent with the same key before, and the outcome has remained unknown.
	IsRetry bool
}

// sendPage shows the form of a command. Even a command without fields needs the form, because following a link must not
// send a command.
func (c *call) sendPage() error {
	params := c.r.URL.Query()
	data, err := c.sendData(params)
	if err != nil {
		return err
	}

	if !c.offers().Command(data.Aggregate.Name, data.Command.Name) {
		return &api.Problem{
			Status: http.StatusForbidden,
			Code:   "permission_denied",
			Title:  "Permission denied",
			Detail: "You may not send this command.",
		}
	}

	// The key is in the address, so that the form has the same key after Back.
	if params.Get("key") == "" {
		params.Set("key", data.Key)
		return c.redirect(sendPath + "?" + params.Encode())
	}

	if c.isRestored {
		data.IsRetry = c.typed.Has("retry")
		data.Fields = data.Catalog.fields(data.Command, data.Catalog.readForm(data.Command.Schema, c.typed, ""))
		return c.renderSend(data)
	}

	known, err := c.initialInputs(data)
	if err != nil {
		return err
	}

	// Suggest an unused ID for a new stream, unless only the user knows with which partition key it must begin.
	if data.ID == "" && !data.Aggregate.IsKeyed {
		const randomDigits = 6 // the end of a generated command ID is random
		data.ID = data.Aggregate.Name[:1] + "-" + data.Key[max(0, len(data.Key)-randomDigits):]
	}

	data.Fields = data.Catalog.fields(data.Command, known)
	return c.renderSend(data)
}

// initialInputs returns what a new form is filled in with, in the shape of a result of readForm.
func (c *call) initialInputs(data *sendData) (any, error) {
	if data.Aggregate.Name == experimentAggregate && data.Command.Name == "define" && data.ID != "" {
		var current results
		err := c.get(resultsPath(data.ID), &current)
		body := map[string]any{"plan": current.Plan}
		return data.Catalog.toInputs(data.Command.Schema, body, c.zone), ignoreRejection(err)
	}

	known := map[string]any{}
	if c.session.Has("customer") {
		known["customer"] = userInput(c.session.User) // customers may place only their own orders
	}

	return known, nil
}

// sendData builds the page's data from URL or form parameters. It fails if there is no such command.
func (c *call) sendData(params url.Values) (*sendData, error) {
	known, err := c.loadCatalog()
	if err != nil {
		return nil, err
	}

	data := &sendData{
		Catalog:  known,
		ID:       strings.TrimSpace(params.Get("id")),
		Expected: strings.TrimSpace(params.Get("expected")),
		Key:      params.Get("key"),
		Back:     params.Get("back") != "",
		IsRetry:  params.Get("retry") != "",
	}
	if data.Key == "" {
		data.Key = newKey()
	}

	data.Aggregate = known.findAggregate(params.Get("aggregate"))
	if data.Aggregate != nil {
		data.Command = data.Aggregate.findCommand(params.Get("command"))
	}
	if data.Command == nil {
		return nil, notFound("This command does not exist.")
	}

	return data, nil
}

// send sends the command. It shows the outcome if the command was accepted, and otherwise the form again.
func (c *call) send() error {
	form := c.r.PostForm
	data, err := c.sendData(form)
	if err != nil {
		return err
	}

	filled := data.Catalog.readForm(data.Command.Schema, form, "")
	if form.Has("more") || form.Has("less") { // the user has only changed the number of items in a list
		data.Fields = data.Catalog.fields(data.Command, filled)
		return c.renderSend(data)
	}

	filled = withoutEmptyItems(filled)
	data.Fields = data.Catalog.fields(data.Command, filled)
	body, invalid := data.Catalog.toJSON(data.Command.Schema, filled, "", c.zone)
	if invalid = append(invalid, data.checkStream()...); len(invalid) > 0 {
		data.Problem = invalidFields(http.StatusUnprocessableEntity, invalid)
		return c.renderSend(data)
	}

	result, err := c.deliver(data, body)
	if failure, ok := errors.AsType[*api.Problem](err); ok {
		data.setProblem(failure)
		return c.renderSend(data)
	}
	if err != nil {
		return err
	}

	// The stream's page shows the result best, unless its read models do not have it yet.
	if data.Back && !result.Uncompared && len(result.Behind) == 0 {
		return c.redirect(resultAddress(data.Aggregate, data.ID, result))
	}

	result.State = data.Aggregate.stateWithZeros(result.State)
	data.Outcome = result
	return c.renderSend(data)
}

// checkStream returns the errors of the inputs that select the stream.
func (d *sendData) checkStream() (invalid []event.FieldError) {
	if event.CheckStreamID(d.ID) != nil {
		const rule = "must have 1 to 128 of the characters A-Z a-z 0-9 . _ : -"
		invalid = append(invalid, event.FieldError{Field: "id", Message: rule})
	}

	if _, err := strconv.ParseUint(d.Expected, 10, 63); d.Expected != "" && err != nil {
		invalid = append(invalid, event.FieldError{Field: "expected", Message: "must be a whole number from 0"})
	}

	return invalid
}

// setProblem prepares the form for another attempt after a command has failed.
func (d *sendData) setProblem(failure *api.Problem) {
	d.Problem = failure
	failure.State = d.Aggregate.stateWithZeros(failure.State)
	placeErrors(failure, d.Fields)
	switch {
	case failure.Code == wire.CodeCommandIDReused:
		d.Key, d.IsRetry = newKey(), false
		d.Problem = &api.Problem{
			Status: failure.Status,
			Title:  "Not sent",
			Detail: "This form has already been accepted with other values. Press Send again to send these values " +
				"as another command.",
		}
	case failure.Status == http.StatusGatewayTimeout, failure.Status == http.StatusBadGateway:
		d.IsRetry = true
	}
}

// RejectedLines returns the state in which the command was rejected.
func (d *sendData) RejectedLines() []line {
	if d.Problem == nil {
		return nil
	}

	return plainLines(parseTree(d.Problem.State).without("id", "version"))
}

// ResultAddress returns the address of the stream's page after an accepted command.
func (d *sendData) ResultAddress() string { return resultAddress(d.Aggregate, d.ID, d.Outcome) }

func (c *call) renderSend(data *sendData) error {
	result := page{Title: data.Command.Summary, Active: data.Aggregate.Plural, Data: data}
	if data.Problem != nil {
		result.Status = pageStatus(data.Problem)
	}

	return c.render("send", result)
}

// deliver sends the command to the API.
func (c *call) deliver(data *sendData, body any) (*outcome, error) {
	header := []string{"Idempotency-Key", data.Key, "Cqrs-Wait-For", "sql, history"}
	// The page lists a transaction's events, and the permission to see them can depend on the states of their streams.
	header = append(header, "Prefer", "return=all-states")
	if data.Expected == "0" { // the stream must not exist yet
		header = append(header, "If-None-Match", "*")
	} else if data.Expected != "" {
		header = append(header, "If-Match", `"`+data.Expected+`"`)
	}

	var result outcome
	path := "/v1/" + data.Aggregate.Plural + "/" + url.PathEscape(data.ID) + "/" + data.Command.Name
	_, err := c.requestAsUser(http.MethodPost, path, body, &result, header...)
	return &result, err
}
