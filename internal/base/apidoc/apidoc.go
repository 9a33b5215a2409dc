// Package apidoc contains the types with which a service describes its HTTP operations. The OpenAPI document of the
// whole API is built from these descriptions, so that services need not import each other.
package apidoc

import (
	"google.golang.org/protobuf/reflect/protoreflect"
)

// Operation is one method of one path.
type Operation struct {
	// Method is the HTTP method. Path is the URL path, with variables in braces.
	Method, Path string
	// ID is unique in the document. Tag names the operation's group. Summary is one line, and About is an optional
	// longer description.
	ID, Tag, Summary, About string
	// Query describes the query parameters, by name.
	Query map[string]string
	// Private operations need an access token and, unless Role is empty, that role.
	Private bool
	Role    string
	// Body is an example of the JSON request body, with the type that the handler reads. It is nil if the operation
	// takes no body.
	Body any
	// Status is the status code of a successful response. Response is an example of the response body, with the type
	// that the handler writes, or nil if there is no body. An empty ContentType means application/json.
	Status      int
	Response    any
	ContentType string
	// Problems lists the problem codes that this operation can return, in addition to the codes that all operations can
	// return.
	Problems []string
}

// Problem is a kind of problem (RFC 9457).
type Problem struct {
	Code   string
	Status int
	// Title and Text are the human-readable name and description.
	Title, Text string
}

// OutboundTopic describes an outbound topic for the AsyncAPI document.
type OutboundTopic struct {
	// Name is the application's name for the topic, and Topic its name in Kafka. Description may be empty.
	Name, Topic, Description string
	// Messages are the types of the data of its CloudEvents, and ContentType is their encoding.
	Messages    []protoreflect.MessageDescriptor
	ContentType string
	// Tombstones and Raw report whether the topic also has records without a value, or in a custom format.
	Tombstones, Raw bool
}
