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
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/kafka/record"
	"github.com/cqrsflow/cqrsflow/schemas"
)

// foreignLine is a line of another store's events (docs/format/backup.md).
type foreignLine struct {
	line
	// TimeText and RecordedTimeText hide the times of line, which accept only RFC 3339.
	TimeText         *string `json:"time"`
	RecordedTimeText *string `json:"recordedtime"`
	// SourcePosition is the event's place in the order of the whole store; nil if the export has none.
	SourcePosition *int64 `json:"sourceposition"`
}

var (
	principalText = regexp.MustCompile(`^((user|service):[A-Za-z0-9._:/-]{1,193})?$`)
	headerText    = regexp.MustCompile(`^[ -~]{0,320}$`)
)

// parse reads and checks a line. After an error, the members that could be read are set.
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

func (l *foreignLine) decode(text []byte) error {
	d := json.NewDecoder(bytes.NewReader(text))
	d.DisallowUnknownFields()
	err := d.Decode(l)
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

	if rest := text[d.InputOffset():]; len(rest) > 0 {
		return fmt.Errorf("it has more than one JSON object, or other text after it: %.40q", rest)
	}

	return nil
}

// checkMemberNames rejects a repeated member. encoding/json would keep the last one, and ignores the case of names.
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

// timeLayouts are RFC 3339, and the other offsets that PostgreSQL prints: hours only, and with seconds.
var timeLayouts = []string{time.RFC3339, "2006-01-02T15:04:05Z07", "2006-01-02T15:04:05Z07:00:00"}

// fitsNanoseconds reports whether a time is in a year whose nanoseconds since 1970 fit into an int64, as in the stores.
func fitsNanoseconds(t time.Time) bool { return t.Year() >= 1678 && t.Year() <= 2261 }

// parseTime returns the zero time for nil.
func parseTime(text *string) (time.Time, error) {
	if text == nil {
		return time.Time{}, nil
	}

	for _, layout := range timeLayouts {
		t, err := time.Parse(layout, strings.Replace(*text, " ", "T", 1))
		if err != nil {
			continue
		}

		t = t.UTC()
		if !fitsNanoseconds(t) {
			return time.Time{}, fmt.Errorf("the time %.100q must be after 1677 and before 2262", *text)
		}

		return t, nil
	}

	return time.Time{}, fmt.Errorf("%.100q is not a time with a zone, such as 2020-01-31T12:00:00Z or "+
		"2020-01-31 12:00:00+01; export a column without a zone as created_at AT TIME ZONE 'UTC'", *text)
}

func (l *foreignLine) check() error {
	recorded := cmp.Or(l.RecordedTime, l.Time)
	ids := []string{l.CausationID, l.CorrelationID, l.TraceParent, l.Variant, l.Origin, l.Transaction}
	switch {
	case !strings.Contains(l.Subject, "/"):
		return fmt.Errorf(`"subject" is %.200q; it must be AGGREGATE/ID, such as order/o-1`, l.Subject)
	case recorded.IsZero():
		return errors.New(`"time" is missing`)
	case time.Until(recorded) > event.MaxClockSkew:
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
	case (l.Data == nil || string(l.Data) == "null") && l.Binary == nil && l.ContentType != record.Protobuf:
		return errors.New(`"data" is missing; for an event without fields, it is {}`)
	}

	return nil
}

// event returns the event of a checked line. A body in JSON becomes protobuf, which stays readable when fields are
// renamed.
func (l *foreignLine) event(types map[string]*aggregates.Type) (event.Envelope, error) {
	e := l.envelope()
	aggregate := types[e.Aggregate]
	if aggregate == nil || !slices.Contains(aggregate.Events, e.Type) { // layout.place reports it
		return e, nil
	}

	e.ContentType = cmp.Or(e.ContentType, record.Protobuf)
	if l.Data != nil {
		e.ContentType, e.Data = record.JSON, l.Data
	}

	messageType := aggregate.Messages[e.Type]
	if messageType == nil { // the event type is retired
		return e, nil
	}

	body := messageType.New().Interface()
	if err := schemas.Unmarshal(e.ContentType, e.Data, body); err != nil {
		return e, fmt.Errorf("the data of %s: %w", e.Type, err)
	}
	if l.Data == nil {
		return e, nil
	}

	data, err := schemas.Marshal(body)
	if err != nil {
		return e, fmt.Errorf("the data of %s: %w", e.Type, err)
	}

	e.ContentType, e.Data = record.Protobuf, data
	return e, nil
}
