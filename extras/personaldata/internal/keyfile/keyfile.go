// Package keyfile reads and writes the file in which backups keep the data keys of personal data. Both directions use a
// constant amount of memory. docs/format/backup.md describes the format.
package keyfile

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
)

const (
	// kind distinguishes a key file from other compressed JSON lines.
	kind = "cqrsflow key file"
	// formatVersion is the version of the format. Readers reject later versions.
	formatVersion = 1
)

// Header describes the keys in a file.
type Header struct {
	// Prefix and TopicIDs identify the system whose keys the file contains. The IDs are hexadecimal.
	Prefix   string   `json:"prefix"`
	TopicIDs []string `json:"topicIds"`
	// Taken is when the backup began to save the keys.
	Taken time.Time `json:"taken"`
	// Fingerprints contains the fingerprint of each wrapping key, by ID.
	Fingerprints map[string][]byte `json:"wrappingKeys"`
}

// firstLine is the first line of a file.
type firstLine struct {
	Kind   string `json:"kind"`
	Format int    `json:"format"`
	Header
}

// lastLine is the last line of a file.
type lastLine struct {
	// SHA256 is the checksum of all earlier lines, in hexadecimal.
	SHA256 string `json:"sha256"`
}

// lastLinePrefix begins the last line, and no other line.
const lastLinePrefix = `{"sha256":`

// keyLine is the line of a data key.
type keyLine struct {
	ID           string         `json:"id"`
	Tenant       string         `json:"tenant,omitempty"`
	Aggregate    string         `json:"aggregate"`
	Stream       event.StreamID `json:"stream"`
	Version      event.Version  `json:"version"`
	RecordedTime time.Time      `json:"recordedTime"`
	Subject      string         `json:"subject"`
	WrappingKey  string         `json:"wrappingKey,omitempty"`
	Wrapped      []byte         `json:"wrapped,omitempty"`
	ErasedAt     time.Time      `json:"erasedAt,omitzero"`
	ReadableIn   []string       `json:"readableIn,omitzero"`
}

// MarshalRow returns a row as the JSON of its line in a key file.
func MarshalRow(row *keystore.Row) ([]byte, error) { return json.Marshal(lineOf(row)) }

// UnmarshalRow reverses MarshalRow.
func UnmarshalRow(data []byte) (keystore.Row, error) {
	var line keyLine
	if err := json.Unmarshal(data, &line); err != nil {
		return keystore.Row{}, err
	}

	return line.row()
}

func lineOf(row *keystore.Row) keyLine {
	return keyLine{
		ID:           hex.EncodeToString(row.ID[:]),
		Tenant:       row.Address.Tenant,
		Aggregate:    row.Address.Aggregate,
		Stream:       row.Address.Stream,
		Version:      row.Version,
		RecordedTime: row.RecordedTime.UTC(),
		Subject:      row.Subject,
		WrappingKey:  row.WrappingKey,
		Wrapped:      row.Wrapped,
		ErasedAt:     row.ErasedAt.UTC(),
		ReadableIn:   row.ReadableIn,
	}
}

// row reverses lineOf.
func (l *keyLine) row() (keystore.Row, error) {
	row := keystore.Row{
		Address:      event.Address{Tenant: l.Tenant, Aggregate: l.Aggregate, Stream: l.Stream},
		Version:      l.Version,
		RecordedTime: l.RecordedTime,
		Subject:      l.Subject,
		WrappingKey:  l.WrappingKey,
		Wrapped:      l.Wrapped,
		ErasedAt:     l.ErasedAt,
		ReadableIn:   l.ReadableIn,
	}
	id, err := hex.DecodeString(l.ID)
	switch {
	case err != nil || len(id) != len(row.ID):
		return row, errors.New("the ID of the key is invalid")
	case row.IsLive() && row.IsErased():
		return row, errors.New("the key is both live and erased")
	}

	copy(row.ID[:], id)
	return row, nil
}
