package versioncheck

import (
	"encoding/json/jsontext"
	"encoding/json/v2"
	"slices"
	"strconv"
	"strings"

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
	var fields map[string]jsontext.Value
	if len(text) > 0 {
		if err := json.Unmarshal(text, &fields); err != nil {
			return nil, err
		}
	}

	doc := make(document, len(fields))
	for name, value := range fields {
		if err := value.Canonicalize(); err != nil {
			return nil, err
		}
		if string(value) != "null" {
			doc[name] = string(value)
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

// describeField returns the name of a field for a message. The fields that this package adds have spaces in their
// names, and describe themselves.
func describeField(name string) string {
	if strings.Contains(name, " ") {
		return name
	}

	return "the field " + name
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

	doc["the visibility"] = strconv.FormatBool(view != nil)
	for relation, users := range members {
		if len(users) > 0 {
			doc["the relation "+relation] = strings.Join(users, " ")
		}
	}

	return doc, nil
}
