package personaldata

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/erasure"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
)

// Receipt is the result of an erasure. It contains IDs, but no personal fields, so it can be kept as evidence.
type Receipt struct {
	Status Status `json:"status"`
	// Tenant is empty for the streams that belong to no tenant.
	Tenant string `json:"tenant,omitempty"`
	// Subject is the ID of the erased subject. After [EraseStream], Stream is set instead, such as "booking/b-1".
	Subject string `json:"subject,omitempty"`
	Stream  string `json:"stream,omitempty"`
	// ErasedAt is the recorded time of the last event that has erased some of the data. It is zero if there is none.
	ErasedAt time.Time `json:"erasedAt,omitzero"`
	// Streams are all streams that have or had the data, including those that earlier calls have erased.
	Streams []ErasedStream `json:"streams" nullable:"false"`
	// Pending lists the steps that the erasure still needs.
	Pending []Pending `json:"pending" nullable:"false"`
	// ReadableIn lists the unmarked fields in the subject's streams that contain erased values, such as
	// "hotel.v1.Greeted.text".
	ReadableIn []string `json:"readableIn,omitempty"`
	// Remains lists the places in which the data can exist even after a complete erasure.
	Remains []Remainder `json:"remains" nullable:"false"`
}

// Status summarizes a [Receipt].
type Status string

// The statuses of receipts.
const (
	// StatusComplete means that data was found, that nothing is pending, and that no copy of an erased value is known.
	StatusComplete Status = "complete"
	// StatusStillReadable means that nothing is pending, but that the fields in [Receipt.ReadableIn] contain erased
	// values. It is final, so do not repeat the erasure.
	StatusStillReadable Status = "still_readable"
	// StatusPending means that the erasure is not finished. Repeat it to continue, and to get a new receipt.
	StatusPending Status = "pending"
	// StatusNoData means that no stream has or had such data. The ID or the tenant may be wrong. Rejected
	// commands, the records of inbound topics and lost events are not searched, so the receipt lists the places that
	// can contain their data.
	StatusNoData Status = "no_data"
	// statusPreview means that the receipt only lists the streams, and that nothing was erased.
	statusPreview Status = "preview"
)

// ErasedStream is a stream in a [Receipt]. Each key encrypts the personal fields of one subject in one event.
type ErasedStream struct {
	Aggregate string         `json:"aggregate"`
	ID        event.StreamID `json:"id"`
	// DestroyedKeys counts the keys that are gone.
	DestroyedKeys int `json:"destroyedKeys"`
	// RetainedKeys counts the erased keys that are kept for reactors, subscribers and outbound topics that are behind,
	// or for the search for copies. No query uses them. [Receipt.Remains] has the date of their destruction.
	RetainedKeys int `json:"retainedKeys"`
	// RemainingKeys counts the keys that are not erased. In a complete erasure, they belong to data that was recorded
	// while the erasure ran.
	RemainingKeys int `json:"remainingKeys"`
	// UnencryptedEvents counts the events from before a field was marked, which are clear text in the log.
	UnencryptedEvents int `json:"unencryptedEvents"`
}

// Pending is a step that an erasure still needs.
type Pending struct {
	// Kind identifies the step, such as "stream", "read_model" or "dead_letter".
	// https://github.com/cqrsflow/cqrsflow/blob/main/docs/reference/personal-data.md lists all kinds.
	Kind string `json:"kind"`
	// Consumer is the name of a consumer, such as a read model or a subscriber. Stream is a stream such as
	// "booking/b-1". Each is empty if it does not apply.
	Consumer string `json:"consumer,omitempty"`
	Stream   string `json:"stream,omitempty"`
	// Description says what is pending and what to do, in a sentence for people.
	Description string `json:"description"`
}

// The values of Pending.Kind. A consumer that has not handled the erasure has its own kind.
const (
	pendingStream      = "stream"
	pendingReadModel   = "read_model"
	pendingReactor     = "reactor"
	pendingDelivery    = "delivery"
	pendingDeadLetter  = "dead_letter"
	pendingUnencrypted = "unencrypted_events"
	pendingMarks       = "missing_marks"
)

// newReceipt returns a receipt that lists the streams of a target. It has no status yet.
func newReceipt(target erasure.Target, streams []erasure.Stream) Receipt {
	receipt := Receipt{
		Tenant:  target.Tenant,
		Subject: target.Subject,
		Streams: []ErasedStream{},
		Pending: []Pending{},
		Remains: []Remainder{},
	}
	if target.Subject == "" {
		receipt.Stream = streamName{aggregate: target.Aggregate, id: target.Stream}.String()
	}

	for _, stream := range streams {
		receipt.Streams = append(receipt.Streams, ErasedStream{
			Aggregate:         stream.Aggregate,
			ID:                stream.ID,
			DestroyedKeys:     stream.ErasedKeys - len(stream.RetainedKeys),
			RetainedKeys:      len(stream.RetainedKeys),
			RemainingKeys:     len(stream.Keys),
			UnencryptedEvents: stream.Unencrypted,
		})
		if stream.ErasedAt != nil && stream.ErasedAt.After(receipt.ErasedAt) {
			receipt.ErasedAt = stream.ErasedAt.UTC()
		}
	}

	return receipt
}

