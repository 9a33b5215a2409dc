package backup

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/strictjson"
	"github.com/cqrsflow/cqrsflow/internal/base/timetext"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/codec"
	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// foreignLine is a line of another store's events (docs/format/backup.md).
type foreignLine struct {
	line
	// TimeText and RecordedTimeText take the place of the embedded time fields during decoding. The embedded fields
	// accept only RFC 3339, but an export may use any form of parseTime.
	TimeText         *string `json:"time"`
	RecordedTimeText *string `json:"recordedtime"`
	// SourcePosition is the event's place in the order of the whole store; nil if the export has none.
	SourcePosition *int64 `json:"sourceposition"`
}

var (
	// principalText matches a valid principal, or the empty string.
	principalText = regexp.MustCompile(`^((user|service):[A-Za-z0-9._:/-]{1,193})?$`)
	// headerText matches the printable ASCII values that may be written to a record header.
	headerText = regexp.MustCompile(`^[ -~]{0,320}$`)
)

// parse reads and checks a line. After an error, the fields that could be read are still set.
func (l *foreignLine) parse(text []byte) error {
	if err := l.decode(text); err != nil {
		return err
	}

	if err := checkMemberNames(text); err != nil {
		return err
	}

	var err error
	if l.Time, err = parseTime(l.TimeText); err != nil {
		return err
	}

	if l.RecordedTime, err = parseTime(l.RecordedTimeText); err != nil {
		return err
	}

	return l.check()
}

// decode decodes a line, which must be exactly one JSON object without unknown members.
func (l *foreignLine) decode(text []byte) error {
	decoder := json.NewDecoder(bytes.NewReader(text))
	decoder.DisallowUnknownFields()
	err := decoder.Decode(l)
	if badType, ok := errors.AsType[*json.UnmarshalTypeError](err); ok {
		if badType.Field == "" {
			return fmt.Errorf("it is a JSON %s; each line must be one JSON object", badType.Value)
		}

		member := strings.TrimPrefix(badType.Field, "line.")
		return fmt.Errorf("%q cannot be a JSON %s; see docs/format/backup.md", member, badType.Value)
	}

	if err != nil {
		return err
	}

	if decoder.InputOffset() < int64(len(text)) { // The error quotes nothing, because the text may be personal.
		return fmt.Errorf("it has more than one JSON object, or other text after its first %d bytes",
			decoder.InputOffset())
	}

	return strictjson.CheckUnicode(text)
}

// checkMemberNames rejects a JSON object that contains a name twice, because encoding/json would silently keep the last
// value. Like encoding/json, it ignores the case of names.
func checkMemberNames(text []byte) error {
	var names []string
	for key := range gjson.ParseBytes(text).ForEach {
		if slices.ContainsFunc(names, func(name string) bool { return strings.EqualFold(name, key.Str) }) {
			return fmt.Errorf("it has the member %q more than once", key.Str)
		}

		names = append(names, key.Str)
	}

	return nil
}

// postgresLayouts are the two forms besides RFC 3339 that PostgreSQL prints: with a zone offset in hours only, and with
// a zone offset that includes seconds.
var postgresLayouts = []string{"2006-01-02T15:04:05Z07", "2006-01-02T15:04:05Z07:00:00"}

// fitsNanoseconds reports whether a time is in a year whose nanoseconds since 1970 fit into an int64. The local stores
// keep times in that form.
func fitsNanoseconds(t time.Time) bool { return t.Year() >= 1678 && t.Year() <= 2261 }

// parseTime parses a time, also in one of postgresLayouts, or a date. It returns the zero time if text is nil.
func parseTime(text *string) (time.Time, error) {
	if text == nil {
		return time.Time{}, nil
	}

	withT := strings.Replace(*text, " ", "T", 1)
	t, _, err := timetext.Span(withT)
	for _, layout := range postgresLayouts {
		if err != nil {
			t, err = time.Parse(layout, withT)
		}
	}

	switch t = t.UTC(); {
	case err != nil:
		return time.Time{}, fmt.Errorf("%.100q is not a time with a zone, such as 2020-01-31T12:00:00Z or "+
			"2020-01-31 12:00:00+01; export a column without a zone as created_at AT TIME ZONE 'UTC'", *text)
	case !fitsNanoseconds(t):
		return time.Time{}, fmt.Errorf("the time %.100q must be after 1677 and before 2262", *text)
	}

	return t, nil
}

// check validates the fields of a decoded line.
func (l *foreignLine) check() error {
	if err := l.Metadata.Check(); err != nil {
		return err
	}

	recorded := cmp.Or(l.RecordedTime, l.Time)
	ids := []string{l.CausationID, l.CorrelationID, l.TraceParent, l.Variant, l.Origin, l.Transaction}
	hasBody := (l.Data != nil && string(l.Data) != "null") || l.Binary != nil
	switch {
	case !strings.Contains(l.Subject, "/"):
		return fmt.Errorf(`"subject" is %.200q; it must be AGGREGATE/ID, such as order/o-1`, l.Subject)
	case recorded.IsZero():
		return errors.New(`"time" is missing`)
	case time.Until(recorded) > wire.MaxClockSkew:
		return fmt.Errorf("its recorded time, %s, is in the future", recorded.Format(time.RFC3339))
	case !principalText.MatchString(l.Principal):
		return fmt.Errorf(`"principal" is %.200q; it must be user:ID or service:ID`, l.Principal)
	case slices.ContainsFunc(ids, func(id string) bool { return !headerText.MatchString(id) }):
		return errors.New("its IDs must have at most 320 printable ASCII characters")
	case strings.HasPrefix(l.Transaction, ";"):
		return fmt.Errorf(`"transaction" is %q; it must be TYPE;AGGREGATE/ID`, l.Transaction)
	case l.Reactions < 0:
		return errors.New(`"reactions" is negative`)
	case l.Data != nil && l.Binary != nil:
		return errors.New(`it has both "data" and "data_base64"`)
	case l.Type == record.OutcomeType:
		return nil
	case !hasBody && l.ContentType != record.Protobuf: // In protobuf, an empty body is valid.
		return errors.New(`"data" is missing; for an event without fields, it is {}`)
	}

	return nil
}

// event returns the event of a checked line. A body in JSON becomes protobuf, which stays readable when fields are
// renamed.
func (l *foreignLine) event(types map[string]*aggregates.Type) (event.Envelope, error) {
	envelope := l.envelope()
	aggregate := types[envelope.Aggregate]
	if aggregate == nil || !slices.Contains(aggregate.Events, envelope.Type) { // layout.place reports the unknown type.
		return envelope, nil
	}

	envelope.ContentType = cmp.Or(envelope.ContentType, record.Protobuf)
	if l.Data != nil {
		envelope.ContentType = record.JSON
		envelope.Data = l.Data
	}

	messageType := aggregate.Messages[envelope.Type]
	if messageType == nil { // the event type is retired
		return envelope, nil
	}

	body := messageType.New().Interface()
	if err := decodeBody(aggregate, &envelope, body); err != nil {
		return envelope, fmt.Errorf("the data of %s: %w", envelope.Type, err)
	}
	if l.Data == nil {
		return envelope, nil
	}

	data, err := codec.Marshal(body)
	if err != nil {
		return envelope, fmt.Errorf("the data of %s: %w", envelope.Type, err)
	}

	envelope.ContentType = record.Protobuf
	envelope.Data = data
	return envelope, nil
}
