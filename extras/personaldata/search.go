package personaldata

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/event/principal"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/encryption"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/erasure"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/base/backoff"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// A handler can copy a personal value into an unmarked field, where no erasure reaches it. So an erased key is retained
// until its values have been searched for in the subject's streams. The row of the key then keeps the names of the
// fields with copies, because the search cannot be repeated without the key.
//
// The search comes after the Forgotten event. It therefore delays no command, misses no event before the erasure, and
// also covers the events that handlers return.

const (
	// searchInterval is the time between two looks for keys that await the search. It is short, because a backup has
	// neither these keys nor their findings. maxSearchPause limits the pause after failures.
	searchInterval = time.Second
	maxSearchPause = time.Minute
	// searchTimeout limits one batch of searches in the background.
	searchTimeout = 10 * time.Minute

	// A value is common in a field if minWitnesses of up to maxWitnesses streams of other subjects have it there,
	// although it is not their personal data. Only the first page of each stream is read.
	minWitnesses = 2
	maxWitnesses = 100
)

// searchContinually searches for the values of all erased keys, until ctx ends.
func (s service) searchContinually(ctx context.Context) error {
	searchDue := func() (count int, err error) {
		ctx, cancel := context.WithTimeout(ctx, searchTimeout)
		defer cancel()
		searches, err := s.store().DueSearches(ctx)
		if err != nil || len(searches) == 0 {
			return 0, err
		}

		return len(searches), s.searchAll(ctx, searches)
	}
	for failures := 0; ctx.Err() == nil; {
		count, err := searchDue()
		if err != nil && ctx.Err() == nil {
			s.Log.Warn("cannot search for copies of erased personal data; retrying", "error", err)
			_ = backoff.Wait(ctx, searchInterval, maxSearchPause, failures) // the loop notices the end of ctx
			failures++
			continue
		}

		failures = 0
		if count == 0 {
			_ = backoff.Sleep(ctx, searchInterval)
		}
	}

	return nil
}

// searchRetained searches for the values of the target's retained keys. That includes the keys that have been searched
// for, because a consumer may have copied a value since. If the search fails or takes too long, the result of
// searchContinually is enough.
func (a *attempt) searchRetained(ctx, waitCtx context.Context) error {
	keys := retainedKeysOf(a.streams)
	if len(keys) == 0 || !a.indexed || len(a.delivering) > 0 {
		return nil
	}

	searches, err := a.store().SearchesOf(ctx, keys)
	if err != nil {
		return err
	}

	if err := a.searchAll(waitCtx, searches); err != nil && ctx.Err() == nil {
		a.auditLog(ctx, a.target).Warn("cannot search for copies of erased personal data", "error", err)
	}

	err = a.listStreams(ctx)
	a.keptForSearch = awaitSearch(a.streams)
	return err
}

func awaitSearch(streams []erasure.Stream) bool {
	return slices.ContainsFunc(streams, func(s erasure.Stream) bool { return s.AwaitsSearch })
}

// unfinishedSearch returns the step that is pending until the values of all retained keys have been searched for.
func (a *attempt) unfinishedSearch() []Pending {
	if !a.keptForSearch && !awaitSearch(a.streams) {
		return nil
	}

	return []Pending{{
		Kind:     pendingReadModel,
		Consumer: readstore.HistoryModel.Name,
		Description: "The history has not been searched for copies of the erased values yet. Check the role project, " +
			"`cqrsflow consumer list history`, and the server's log.",
	}}
}

// searchAll waits for the history, and then carries out and records searches. It returns the first error at the end.
func (s service) searchAll(ctx context.Context, searches []erasure.Search) (firstErr error) {
	name := readstore.HistoryModel.Name
	current, err := s.awaitRebuildAfterLoss(ctx, name)
	if current {
		current, err = s.awaitProjection(ctx, name)
	}
	if !current {
		return cmp.Or(err, fmt.Errorf("%w: the read model %s is behind", event.ErrUnavailable, name))
	}

	history := readstore.NewHistory(s.Consumers.Store.Pool(), nil, s.Program.Types...)
	for _, search := range searches {
		run := searcher{service: s, Search: search, history: history}
		firstErr = cmp.Or(firstErr, run.search(principal.WithTenant(ctx, search.Tenant)))
	}

	return firstErr
}

// searcher carries out one search.
type searcher struct {
	service
	erasure.Search
	history *readstore.History
	values  valueSet
}

// valueCopy is an erased value in an unmarked field of an aggregate type.
type valueCopy struct{ aggregate, field, value string }

