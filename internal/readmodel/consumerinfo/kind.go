package consumerinfo

// Kind is what a consumer does. The API and the metrics show it.
type Kind string

// The kinds of consumers.
const (
	// Projection writes PostgreSQL tables. Lists and the history are projections, too.
	Projection Kind = "projection"
	// Index is a search index whose documents come from events, or from the rows of lists.
	Index Kind = "index"
	// Subscriber calls functions. It is never rebuilt, because that would repeat its effects.
	Subscriber Kind = "subscriber"
	// Reactor sends commands for events.
	Reactor Kind = "reactor"
	// Outbound publishes records for events to a foreign topic.
	Outbound Kind = "outbound"
	// Inbound sends commands for the records of a foreign topic.
	Inbound Kind = "inbound"
	// Deadline sends a command when a time in a stream's state has come.
	Deadline Kind = "deadline"
)

// Noun returns the term for the kind in messages, such as "outbound topic".
func (k Kind) Noun() string {
	if k == Outbound || k == Inbound {
		return string(k) + " topic"
	}

	return string(k)
}

// IsReadModel reports whether consumers of the kind are built from the log, so that they can be rebuilt at any time.
func (k Kind) IsReadModel() bool { return k == Projection || k == Index }
