package pages

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strings"

	"github.com/google/uuid"
)

// sendData is the data of the page that sends commands.
type sendData struct {
	Known     *catalog
	Aggregate *aggregate
	Command   *command
	ID        string
	Key       string // the command's ID, so that a form that is sent twice takes effect once
	Expected  string
	Fields    []field
	Problem   *problem
	Outcome   *outcome
	Path      string
	// Back is true if the stream's page shows the result.
	Back bool
}

// sendPage shows the form of a command. Even one without fields is sent only from here, not by the link to this page.
func (c *Console) sendPage(p *call) error {
	d, err := p.sendData(p.r.URL.Query())
	if err != nil {
		return err
	}
	if d.Command == nil {
		return notFound("This command does not exist.")
	}

	var example map[string]any
	_ = json.Unmarshal(d.Command.Example, &example) // without an example, the form is empty
	if _, ok := example["customer"]; ok && p.session.Has("customer") {
		example["customer"] = p.session.User // customers may place only their own orders
	}
	if d.ID == "" { // suggest an unused ID for a new stream
		d.ID = d.Aggregate.Name[:1] + "-" + d.Key[len(d.Key)-6:]
	}

	d.Fields = d.Known.fields(d.Command.Schema, example)
	return p.render("send", page{Title: d.Command.Summary, Active: d.Aggregate.Plural, Data: d})
}

func (c *call) sendData(q url.Values) (*sendData, error) {
	known, err := c.known()
	if err != nil {
		return nil, err
	}

	d := &sendData{
		Known:    known,
		ID:       strings.TrimSpace(q.Get("id")),
		Expected: strings.TrimSpace(q.Get("expected")),
		Key:      q.Get("key"),
		Back:     q.Get("back") != "",
	}
	if d.Key == "" {
		d.Key = newKey()
	}

	d.Aggregate = known.of(q.Get("aggregate"))
	if d.Aggregate != nil {
		d.Command = d.Aggregate.command(q.Get("command"))
	}
	if d.Command != nil {
		d.Path = "/v1/" + d.Aggregate.Plural + "/" + url.PathEscape(d.ID) + "/" + d.Command.Name
	}

	return d, nil
}

// send sends the command, and shows the outcome above the form.
func (c *Console) send(p *call) error {
	if err := p.r.ParseForm(); err != nil {
		return badRequest("The form could not be read.")
	}

	form := p.r.PostForm
	d, err := p.sendData(form)
	if err != nil {
		return err
	}
	if d.Command == nil {
		return notFound("This command does not exist.")
	}

	filled := d.Known.filled(d.Command.Schema, form, "")
	d.Fields = d.Known.fields(d.Command.Schema, filled)
	body, problems := d.Known.value(d.Command.Schema, filled, "")
	if body == nil {
		body = map[string]any{}
	}

	switch {
	case form.Get("more") != "": // the user wants one more item in a list
		return p.render("send", page{Title: d.Command.Summary, Active: d.Aggregate.Plural, Data: d})
	case d.ID == "":
		problems = append(problems, fieldError{"ID", "is missing"})
	}

	if len(problems) > 0 {
		d.Problem = &problem{
			Status: http.StatusUnprocessableEntity,
			Title:  "Not sent",
			Detail: "Some fields are invalid.",
			Errors: problems,
		}
		return p.render("send", page{
			Title:  d.Command.Summary,
			Active: d.Aggregate.Plural,
			Status: d.Problem.Status,
			Data:   d,
		})
	}

	if err := p.deliver(d, body); err != nil {
		return err
	}

	status := 0
	switch o := d.Outcome; {
	case o == nil:
		status = min(d.Problem.Status, http.StatusInternalServerError)
	case d.Back: // the form came from the stream's page, which shows the result best
		done := map[bool]string{true: "sent", false: "nothing"}[len(o.Events) > 0]
		return p.redirect(fmt.Sprintf("%s/streams/%s/%s?version=%d&done=%s", Root, d.Aggregate.Name,
			url.PathEscape(d.ID), o.Version, done))
	default:
		d.Key = newKey() // the next time, the form is another command
	}

	return p.render("send", page{Title: d.Command.Summary, Active: d.Aggregate.Plural, Status: status, Data: d})
}

// deliver sends the command, and sets its outcome or the problem. It returns only errors that are not about the
// command.
func (c *call) deliver(d *sendData, body any) error {
	header := []string{"Idempotency-Key", d.Key, "Cqrs-Wait-For", "sql, history"}
	if d.Expected == "0" {
		header = append(header, "If-None-Match", "*")
	} else if d.Expected != "" {
		header = append(header, "If-Match", `"`+d.Expected+`"`)
	}

	var o outcome
	h, err := c.as(http.MethodPost, d.Path, body, &o, header...)
	if errors.As(err, &d.Problem) && (d.Problem.CommandID != "" || d.Problem.Status < http.StatusInternalServerError) {
		return nil
	}
	if err != nil {
		return err
	}

	o.Replayed = h.Get("Idempotent-Replayed") != ""
	d.Outcome = &o
	return nil
}

// newKey returns a new command ID.
func newKey() string { return uuid.Must(uuid.NewV7()).String() }
