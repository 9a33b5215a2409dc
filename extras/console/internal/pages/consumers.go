package pages

import (
	"net/url"
	"slices"

	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator"
)

// consumer is the status of a consumer of any kind, with the methods that the templates need.
type consumer operator.ConsumerStatus

// Path returns the path of the consumer's page.
func (c *consumer) Path() string { return consumerPagePath(c.Name) }

func consumerPagePath(name string) string { return Root + "/pipeline/" + url.PathEscape(name) }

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

// asConsumers gives statuses the methods that the templates need.
func asConsumers(statuses []operator.ConsumerStatus) []*consumer {
	consumers := make([]*consumer, len(statuses))
	for i := range statuses {
		consumers[i] = (*consumer)(&statuses[i])
	}

	return consumers
}

// consumerNamed returns the consumer with a name, or nil.
func consumerNamed(statuses []operator.ConsumerStatus, name string) *consumer {
	i := slices.IndexFunc(statuses, func(status operator.ConsumerStatus) bool { return status.Name == name })
	if i < 0 {
		return nil
	}

	return (*consumer)(&statuses[i])
}

// consumersData is the data of the list of consumers.
type consumersData struct {
	Items   []*consumer
	Unknown string
}

// consumers shows the consumers of all kinds.
func (c *call) consumers() error {
	list, err := callVerb(c, operatorapi.ListConsumers, operator.ListRequest{})
	if err != nil {
		return err
	}

	data := consumersData{Items: asConsumers(list.Items), Unknown: list.Unknown}
	const refreshSeconds = 10 // The API does not cache this list, and reads all dead letters of reactors for it.
	return c.render("consumers", page{Title: "Consumers", Active: "consumers", Live: refreshSeconds, Data: data})
}

// findConsumer returns the consumer in the request's path. It tries the status of the pipeline first, because that
// status is cached and contains the rates.
func (c *call) findConsumer() (*consumer, error) {
	name := c.r.PathValue("name")
	status, err := callVerb(c, operatorapi.Status, operatorapi.None{})
	if err != nil {
		return nil, err
	}
	if found := consumerNamed(status.Consumers, name); found != nil {
		return found, nil
	}

	list, err := callVerb(c, operatorapi.ListConsumers, operator.ListRequest{}) // It also has the removed consumers.
	if err != nil {
		return nil, err
	}
	if found := consumerNamed(list.Items, name); found != nil {
		return found, nil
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
		data.Size, err = callOptional(c, operatorapi.Size, operator.VersionRequest{Projection: found.Name})
		data.IsSizeUnknown = ignoreRejection(err) != nil
	}

	result := page{Title: found.Name, Active: "consumers", Live: liveInterval, Data: data}
	result.Done = found.confirmation(c.r.URL.Query())
	return c.render("consumer", result)
}
