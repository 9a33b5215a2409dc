package pages

import (
	"errors"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// consumersPath is the API's path of the consumers. Unlike GET /v1/pipeline, it includes the removed consumers.
const consumersPath = "/v1/pipeline/consumers"

// consumer is the status of a consumer of any kind, with the methods that the templates need.
type consumer operator.ConsumerStatus

// Path returns the path of the consumer's page.
func (c *consumer) Path() string { return consumerPagePath(c.Name) }

func consumerPagePath(name string) string { return Root + "/pipeline/" + url.PathEscape(name) }

// Health returns the condition that needs attention first: removed, paused, stopped, dead-lettered, unknown, behind,
// waiting or fine.
func (c *consumer) Health() string {
	switch {
	case c.State == operator.StateRemoved:
		return "removed"
	case c.Pause != nil:
		return "paused"
	case !c.Running, c.Problem != "":
		return "stopped"
	case c.DeadLettered > 0:
		return "dead-lettered"
	case c.Unknown != "", c.Lag == operator.Unknown:
		return "unknown"
	case c.Lag >= lagThreshold:
		return "behind"
	case c.Waiting > 0 && c.HasPosition(): // A deadline also waits for calls that have not failed.
		return "waiting"
	}

	return "fine"
}

// Role returns the role of the processes that run the consumer.
func (c *consumer) Role() string {
	switch c.Kind {
	case "reactor", "outbound":
		return "react"
	case "inbound", "deadline":
		return "api"
	}

	return "project"
}

// HasPosition reports whether the consumer reads a topic. Only then does it have a lag.
func (c *consumer) HasPosition() bool { return c.Kind != "deadline" }

// CanSeek reports whether an operator can move the consumer. A read model is rebuilt instead.
func (c *consumer) CanSeek() bool {
	return c.HasPosition() && c.Kind != "projection" && c.Kind != "index"
}

// CanRedo reports whether the consumer can repeat selected events.
func (c *consumer) CanRedo() bool { return c.Kind == "subscriber" || c.Kind == "reactor" }

// lagIn returns the lag in the topics of an aggregate type, and whether the consumer reads that type.
func (c *consumer) lagIn(aggregate string) (lag int64, isReader bool) {
	for _, input := range c.Reads {
		if input.Aggregate == aggregate {
			lag = operator.Sum(lag, input.Lag)
			isReader = true
		}
	}

	return lag, isReader
}

// Inputs returns the consumer's progress in each topic that it reads.
func (c *consumer) Inputs() []operator.ConsumerOf {
	switch {
	case c.Inbound != nil:
		return []operator.ConsumerOf{{Topic: c.Topic, Lag: c.Lag, Partitions: c.Inbound.Partitions}}
	case c.HasPosition():
		return c.Reads
	default:
		return nil
	}
}

// TimeLeft returns the estimated time until the consumer has caught up, as text. It is empty if the consumer makes no
// progress.
func (c *consumer) TimeLeft() string {
	if c.Rate < 1 {
		return ""
	}

	return formatDuration(float64(c.Lag) / c.Rate)
}

// Percent returns the progress of the rebuild, or 0 if there is no rebuild.
func (c *consumer) Percent() int64 {
	if c.Rebuild == nil || c.Rebuild.Total <= 0 {
		return 0
	}

	return 100 * c.Rebuild.Done / c.Rebuild.Total
}

// consumerList is the API's response to a GET of consumersPath.
type consumerList struct {
	Items   []*consumer
	Unknown string
}

// consumers shows the consumers of all kinds.
func (c *call) consumers() error {
	var list consumerList
	if err := c.get(consumersPath, &list); err != nil {
		return err
	}

	const refreshSeconds = 10 // The API does not cache this list, and reads all dead letters of reactors for it.
	return c.render("consumers", page{Title: "Consumers", Active: "consumers", Live: refreshSeconds, Data: list})
}

// findConsumer returns the consumer in the request's path. It tries the status of the pipeline first, because that
// status is cached and contains the rates.
func (c *call) findConsumer() (*consumer, error) {
	name := c.r.PathValue("name")
	var status pipeline
	if err := c.get("/v1/pipeline", &status); err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(status.Consumers, func(c consumer) bool { return c.Name == name }); i >= 0 {
		return &status.Consumers[i], nil
	}

	var list consumerList
	if err := c.get(consumersPath, &list); err != nil {
		return nil, err
	}
	if i := slices.IndexFunc(list.Items, func(c *consumer) bool { return c.Name == name }); i >= 0 {
		return list.Items[i], nil
	}

	return nil, notFound("There is no consumer with this name.")
}

// consumerData is the data of a consumer's page.
type consumerData struct {
	*consumer
	// Size is empty unless the consumer is a read model, and the user may see its size.
	Size          operator.Size
	IsSizeUnknown bool
}

// consumerPage shows the status of a consumer, with the forms that operate it.
func (c *call) consumerPage() error {
	found, err := c.findConsumer()
	if err != nil {
		return err
	}

	data := &consumerData{consumer: found}
	if found.Rebuildable && found.Version > 0 {
		path := operatorapi.Prefix + "/" + url.PathEscape(found.Name) + "/size"
		data.IsSizeUnknown = ignoreRejection(c.getOptional(path, &data.Size)) != nil
	}

	return c.render("consumer", page{Title: found.Name, Active: "consumers", Live: liveInterval, Data: data})
}

// consumerActions has the form fields that each action passes to the API.
var consumerActions = map[string][]string{
	"rebuild": nil,
	"pause":   {"reason"},
	"resume":  {"yes"},
	"forget":  {"yes"},
}

// changeConsumer carries out one of consumerActions.
func (c *call) changeConsumer() error {
	name, action := c.r.PathValue("name"), c.r.PathValue("action")
	fields, exists := consumerActions[action]
	if !exists {
		return notFound("This action does not exist.")
	}

	next := consumerPagePath(name) + "?done=" + action
	if action == "forget" {
		if c.r.PostForm.Get("confirm") != name {
			return badRequest("To forget the consumer, type its name. Nothing was changed.")
		}

		c.r.PostForm.Set("yes", "true") // the typed name is the confirmation
		next = Root + "/consumers?done=forget-consumer"
	}

	if err := c.postToConsumer(action, fields, nil); err != nil {
		return err
	}

	return c.redirect(next)
}

// postToConsumer requests an action for the consumer in the request's path, with some fields of the parsed form.
func (c *call) postToConsumer(action string, fields []string, out any) error {
	query := url.Values{}
	for _, field := range fields {
		if value := strings.TrimSpace(c.r.PostForm.Get(field)); value != "" {
			query.Set(field, value)
		}
	}

	path := "/v1/pipeline/" + url.PathEscape(c.r.PathValue("name")) + "/" + action + "?" + query.Encode()
	_, err := c.requestAsUser(http.MethodPost, strings.TrimSuffix(path, "?"), nil, out)
	return err
}

// seekData is the data of the page that moves a consumer.
type seekData struct {
	Consumer *consumer
	To       string
	All      bool
	// Plan is nil before the form is sent, and if there is a Problem.
	Plan    *operator.SeekPlan
	Problem *problem
}

// seek shows the form that moves a consumer. For a POST, it also shows the plan. Only the form below the plan has the
// field "yes", with which the API executes the plan.
func (c *call) seek() error {
	found, err := c.findConsumer()
	if err != nil {
		return err
	}

	data := &seekData{Consumer: found, To: c.r.PostForm.Get("to"), All: c.r.PostForm.Get("all") == "true"}
	result := page{Title: "Seek " + found.Name, Active: "consumers", Data: data}
	if c.r.Method == http.MethodPost {
		err := c.postToConsumer("seek", []string{"to", "all", "yes", "repeatRejected"}, &data.Plan)
		if ignoreRejection(err) != nil {
			return err
		}
		if errors.As(err, &data.Problem) {
			result.Status = data.Problem.Status
		}
	}

	return c.render("seek", result)
}
