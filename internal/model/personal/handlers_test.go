package personal_test

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// handler returns a state in the text format. get returns a field of the event.
type handler func(get func(field protoreflect.Name) string) string

// sets returns a handler whose state is a template, in which $id, $other and $name stand for the event's fields.
func sets(template string) handler {
	return func(get func(protoreflect.Name) string) string {
		return strings.NewReplacer("$id", get("id"), "$other", get("other"), "$name", get("name")).Replace(template)
	}
}

func TestCheckHandler(t *testing.T) {
	const (
		ids      = "string id = 1; string other = 2; "
		unmarked = ids + "string name = 3;"
		ofStream = ids + "string name = 3 " + ownMark + ";"
		ofID     = ids + "string name = 3 " + idMark + ";"
		list     = "message Party {" + ofID + "} repeated Party parties = 1;"
		oneof    = ids + "oneof kind { string name = 3 " + idMark + "; string company = 4; }"
		noMark   = "test.State.Event.name into test.State.name, which has no mark"
	)
	copyAll := sets(`id: "$id" name: "$name"`)
	cases := map[string]struct {
		event, state string
		handler      handler
		// want is a part of the error. It is empty if the handler is correct.
		want string
	}{
		"state without a mark": {ofID, unmarked, copyAll, noMark},
		"fix with a subject":   {ofID, unmarked, copyAll, `[(cqrsflow.v1.personal).subject = "id"]`},
		"fix for the stream":   {ofStream, unmarked, copyAll, ownMark},
		"state of the stream":  {ofID, ofStream, copyAll, "into test.State.name, which has another subject"},
		"event without a mark": {unmarked, ofID, copyAll, "Event.name, which has no mark, into the personal field"},
		"part of a text":       {ofID, unmarked, sets(`name: "Dear $name!"`), noMark},
		"first of a oneof":     {oneof, unmarked, copyAll, noMark},
		"wrong ID in a list":   {ofID, list, sets(`parties {id: "$other" name: "$name"}`), "another subject"},
		"key of a map":         {ofID, "map<string, bool> seen = 1;", sets(`seen {key: "$name"}`), "test.State.seen"},
		"uppercase copy": {
			ofID, unmarked,
			func(get func(protoreflect.Name) string) string { return `name: "` + strings.ToUpper(get("name")) + `"` },
			noMark,
		},

		"same subject":                 {ofID, ofID, copyAll, ""},
		"both of the stream":           {ofStream, ofStream, copyAll, ""},
		"list":                         {ofID, list, sets(`parties {id: "$id" name: "$name"}`), ""},
		"oneof":                        {oneof, oneof, copyAll, ""},
		"ID from another event":        {ofID, ofID, sets(`name: "$name"`), ""},
		"computed ID":                  {ofID, ofID, sets(`id: "g-$id" name: "$name"`), ""},
		"ID that can be the stream's":  {ofStream, ofID, copyAll, ""},
		"ID in a personal field":       {ofID, ofID, sets(`name: "guest $id"`), ""},
		"public text in a marked one":  {unmarked, ofStream, sets(`other: "$other" name: "$other"`), ""},
		"unmarked beside marked texts": {ofID, ofID, sets(`id: "$id" name: "$name ($other)"`), ""},
		"unmarked key of a marked number": {
			ids + "int32 age = 3 " + ownMark + ";", "map<string, int32> ages = 1 " + ownMark + ";",
			sets(`ages {key: "$other" value: 1}`), "",
		},
		"derived value": {
			ofID, unmarked,
			func(get func(protoreflect.Name) string) string {
				return `name: "` + get("name")[strings.Index(get("name"), "@")+1:] + `"`
			},
			"",
		},
		"panic": {ofID, unmarked, func(func(protoreflect.Name) string) string { panic("no such party") }, ""},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			stateType := compile(t, c.state+" message Event {"+c.event+"}")
			eventType := stateType.Messages().ByName("Event")
			err := personal.CheckHandler(dynamicpb.NewMessageType(eventType), func(e proto.Message) proto.Message {
				text := c.handler(func(name protoreflect.Name) string {
					if field := eventType.Fields().ByName(name); field != nil {
						return e.ProtoReflect().Get(field).String()
					}

					return ""
				})
				state := dynamicpb.NewMessage(stateType)
				require.NoError(t, prototext.Unmarshal([]byte(text), state))
				return state
			})
			if c.want == "" {
				require.NoError(t, err)
				return
			}

			require.ErrorContains(t, err, c.want)
		})
	}
}