// receipt returns the receipt at the end of an attempt.
func (a *attempt) receipt(ctx context.Context) (Receipt, error) {
	receipt := newReceipt(a.target, a.streams)
	receipt.Pending = append(receipt.Pending, a.unfinished()...)
	if len(a.streams) > 0 {
		deadLetters, err := a.findDeadLetters(ctx)
		if err != nil {
			return Receipt{}, err
		}

		further := slices.Concat(a.behind, a.pendingDeliveries(), deadLetters, unencryptedEvents(a.streams))
		receipt.Pending = append(receipt.Pending, further...)
	}

	lostMarks, err := a.findLostMarks(ctx)
	if err != nil {
		return Receipt{}, err
	}

	receipt.Pending = append(receipt.Pending, lostMarks...)
	if len(receipt.Pending) == 0 { // the search comes after the other steps
		receipt.Pending = append(receipt.Pending, a.unfinishedSearch()...)
	}

	receipt.ReadableIn = readableFields(a.streams)
	remains, err := a.remains(ctx, receipt.ErasedAt)
	if err != nil {
		return Receipt{}, err
	}

	receipt.Remains = slices.Concat(remains, a.otherScopes(a.target))
	switch {
	case len(receipt.Pending) > 0:
		receipt.Status = StatusPending
	case len(a.streams) == 0:
		receipt.Status = StatusNoData
	case len(receipt.ReadableIn) > 0:
		receipt.Status = StatusStillReadable
	default:
		receipt.Status = StatusComplete
	}

	return receipt, nil
}

// readableFields returns the sorted names of the fields that contain the erased values of some streams.
func readableFields(streams []erasure.Stream) (fields []string) {
	for _, stream := range streams {
		fields = append(fields, stream.ReadableIn...)
	}

	slices.Sort(fields)
	return slices.Compact(fields)
}

// searchRemainders returns the remainders for what the search for copies has found, and for what it has missed.
func searchRemainders(streams []erasure.Stream) (remains []Remainder) {
	if fields := readableFields(streams); len(fields) > 0 {
		remains = append(remains, Remainder{
			Place: "unmarked-fields",
			Description: "These fields of the subject's streams had erased values, but no mark: " +
				strings.Join(fields, ", ") + ". Mark them, or stop copying into them. Recorded events keep the " +
				"values until the log is migrated (docs/guides/personal-data.md#copies-in-unmarked-fields).",
		})
	}

	if slices.ContainsFunc(streams, func(s erasure.Stream) bool { return s.MissedSearch || s.MissingKeys > 0 }) {
		remains = append(remains, Remainder{
			Place: "unsearched-fields",
			Description: "Unmarked fields were not searched for some erased values, because their keys were gone " +
				"before the search, for example through an earlier release or a restore. Look for copies by hand.",
		})
	}

	return remains
}

// findLostMarks returns the step that is pending if this release lacks marks that another release has.
func (s service) findLostMarks(ctx context.Context) ([]Pending, error) {
	fields, err := s.store().LostMarks(ctx)
	if err != nil || len(fields) == 0 {
		return nil, err
	}

	return []Pending{{
		Kind: pendingMarks,
		Description: fmt.Sprintf("Another release has marked fields as personal that this release neither encrypts "+
			"nor clears: %s. Deploy a release with these marks.", strings.Join(fields, ", ")),
	}}, nil
}

// unencryptedEvents returns the step that is pending if streams have events from before a field was marked.
func unencryptedEvents(streams []erasure.Stream) []Pending {
	events := 0
	for _, stream := range streams {
		events += stream.Unencrypted
	}

	if events == 0 {
		return nil
	}

	return []Pending{{
		Kind: pendingUnencrypted,
		Description: fmt.Sprintf("Events from before their fields were marked as personal remain clear text in the "+
			"log, the history and backups, until the log is migrated (docs/guides/personal-data.md). Number of "+
			"events: %d.", events),
	}}
}

