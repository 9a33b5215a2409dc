// Package apidoc has the types in which a service describes its HTTP operations. The document of the whole API is built
// from them, so that services need not import each other.
package apidoc

// Operation is one method of one path.
type Operation struct {
	// Method is the HTTP method. Path has its variables in braces.
	Method, Path string
	// ID is unique in the document. Tag names the operation's group. Summary is one line; About has the rest, and may
	// be empty.
	ID, Tag, Summary, About string
	// Query describes the query parameters, by name.
	Query map[string]string
	// Private operations need an access token and, unless Role is empty, that role.
	Private bool
	Role    string
	// Body is an example of the JSON body, of the type that the handler reads; nil if the operation takes none.
	Body any
	// Status is that of a successful answer. Response is an example of its body, of the type that the handler writes;
	// nil if it has none. An empty ContentType means application/json.
	Status      int
	Response    any
	ContentType string
	// Problems are the codes that the operation can answer with, in addition to those that every operation can.
	Problems []string
}

// Problem is a kind of problem (RFC 9457).
type Problem struct {
	Code   string
	Status int
	// Title and Text are for people.
	Title, Text string
}
