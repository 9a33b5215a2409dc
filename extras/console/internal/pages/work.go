package pages

import (
	"context"
	"errors"
	"fmt"
	"net/url"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/http/operatorapi"
	"github.com/cqrsflow/cqrsflow/internal/operator"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/consumerinfo"
)

// streamWork says what consumers have and have not done for one stream, and which deadlines can apply to the stream.
type streamWork struct {
	Jobs jobs.Page
	// Finished is nil if it could not be listed, or if it is empty and no subscriber reads the stream's log.
	Finished  *jobs.FinishedPage
	Paused    []pausedConsumer
	Deadlines []streamDeadline
	// Unknown is true if the API could not measure the consumers, or could not list the jobs.
	Unknown bool
}

// pausedConsumer is a paused consumer that has yet to read events in the stream's partition.
type pausedConsumer struct {
	Name        string
	FirstUnread event.Position
}

// workTimeout keeps the page of a stream usable during an outage of Kafka, which the rest of the page does not need.
const workTimeout = 2 * time.Second

// finishedPerStream limits the finished jobs on the page of a stream.
const finishedPerStream = 10

// workOf returns the work of a stream. path is the stream's path in the API. The result is empty for users who may not
// see the pipeline. Call it within concurrently, because it replaces the call's request.
func (c *call) workOf(agg *aggregate, id, path string) (work streamWork) {
	if !c.session.Sees("pipeline") { // Each denied request would add a line to the audit log.
		return work
	}

	ctx, cancel := context.WithTimeout(c.r.Context(), workTimeout)
	defer cancel()
	original := c.r
	c.r = original.WithContext(ctx)
	defer func() { c.r = original }()

	// An event moves from the log to the jobs, and then to the finished jobs, so they are read in this order.
	filter := url.Values{"stream": {agg.Name + "/" + id}}
	consumers, consumersErr := c.consumersOf(agg, id, path)
	list, jobsErr := c.listJobs(filter, jobs.DefaultLimit, "")
	finished, finishedErr := c.listFinished(filter, finishedPerStream, "")
	work.Jobs = list
	if finishedErr == nil && (len(finished.Items) > 0 || slices.ContainsFunc(consumers, isSubscriber)) {
		work.Finished = &finished
	}

	work.Unknown = errors.Join(
		ignoreRejection(consumersErr), ignoreRejection(jobsErr), ignoreRejection(finishedErr)) != nil
	for _, item := range consumers {
		if deadline, ok := deadlineOf(item, agg); ok {
			work.Deadlines = append(work.Deadlines, deadline)
		}

		if first, err := event.ParsePosition(item.FirstUnread); item.FirstUnread != "" && err == nil {
			work.Paused = append(work.Paused, pausedConsumer{Name: item.Name, FirstUnread: first})
		}
	}

	return work
}

func isSubscriber(item *consumer) bool { return item.Kind == string(consumerinfo.Subscriber) }

// consumersOf returns the consumers that read the log of a stream.
func (c *call) consumersOf(agg *aggregate, id, path string) ([]*consumer, error) {
	address, err := c.addressOf(agg, id, path)
	if err != nil {
		return nil, err
	}

	request := operator.ListRequest{Aggregate: address.Log(), Stream: address.Key()}
	list, err := callVerb(c, operatorapi.ListConsumers, request)
	return asConsumers(list.Items), err
}

// unreadEvents are the events of a stream that a paused consumer has yet to read: the one with the sequence From, and
// all later ones.
type unreadEvents struct {
	Consumer string
	From     int64
	// MayBeMore is true if the events before From were not examined.
	MayBeMore bool
}

// findUnread compares the positions of paused consumers with the last events of a stream, whose version is latest.
func (c *call) findUnread(path string, latest int64, paused []pausedConsumer) (unread []unreadEvents, _ error) {
	if len(paused) == 0 {
		return nil, nil
	}

	var events struct{ Items []streamEvent }
	after := max(0, latest-eventsPerPage)
	if err := c.get(fmt.Sprintf("%s/events?after=%d&limit=%d", path, after, eventsPerPage), &events); err != nil {
		return nil, err
	}

	for _, reader := range paused {
		first := slices.IndexFunc(events.Items, func(e streamEvent) bool {
			position, err := event.ParsePosition(e.Position)
			return err == nil && position.Offset >= reader.FirstUnread.Offset
		})
		if first >= 0 {
			unread = append(unread, unreadEvents{
				Consumer:  reader.Name,
				From:      events.Items[first].Sequence,
				MayBeMore: first == 0 && after > 0,
			})
		}
	}

	return unread, nil
}

// addressOf returns the address of a stream without a tenant. The API's document does not name the boundary of an
// aggregate type, but the position of each event does.
func (c *call) addressOf(agg *aggregate, id, path string) (event.Address, error) {
	address := event.Address{Aggregate: agg.Name, Stream: event.StreamID(id)}
	first, found, err := c.firstEvent(path)
	if !found {
		return address, err
	}

	if position, err := event.ParsePosition(first.Position); err == nil && position.Aggregate != agg.Name {
		address.Boundary = position.Aggregate
	}

	return address, nil
}
