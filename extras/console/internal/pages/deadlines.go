package pages

import (
	"encoding/json"
	"strings"
	"time"
)

// streamDeadline is a deadline of a stream's aggregate type.
type streamDeadline struct {
	// Consumer is the name of the deadline, such as "booking.payBy".
	Consumer string
	// Field is the path of the time in the state, such as "payBy".
	Field  string
	Paused bool
}

// deadlineOf returns the deadline that a consumer is, or false if the consumer is no deadline of the aggregate type.
func deadlineOf(item *consumer, agg *aggregate) (streamDeadline, bool) {
	field, isOfAggregate := strings.CutPrefix(item.Name, agg.Name+".")
	if item.Kind != "deadline" || !isOfAggregate {
		return streamDeadline{}, false
	}

	return streamDeadline{Consumer: item.Name, Field: field, Paused: item.Pause != nil}, true
}

// pendingDeadline is a deadline whose time is set in the current state of a stream.
type pendingDeadline struct {
	streamDeadline
	DueAt time.Time
}

// pendingDeadlines returns the deadlines whose times the state contains.
func pendingDeadlines(deadlines []streamDeadline, state json.RawMessage) []pendingDeadline {
	if len(deadlines) == 0 {
		return nil
	}

	tree := parseTree(state)
	var pending []pendingDeadline
	for _, deadline := range deadlines {
		if dueAt := tree.timeAt(deadline.Field); !dueAt.IsZero() {
			pending = append(pending, pendingDeadline{streamDeadline: deadline, DueAt: dueAt})
		}
	}

	return pending
}

// timeAt returns the time in a member, or the zero time if there is none. Dots in path separate the keys of nested
// objects. The receiver may be nil.
func (n *node) timeAt(path string) time.Time {
	if n == nil {
		return time.Time{}
	}

	key, rest, isNested := strings.Cut(path, ".")
	for _, member := range n.Items {
		if member.Key != key {
			continue
		}
		if isNested {
			return member.timeAt(rest)
		}

		return member.At
	}

	return time.Time{}
}