func (s *searcher) search(ctx context.Context) error {
	// During a rolling update, the keys of new aggregate types and event types are left to the new release.
	for _, name := range s.Aggregates {
		if _, known := s.Program.Lookup(name); !known {
			return fmt.Errorf("%w: aggregate type %q", event.ErrUnknownType, name)
		}
	}

	streams, err := s.store().OwnStreams(ctx, s.Search)
	if err != nil {
		return err
	}

	findings := keystore.Findings{}
	for _, key := range s.Keys {
		findings[key] = nil
	}

	keysByValue, err := s.collectValues(ctx, streams, findings)
	if err != nil {
		return err
	}

	copies, err := s.findCopies(ctx, streams)
	if err != nil {
		return err
	}

	fields := map[string]bool{}
	for found := range copies {
		fields[found.field] = true
		for _, key := range keysByValue[found.value] {
			findings[key] = append(findings[key], found.field)
		}
	}

	if len(fields) > 0 {
		s.Log.Warn("erased personal data is still readable in unmarked fields",
			"tenant", s.Tenant, "subject", s.Subject, "fields", slices.Sorted(maps.Keys(fields)))
	}

	return s.store().RecordFindings(ctx, findings)
}

// collectValues fills s.values with the values of the keys in wanted, and returns the keys that encrypt each value.
func (s *searcher) collectValues(
	ctx context.Context, streams []event.Address, wanted keystore.Findings,
) (map[string][]encryption.KeyID, error) {
	keysByValue := map[string][]encryption.KeyID{}
	for _, stream := range streams {
		isStale, err := s.history.IsDeadLettered(ctx, readstore.HistoryModel.Name, stream.Aggregate, stream.Stream)
		if isStale {
			return nil, fmt.Errorf("%w: the history has dead-lettered %s", event.ErrUnavailable, stream)
		}
		if err != nil && !errors.Is(err, event.ErrUnknownType) {
			return nil, err
		}

		err = s.read(ctx, stream, allPages, func(e searchedEvent) error {
			for _, ciphertext := range e.ciphertexts {
				if _, isWanted := wanted[ciphertext.KeyID]; !isWanted {
					continue
				}
				if e.typ.Messages[e.clear.Type] == nil {
					return fmt.Errorf("%w: %s in %s", event.ErrUnknownType, e.clear.Type, stream)
				}

				for _, marked := range e.markedTexts()[s.Subject] {
					if value, added := s.values.add(marked.text); added {
						keysByValue[value] = append(keysByValue[value], ciphertext.KeyID)
					}
				}
			}

			return nil
		})
		if err != nil {
			return nil, err
		}
	}

	return keysByValue, nil
}

// findCopies returns the copies of s.values in some streams, except for the values that are common in their fields.
func (s *searcher) findCopies(ctx context.Context, streams []event.Address) (map[valueCopy]bool, error) {
	if len(s.values.values) == 0 {
		return nil, nil
	}

	copies := map[valueCopy]bool{}
	for _, stream := range streams {
		found, _, err := s.scan(ctx, stream, allPages)
		if err != nil {
			return nil, err
		}

		maps.Copy(copies, found)
	}

	for _, typ := range s.Program.Types {
		if err := s.removeCommon(ctx, typ.Name, copies); err != nil {
			return nil, err
		}
	}

	return copies, nil
}

// removeCommon removes the copies in an aggregate type whose values other subjects' streams have in the same field. A
// hotel in Berlin writes its city into all bookings, which says nothing about the guest who also lives there.
func (s *searcher) removeCommon(ctx context.Context, aggregate string, copies map[valueCopy]bool) error {
	hasCopies := func() bool {
		isOfType := func(c valueCopy) bool { return c.aggregate == aggregate }
		return slices.ContainsFunc(slices.Collect(maps.Keys(copies)), isOfType)
	}
	if !hasCopies() {
		return nil
	}

	others, err := s.store().OthersStreams(ctx, s.Search, aggregate, maxWitnesses)
	witnesses := map[valueCopy]int{}
	for i := 0; i < len(others) && hasCopies(); i++ {
		found, isPersonal, err := s.scan(ctx, others[i], 1)
		if err != nil {
			return err
		}

		for other := range found {
			if isPersonal[other.value] { // The handler has copied the value of a namesake, too.
				continue
			}

			witnesses[other]++
			if witnesses[other] >= minWitnesses {
				delete(copies, other)
			}
		}
	}

	return err
}

