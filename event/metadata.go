package event

import (
	"context"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/cqrsflow/cqrsflow/internal/base/maxsize"
)

// Metadata describes the circumstances of a command, such as the sales channel or the ID of a request. The sender sets
// it, the command's events get a copy, and reactors pass it on to their commands. Command handlers and policies do not
// receive it, so it never affects a decision. See
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/guides/decisions.md#record-metadata.
//
// A key has 1 to 32 of the characters A-Z a-z 0-9 . _ -, and is case-sensitive. A value has up to 128 bytes of UTF-8
// without control characters. There are at most 8 pairs. A nil Metadata is empty.
//
// A retry with the same idempotency key and different metadata counts as a repetition, and the events keep the metadata
// of the accepted attempt. Metadata is the sender's claim: the signature proves that nobody has changed it, not that it
// is true.
//
// Do not modify the Metadata of a command or an event, because several events and goroutines may share the map.
//
// An inbound topic sets metadata in inbound.Command, `cqrsflow publish` with the flag --metadata, and a Kafka client in
// the header cqrs-metadata. A subscriber passes on the metadata of its event if it sends a command with its handler's
// context. A custom route sets metadata in Go, because the header Cqrs-Metadata is not applied to its commands. The
// commands of deadlines have none. A command with invalid metadata is not sent, and gets the status 400.
//
// In SQL, the view history_events has the column metadata, which is JSON without an index. If a command has appended no
// events, GET /v1/{plural}/{id}/commands/{commandId}?content=true shows its metadata in sent.metadata, until the
// command expires from Kafka.
type Metadata map[string]string

// Check returns an error that wraps [ErrInvalid] if m exceeds a limit or contains an invalid key or value.
func (m Metadata) Check() error {
	if len(m) > maxsize.MetadataPairs {
		return fmt.Errorf("%w: the metadata has %d pairs; at most %d are allowed", ErrInvalid, len(m),
			maxsize.MetadataPairs)
	}

	for key, value := range m {
		if err := checkPair(key, value); err != nil {
			return err
		}
	}

	return nil
}

func checkPair(key, value string) error {
	switch {
	case key == "" || len(key) > maxsize.MetadataKey || strings.Trim(key, metadataKeyCharacters) != "":
		return fmt.Errorf("%w: the metadata key %.64q must have 1 to %d of the characters A-Z a-z 0-9 . _ -",
			ErrInvalid, key, maxsize.MetadataKey)
	case len(value) > maxsize.MetadataValue:
		return fmt.Errorf("%w: the metadata value of %q has %d bytes; at most %d are allowed",
			ErrInvalid, key, len(value), maxsize.MetadataValue)
	case !utf8.ValidString(value) || strings.ContainsFunc(value, unicode.IsControl):
		return fmt.Errorf("%w: the metadata value of %q must be UTF-8 without control characters", ErrInvalid, key)
	}

	return nil
}

const metadataKeyCharacters = "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789._-"

// With returns the pairs of m and of other. If both have a key, the value of other is used. With modifies neither map,
// but the result may be one of them.
func (m Metadata) With(other Metadata) Metadata {
	if len(m) == 0 {
		return other
	}
	if len(other) == 0 {
		return m
	}

	merged := maps.Clone(m)
	maps.Copy(merged, other)
	return merged
}

// String returns the text form, such as "channel=web,note=a%2Cb". The keys are sorted and the values are
// percent-encoded (RFC 3986), so equal metadata has equal text. The text form is the value of the HTTP header
// Cqrs-Metadata and of the record header cqrs-metadata.
func (m Metadata) String() string {
	if len(m) == 0 {
		return ""
	}

	var text strings.Builder
	for i, key := range slices.Sorted(maps.Keys(m)) {
		if i > 0 {
			text.WriteByte(',')
		}

		text.WriteString(key)
		text.WriteByte('=')
		text.WriteString(url.PathEscape(m[key]))
	}

	return text.String()
}

type metadataKey struct{}

// WithMetadata returns a copy of ctx that carries the pairs of m, in addition to the pairs that ctx already carries.
// A producer.Client adds these pairs to each command that it sends with the context. The HTTP API does the same with
// the context of a request, so a middleware can set metadata that callers cannot override.
func WithMetadata(ctx context.Context, m Metadata) context.Context {
	return context.WithValue(ctx, metadataKey{}, MetadataFromContext(ctx).With(maps.Clone(m)))
}

// MetadataFromContext returns the metadata that [WithMetadata] has added to ctx, or nil.
func MetadataFromContext(ctx context.Context) Metadata {
	m, _ := ctx.Value(metadataKey{}).(Metadata)
	return m
}