// remains returns the places in which the data of an attempt's target can still exist.
func (a *attempt) remains(ctx context.Context, erasedAt time.Time) ([]Remainder, error) {
	if len(a.streams) == 0 {
		return a.remaindersWithoutData(ctx)
	}

	var logs []string
	for _, stream := range a.streams {
		if address, known := a.addressOf(a.target.Tenant, stream); known && !slices.Contains(logs, address.Log()) {
			logs = append(logs, address.Log())
		}
	}

	// Until all streams are erased, the earliest possible dates are those of an erasure at this moment.
	if erasedAt.IsZero() || len(a.unfinished()) > 0 {
		erasedAt = a.Now().UTC()
	}

	copies, err := findRemainders(ctx, a.Services, logs, erasedAt)
	if err != nil {
		return nil, err
	}

	ofLostEvents, err := a.lostEventRemainders(ctx)
	if err != nil {
		return nil, err
	}

	unverified, err := a.unverifiedRemainders(ctx)
	ofKeys := slices.Concat(retainedRemainders(a.streams), keyRemainders)
	ofConsumers := a.consumerRemainders(logs)
	return slices.Concat(
		searchRemainders(a.streams), a.lostStreamRemainders(), ofLostEvents, copies, textRemainders, ofKeys,
		ofConsumers, unverified,
	), err
}

// remaindersWithoutData returns the places that can contain the data of a target that no stream has.
func (s service) remaindersWithoutData(ctx context.Context) ([]Remainder, error) {
	ofLostEvents, err := s.lostEventRemainders(ctx)
	if err != nil {
		return nil, err
	}

	rejected, err := findRejectedRemainders(ctx, s.Services)
	return slices.Concat(ofLostEvents, rejected, textRemainders, s.consumerRemainders(nil)), err
}

// unverifiedRemainders counts the dead letters of reactors whose causes may be forged. They delay no erasure.
func (s service) unverifiedRemainders(ctx context.Context) ([]Remainder, error) {
	unverified := 0
	count := func(job jobs.Job) {
		if job.NeedsReview {
			unverified++
		}
	}
	for _, sender := range s.effectConsumers(copiesData) {
		filter := jobs.Filter{Consumer: sender.Name, States: unfinishedStates}
		if err := s.Consumers.EachJob(ctx, filter, count); err != nil {
			return nil, err
		}
	}

	if unverified == 0 {
		return nil, nil
	}

	return []Remainder{{
		Place: "unverified-dead-letters",
		Description: fmt.Sprintf("The erasure has not waited for %d dead-lettered commands that lack the signature of "+
			"a reactor. If such a command is genuine and needs the erased data, it can no longer be retried.",
			unverified),
	}}, nil
}

// lostStreamRemainders returns a remainder for each stream that has keys, but no events, if a consumer would have to
// remove its data from another system. Such a stream cannot get a Forgotten event, because that event would create it.
func (a *attempt) lostStreamRemainders() (remains []Remainder) {
	consumers := a.erasingConsumers()
	for _, stream := range a.streams {
		forget := a.sent[nameOf(stream)]
		isAccepted := forget != nil && forget.failure == ""
		if !isAccepted || forget.outcome.Version > 0 {
			continue
		}

		var names []string
		for _, consumer := range consumers {
			if a.wantsForgotten(consumer.Description, stream) {
				names = append(names, consumer.Name)
			}
		}

		if len(names) > 0 {
			remains = append(remains, Remainder{
				Place: "lost-stream",
				Description: fmt.Sprintf("The stream %s has keys, but no events, so these consumers cannot be told "+
					"of its erasure: %s. If a restore or a recovery has lost the stream, remove its data from their "+
					"systems by hand.", nameOf(stream), strings.Join(names, ", ")),
			})
		}
	}

	return remains
}

// keyRemainders are the places that can still have destroyed keys.
var keyRemainders = []Remainder{
	{
		Place: "key-file",
		Description: "If you make backups, their key file contains the destroyed keys until the next backup replaces " +
			"it. Copies of an older key file contain them until you delete the copies.",
	},
	{
		Place: "postgres-keys",
		Description: "PostgreSQL's own backups and write-ahead log contain the destroyed keys until they expire, and " +
			"its files until it reuses the space. These keys are useless without the wrapping key. If PostgreSQL " +
			"returns to a time before this erasure, no query uses them, but consumers can until their events are " +
			"7 days old, or until the erasure is repeated.",
	},
}

// consumerRemainders returns the parts of the program that may have copied data from some logs to other systems, or
// from other systems.
func (s service) consumerRemainders(logs []string) (remains []Remainder) {
	formats := map[string]string{}
	items := map[string][]string{}
	for _, consumer := range s.Program.Descriptions() {
		copies := consumer.Copies
		hadData := consumer.Reads == nil || consumer.ReadsAny(logs...)
		if copies.Place != "" && hadData && !slices.Contains(items[copies.Place], copies.Item) {
			formats[copies.Place] = copies.Format
			items[copies.Place] = append(items[copies.Place], copies.Item)
		}
	}

	for _, place := range slices.Sorted(maps.Keys(items)) {
		description := fmt.Sprintf(formats[place], strings.Join(items[place], ", "))
		remains = append(remains, Remainder{Place: place, Description: description})
	}

	return remains
}

