package pages

import (
	"cmp"
	"net/url"
	"slices"
	"strconv"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
)

// streamRejection is a command to a stream that was refused.
type streamRejection struct {
	CommandID, Command, Outcome, Code, Detail, Principal string
	// Version is 0 if the stream had no events, and also if the command has failed before the stream was loaded.
	Version int64
	// Offset is the command's offset in its partition.
	Offset       int64
	RecordedTime time.Time
	// Times is how many commands in a row were rejected for the same reason.
	Times int
}

// rejectionPage contains commands that were refused, the latest first.
type rejectionPage struct {
	Items []streamRejection
	// Cursor selects the earlier commands. It is empty if there are none.
	Cursor string
}

// rejectionLimits has the number of commands that a stream's page shows for each outcome. A sender needs no permission
// for an invalid or a denied command. With a shared limit, anybody could displace the rejections of the aggregate.
var rejectionLimits = map[event.Kind]int{event.Rejected: 200, event.Conflict: 200, event.Invalid: 20, event.Denied: 20}

// loadRejections returns a page of the commands that the stream at an API path has not accepted. The API returns only
// those that the user may see.
func (c *call) loadRejections(path, cursor string) (rejectionPage, error) {
	var merged rejectionPage
	var cursorOffset int64
	for kind, limit := range rejectionLimits {
		query := url.Values{"outcome": {kind.String()}, "limit": {strconv.Itoa(limit)}}
		if cursor != "" {
			query.Set("cursor", cursor)
		}

		var list rejectionPage
		if err := c.get(path+"/commands?"+query.Encode(), &list); err != nil {
			return rejectionPage{}, ignoreRejection(err)
		}

		merged.Items = append(merged.Items, list.Items...)
		// The next page begins at the latest command that this page lacks, so that no command is skipped.
		if list.Cursor != "" && len(list.Items) > 0 && list.Items[len(list.Items)-1].Offset >= cursorOffset {
			cursorOffset = list.Items[len(list.Items)-1].Offset
			merged.Cursor = list.Cursor
		}
	}

	slices.SortStableFunc(merged.Items, func(a, b streamRejection) int { return cmp.Compare(b.Offset, a.Offset) })
	return merged, nil
}

// rejectionPager returns the pager of a stream's refused commands.
func (c *call) rejectionPager(agg *aggregate, id string, shown rejectionPage) pager {
	return newPager(c.r.URL.Query()["refused"], shown.Cursor, func(trail []string) string {
		return pageAddress("/streams/"+agg.Name+"/"+url.PathEscape(id), url.Values{"refused": trail})
	})
}

// lastDecided returns the last command that was rejected because of the stream's state, or nil.
func (p rejectionPage) lastDecided() *streamRejection {
	for i, item := range p.Items {
		if item.Outcome == event.Rejected.String() || item.Outcome == event.Conflict.String() {
			return &p.Items[i]
		}
	}

	return nil
}

// setRejections places commands between the listed events. It merges consecutive rejections of the same command type
// for the same reason.
func (d *streamData) setRejections(latestFirst []streamRejection) {
	d.rejected = map[int64][]streamRejection{}
	for _, rejection := range slices.Backward(latestFirst) {
		version, isKnown := d.versionAt(rejection)
		if !isKnown {
			continue
		}

		rejection.Version = version
		group := d.rejected[version]
		if n := len(group); n > 0 && group[n-1].Command == rejection.Command && group[n-1].Code == rejection.Code {
			rejection.Times = group[n-1].Times
			group = group[:n-1]
		}

		rejection.Times++
		d.rejected[version] = append(group, rejection)
	}
}

// versionAt returns the version that the stream had when a command arrived. isKnown is false if the outcome has no
// version, and the command does not belong between the listed events.
func (d *streamData) versionAt(rejection streamRejection) (version int64, isKnown bool) {
	if rejection.Version > 0 {
		return rejection.Version, true
	}

	next := slices.IndexFunc(d.Events, rejection.precedes)
	switch {
	case next < 0:
		return d.To, d.To >= d.Latest
	case next == 0:
		return 0, d.From == 1
	}

	return d.Events[next-1].Sequence, true
}

// precedes reports whether the command was handled before an event. The commands of a batch can have the same time, so
// their offsets then decide. The offsets alone would not do, because a restore renumbers them.
func (r streamRejection) precedes(e streamEvent) bool {
	if !r.RecordedTime.Equal(e.RecordedTime) {
		return r.RecordedTime.Before(e.RecordedTime)
	}

	position, err := event.ParsePosition(e.Position)
	return err == nil && r.Offset < position.Offset
}
