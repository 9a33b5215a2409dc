package record

import (
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/cqrsflow/cqrsflow/internal/model/wire"
)

// InvalidCommandID returns the header ce_id of a command if ParseCommand has found no valid one, and otherwise "".
func InvalidCommandID(rec *kgo.Record) string {
	var sent []byte
	for _, hdr := range rec.Headers {
		if hdr.Key != hID {
			continue
		}
		if wire.CheckCommandID(unsafeString(hdr.Value)) == nil {
			return ""
		}

		sent = hdr.Value
	}

	return string(sent)
}

// eventHeaders are the headers of an event that a command must not keep. Some exist only in events. The others would
// backdate the command, or claim what only the application may claim.
var eventHeaders = []string{
	hTime, hRecordedTime, hStreamVersion, hCommandOffset, hLastOfCommand, hTransaction,
	hAuth, hVariant, hReactions, hOrigin, hAwaited,
}

// InheritedHeaders returns the names of the headers that a command has inherited from an event and must not keep. It
// returns nil if the command was not derived from the record of an event.
func InheritedHeaders(rec *kgo.Record) []string {
	if header(rec, hCommandOffset) == nil || header(rec, hStreamVersion) == nil {
		return nil
	}

	return slices.DeleteFunc(slices.Clone(eventHeaders), func(name string) bool {
		return !slices.ContainsFunc(rec.Headers, func(hdr kgo.RecordHeader) bool {
			return hdr.Key == name && (name != hAuth || !IsSignature(unsafeString(hdr.Value)))
		})
	})
}

// IsSignature reports whether a value of cqrs-auth has the form of a signature. In an event, that header has the name
// of a principal instead, such as "user:ada".
func IsSignature(auth string) bool { return len(auth) > 0 && auth[0] == 'v' }
