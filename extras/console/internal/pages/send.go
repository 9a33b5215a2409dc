package pages

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/google/uuid"

	"github.com/cqrsflow/cqrsflow/internal/http/api"
)

// sendData is the data of the page that sends commands.
type sendData struct {
	Catalog   *catalog
	Aggregate *aggregate
	Command   *command
	ID        string // the stream's ID
	Key       string // the command's ID, so that a form that is sent twice takes effect once
	Expected  string // the version that the stream must have, or empty for any version
	Fields    []field
	Problem   *problem
	Outcome   *outcome
	Path      string // the API path that the command is sent to
	// Back is true if the user returns to the stream's page after an accepted command.
	Back bool
	// IsRetry is true if the form has been sent with the same key before, and the outcome has remained unknown.
	IsRetry bool
}

// sendPage shows the form of a command. Even a command without fields needs the form, because following a link must not
// send a command.
func (c *call) sendPage() error {
	data, err := c.sendData(c.r.URL.Query())
	if err != nil {
		return err
	}

	var example map[string]any
	_ = json.Unmarshal(data.Command.Example, &example) // without an example, the form is empty
	if _, ok := example["customer"]; ok && c.session.Has("customer") {
		example["customer"] = c.session.User // customers may place only their own orders
	}

	// Suggest an unused ID for a new stream, unless only the user knows with which partition key it must begin.
	if data.ID == "" && !data.Aggregate.IsKeyed {
		const randomDigits = 6 // the end of a generated command ID is random
		data.ID = data.Aggregate.Name[:1] + "-" + data.Key[max(0, len(data.Key)-randomDigits):]
	}

	data.Fields = data.Catalog.fields(data.Command.Schema, example)
	return c.renderSend(data, http.StatusOK)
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

	data.Path = "/v1/" + data.Aggregate.Plural + "/" + url.PathEscape(data.ID) + "/" + data.Command.Name

	return data, nil
}

// send sends the command, and shows the outcome above the form.
func (c *call) send() error {
	form := c.r.PostForm
	data, err := c.sendData(form)
	if err != nil {
		return err
	}

	filled := data.Catalog.readForm(data.Command.Schema, form, "")
	data.Fields = data.Catalog.fields(data.Command.Schema, filled)
	body, problems := data.Catalog.toJSON(data.Command.Schema, filled, "")
	if body == nil {
		body = map[string]any{}
	}

	switch {
	case form.Get("more") != "": // the user wants one more item in a list
		return c.renderSend(data, http.StatusOK)
	case data.ID == "":
		problems = append(problems, fieldError{"ID", "is missing"})
	}

	if len(problems) > 0 {
		data.Problem = &problem{
			Status: http.StatusUnprocessableEntity,
			Title:  "Not sent",
			Detail: "Some fields are invalid.",
			Errors: problems,
		}
		return c.renderSend(data, data.Problem.Status)
	}

	if err := c.deliver(data, body); err != nil {
		return err
	}

	if data.Outcome != nil {
		data.Outcome.State = data.Aggregate.stateWithZeros(data.Outcome.State)
	} else {
		data.Problem.State = data.Aggregate.stateWithZeros(data.Problem.State)
	}

	status := http.StatusOK
	switch result := data.Outcome; {
	case result == nil:
		status = min(data.Problem.Status, http.StatusInternalServerError)
		if !data.IsRetry { // The API cannot know that the console has generated the key.
			data.Problem.Detail = strings.TrimSuffix(data.Problem.Detail, api.EarlierAttemptsWarning)
		}

		data.IsRetry = data.IsRetry || data.Problem.Status == http.StatusGatewayTimeout
	case data.Back && !result.Uncompared: // the form came from the stream's page, which shows the result best
		done := "sent"
		if len(result.Events) == 0 {
			done = "nothing"
		}

		return c.redirect(fmt.Sprintf("%s/streams/%s/%s?version=%d&done=%s", Root, data.Aggregate.Name,
			url.PathEscape(data.ID), result.Version, done))
	default:
		data.Key = newKey() // submitting the form again sends a new command
		data.IsRetry = false
	}

	return c.renderSend(data, status)
}

func (c *call) renderSend(data *sendData, status int) error {
	title := data.Command.Summary
	return c.render("send", page{Title: title, Active: data.Aggregate.Plural, Status: status, Data: data})
}

// deliver sends the command, and sets data.Outcome or data.Problem. A problem that the page can show next to the form
// is not returned as an error.
func (c *call) deliver(data *sendData, body any) error {
	header := []string{"Idempotency-Key", data.Key, "Cqrs-Wait-For", "sql, history"}
	// The page lists a transaction's events, and the permission to see them can depend on the states of their streams.
	header = append(header, "Prefer", "return=all-states")
	if data.Expected == "0" { // the stream must not exist yet
		header = append(header, "If-None-Match", "*")
	} else if data.Expected != "" {
		header = append(header, "If-Match", `"`+data.Expected+`"`)
	}

	var result outcome
	_, err := c.requestAsUser(http.MethodPost, data.Path, body, &result, header...)
	if errors.As(err, &data.Problem) &&
		(data.Problem.CommandID != "" || data.Problem.Status < http.StatusInternalServerError) {
		return nil
	}

	if err != nil {
		return err
	}

	data.Outcome = &result
	return nil
}

// newKey returns a new command ID.
func newKey() string { return uuid.Must(uuid.NewV7()).String() }
