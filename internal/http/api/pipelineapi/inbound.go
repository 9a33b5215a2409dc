package pipelineapi

import "time"

// InboundTopic is the progress of a consumer in a foreign topic, whose records become commands.
type InboundTopic struct {
	Partitions []FlowPartition `json:"partitions" nullable:"false"`
	Read       int64           `json:"read" doc:"Sum of the offsets at which the consumer continues."`
	Records    []InboundRecord `json:"records" doc:"The first dead letters, and the first waiting records." nullable:"false"`
}

// InboundRecord describes a record of an inbound topic that is a dead letter or waits.
type InboundRecord struct {
	ID        int64     `json:"id"`
	Partition int32     `json:"partition"`
	Offset    int64     `json:"offset"`
	Key       string    `json:"key" doc:"The first 200 bytes of the key, with backslash escapes for those that are not printable."`
	Waiting   bool      `json:"waiting" doc:"False for a dead letter."`
	Reason    string    `json:"reason"`
	Attempts  int       `json:"attempts"`
	Since     time.Time `json:"since"`
}

// hideDetails removes all data about individual records from a status. A problem can quote a record or name a stream.
func (c *Consumer) hideDetails() {
	if c.Inbound != nil {
		topic := *c.Inbound // copied, because other callers get the same status
		topic.Records = []InboundRecord{}
		c.Inbound = &topic
	}

	if c.Problem != "" {
		c.Problem = "the subcommand `consumer list` shows the reason"
	}
}
