package versioncheck

import (
	"bytes"
	"encoding/json/jsontext"
	"slices"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/cqrsflow/cqrsflow/consumers/internal/lists"
	"github.com/cqrsflow/cqrsflow/consumers/projection"
	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
)

// document is the form in which states, views, rows and the documents of indexes are compared. It contains the fields
// that are not null, each as canonical JSON.
type document map[string]string

// parseDocument converts a JSON object. No text and null are empty documents.
func parseDocument(text []byte) (document, error) {
	canonical := jsontext.Value(bytes.Clone(text))
	if err := canonical.Canonicalize(); err != nil && len(text) > 0 {
		return nil, err
	}

	doc := document{}
	for name, value := range gjson.ParseBytes(canonical).ForEach {
		if value.Type != gjson.Null {
			doc[name.Str] = value.Raw
		}
	}

	return doc, nil
}

// differences returns the sorted names of the fields that differ.
func (d document) differences(other document) (names []string) {
	for name, value := range d {
		if other[name] != value {
			names = append(names, name)
		}
	}

	for name := range other {
		if d[name] == "" {
			names = append(names, name)
		}
	}

	slices.Sort(names)
	return names
}

// storedStateDocument returns the document of an encoded state.
func storedStateDocument(typ *aggregates.Type, encoded []byte) (document, error) {
	state, err := typ.Codec.DecodeState(encoded)
	if err != nil {
		return nil, err
	}

	return stateDocument(typ, state)
}

// stateDocument returns the document of a state.
func stateDocument(typ *aggregates.Type, state any) (document, error) {
	text, err := typ.Codec.JSON(state)
	if err != nil {
		return nil, err
	}

	return parseDocument(text)
}

// listDocument returns what a list stores of a state: the fields of its view, and the users in its relations.
func listDocument(typ *aggregates.Type, id event.StreamID, state any) (document, error) {
	var view []byte
	if viewed := typ.View(state); viewed != nil {
		text, err := typ.Codec.JSON(viewed)
		if err != nil {
			return nil, err
		}

		view = projection.CleanJSON(text)
	}

	members := aggregates.Members{}
	for _, relation := range typ.Relations {
		members[relation.Name] = lists.Users(relation, id, state)
	}

	return rowDocument(view, members)
}

// rowDocument is listDocument for the columns of a row. view is nil if the stream is hidden.
func rowDocument(view []byte, members aggregates.Members) (document, error) {
	doc, err := parseDocument(view)
	if err != nil {
		return nil, err
	}

	doc["(visible)"] = strconv.FormatBool(view != nil)
	for relation, users := range members {
		if len(users) > 0 {
			doc["(relation "+relation+")"] = strings.Join(users, " ")
		}
	}

	return doc, nil
}