// scan returns the copies of s.values in the events and the state of a stream, and the values that its personal fields
// contain. IDs are left out, because they cannot be erased, and often resemble names.
func (s *searcher) scan(
	ctx context.Context, stream event.Address, pages int,
) (copies map[valueCopy]bool, isPersonal map[string]bool, err error) {
	typ, known := s.Program.Lookup(stream.Aggregate)
	if !known {
		return nil, nil, nil
	}

	copies, isPersonal = map[valueCopy]bool{}, map[string]bool{}
	addCopies := func(texts []fieldText) {
		for _, unmarked := range texts {
			if unmarked.text != s.Subject && unmarked.text != string(stream.Stream) {
				s.values.find(unmarked, func(value string) {
					copies[valueCopy{aggregate: typ.Name, field: unmarked.field, value: value}] = true
				})
			}
		}
	}

	// The state is folded with the erased values, because the processor and the lists have done so.
	state := typ.Initial()
	err = s.read(ctx, stream, pages, func(e searchedEvent) error {
		addCopies(e.unmarkedTexts())
		for _, texts := range e.markedTexts() {
			for _, marked := range texts {
				s.values.find(marked, func(value string) { isPersonal[value] = true })
			}
		}

		// An event that this release cannot apply must not keep the others from being searched.
		if next, err := usercode.CatchResult(func() (any, error) { return typ.Replay(state, e.clear) }); err == nil {
			state = next
		}

		return nil
	})
	addCopies(unmarkedTexts(state.(proto.Message)))
	return copies, isPersonal, err
}

// allPages makes read continue to the end of a stream.
const allPages = -1

// read calls visit for the events in the first pages of a stream, even if it is deleted. It ignores a stream that does
// not exist, or whose aggregate type this release lacks.
func (s *searcher) read(ctx context.Context, stream event.Address, pages int, visit func(searchedEvent) error) error {
	typ, known := s.Program.Lookup(stream.Aggregate)
	for after, more := event.Version(0), known; more && pages != 0; pages-- {
		page, hasMore, err := s.history.StoredEvents(ctx, typ.Name, stream.Stream, after, eventsPerPage)
		if err != nil || len(page) == 0 {
			return ignoreNotFound(err)
		}

		events := make([]searchedEvent, len(page))
		envelopes := make([]*event.Envelope, len(page))
		for i := range page {
			envelopes[i] = &page[i].Envelope
			body, _ := encryption.Parse(page[i].Data) // a clear or altered body has no subjects
			public := page[i].Envelope
			public.Data = personal.WithoutEncrypted(public.Data)
			events[i] = searchedEvent{typ: typ, public: &public, clear: envelopes[i], ciphertexts: body.Subjects}
		}

		if _, err := personal.DecryptFor(ctx, s.Vault, personal.ForSearch, envelopes...); err != nil {
			return err
		}

		for _, e := range events {
			if err := visit(e); err != nil {
				return err
			}
		}

		after, more = page[len(page)-1].Version, hasMore
	}

	return nil
}

// searchedEvent is an event with and without its encrypted fields.
type searchedEvent struct {
	typ           *aggregates.Type
	public, clear *event.Envelope
	ciphertexts   []encryption.Ciphertext
}

// decode returns the recorded and the upcast form of the event, as far as this release can decode them.
func (e searchedEvent) decode(envelope *event.Envelope) []proto.Message {
	if e.typ.Messages[envelope.Type] == nil {
		return nil
	}

	bodies, _ := usercode.CatchResult(func() ([]proto.Message, error) { return erasure.Bodies(e.typ, envelope) })
	return bodies
}

// markedTexts returns the texts in the event's personal fields, by subject.
func (e searchedEvent) markedTexts() map[string][]fieldText {
	texts := map[string][]fieldText{}
	for _, body := range e.decode(e.clear) {
		for subject, marked := range markedTexts(body) {
			subject = cmp.Or(subject, string(e.clear.Stream))
			texts[subject] = append(texts[subject], marked...)
		}
	}

	return texts
}

// unmarkedTexts returns the texts of the event that no erasure removes.
func (e searchedEvent) unmarkedTexts() (texts []fieldText) {
	bodies := e.decode(e.public)
	for _, body := range bodies {
		texts = append(texts, unmarkedTexts(body)...)
	}

	if len(bodies) == 0 {
		texts = append(texts, fieldText{field: e.public.Type, text: string(e.public.Data), isBytes: true})
	}

	for _, value := range e.public.Metadata {
		texts = append(texts, fieldText{field: "metadata", text: value})
	}

	return texts
}