// otherScopes returns the streams that the erasure of a subject does not search, because the same ID can identify
// another person there. The result does not depend on data, so a tenant learns nothing about these streams.
func (s service) otherScopes(target erasure.Target) []Remainder {
	remains := s.otherTenants(target)
	if len(target.Types) > 0 {
		remains = append(remains, Remainder{
			Place:       "other-aggregates",
			Description: "Only these aggregate types were searched: " + strings.Join(target.Types, ", ") + ".",
		})
	}

	return remains
}

// otherTenants is the part of otherScopes that depends on the target's tenant.
func (s service) otherTenants(target erasure.Target) []Remainder {
	switch {
	case target.Subject == "":
		return nil
	case target.Tenant != "" && s.hasPersonalTypes(false):
		return []Remainder{{
			Place:       "shared-streams",
			Description: "Shared streams belong to no tenant, and were not searched. Erase without a tenant for them.",
		}}
	case target.Tenant == "" && s.hasPersonalTypes(true):
		return []Remainder{{
			Place:       "tenant-streams",
			Description: "Only shared streams were searched. Erase with a tenant for the streams of that tenant.",
		}}
	default:
		return nil
	}
}

// maxListed limits the streams in the text of a receipt, and the pending steps of each kind.
const maxListed = 20

// String returns the receipt as several lines of text for people. It lists only the first 20 streams, and the first 20
// pending steps of each kind.
func (r Receipt) String() string {
	var text strings.Builder
	fmt.Fprintf(&text, "%s\n", r.headline())
	if (r.Status == StatusComplete || r.Status == StatusStillReadable) && !r.ErasedAt.IsZero() {
		fmt.Fprintf(&text, "Erased at %s.\n", r.ErasedAt.Format(time.RFC3339))
	}

	if len(r.Streams) > 0 {
		text.WriteString("\nStreams:\n")
	}

	for _, stream := range r.Streams[:min(len(r.Streams), maxListed)] {
		fmt.Fprintf(&text, "  %s/%s: keys destroyed %d, keys remaining %d, unencrypted events %d",
			stream.Aggregate, stream.ID, stream.DestroyedKeys, stream.RemainingKeys, stream.UnencryptedEvents)
		if stream.RetainedKeys > 0 {
			fmt.Fprintf(&text, ", keys erased but retained %d", stream.RetainedKeys)
		}

		text.WriteString("\n")
	}

	writeOmitted(&text, len(r.Streams)-maxListed)
	if len(r.Pending) > 0 {
		text.WriteString("\nPending:\n")
	}

	listed := map[string]int{}
	omitted := 0
	for _, pending := range r.Pending {
		if listed[pending.Kind] == maxListed {
			omitted++
			continue
		}

		listed[pending.Kind]++
		fmt.Fprintf(&text, "  %s\n", pending.Description)
	}

	writeOmitted(&text, omitted)
	if len(r.Remains) > 0 {
		text.WriteString("\nThe data can remain in:\n")
	}

	for _, remainder := range r.Remains {
		place := remainder.Place
		if !remainder.Until.IsZero() {
			place += ", until " + remainder.Until.Format(time.RFC3339)
		}

		fmt.Fprintf(&text, "  %s: %s\n", place, remainder.Description)
	}

	return text.String()
}

// writeOmitted ends a list with the number of its omitted entries, if that number is positive.
func writeOmitted(text *strings.Builder, omitted int) {
	if omitted > 0 {
		fmt.Fprintf(text, "  and %d more; the receipt as JSON (--json) lists all\n", omitted)
	}
}

// headline returns a sentence with the target and the status.
func (r Receipt) headline() string {
	target := fmt.Sprintf("the subject %q", r.Subject)
	if r.Stream != "" {
		target = "the stream " + r.Stream
	}

	if r.Tenant != "" {
		target += " of the tenant " + r.Tenant
	}

	switch r.Status {
	case StatusComplete:
		return "The erasure of " + target + " is complete."
	case StatusStillReadable:
		return "The erasure of " + target + " has ended, but erased values are still readable in " +
			strings.Join(r.ReadableIn, ", ") + ". Repeating it does not remove them."
	case StatusNoData:
		advice := "Check the ID."
		if strings.Contains(r.Subject, "/") {
			advice = "Check the ID. To erase a stream on the command line, use --stream."
		}

		isOfLostEvents := func(remainder Remainder) bool { return remainder.Place == placeLostEvents }
		if slices.ContainsFunc(r.Remains, isOfLostEvents) {
			advice += " If the ID is right, the data may have been in events that the log has lost."
		}

		return "No personal data of " + target + " was found, and nothing was erased. " + advice
	case statusPreview:
		return "This is a preview of the erasure of " + target + ". Nothing was changed."
	default:
		return "The erasure of " + target + " is not complete. Repeat it to continue, and to get a new receipt."
	}
}
