package table

import "github.com/cqrsflow/cqrsflow/internal/readmodel/listing"

// Option is an option of [New] or [OfEvents]. Options name fields as in the schema or in JSON, with dots for the fields
// of nested messages: "due_at", "address.city".
type Option struct{ apply func(*listing.TableOptions) }

// Key names the fields that identify a row. They can be strings, integers, bools, enums, times and dates
// (google.type.Date), and have at most 1,000 bytes together. By default, the rows are sorted by them, in this order.
func Key(fields ...string) Option {
	return Option{func(o *listing.TableOptions) { o.Key = append(o.Key, fields...) }}
}

// SchemaVersion sets the version of the table. The default is 1. Raise it when you change the message of the rows, the
// key, the [Alphabetical] fields or a handler. The next deployment then builds new rows next to the old ones.
func SchemaVersion(n int) Option {
	return Option{func(o *listing.TableOptions) { o.SchemaVersion = n }}
}

// Index adds an index for each field, which speeds up filtering and sorting by it in a large table, and slows down the
// changes of that field. Without one, a query reads all rows unless it filters by the first field of the key.
func Index(fields ...string) Option {
	return Option{func(o *listing.TableOptions) { o.Indexed = append(o.Indexed, fields...) }}
}

// Alphabetical sorts strings as a dictionary does: adam, de Vries, Émile, Zoe. Other strings are sorted by their code
// points, as suits IDs.
func Alphabetical(fields ...string) Option {
	return Option{func(o *listing.TableOptions) { o.Alphabetical = append(o.Alphabetical, fields...) }}
}

// Relation lets policies permit single rows, as decider.Relation does for streams. field is the string that has the ID
// of the related user. With Relation("owner", "customer"), a policy can require resource.owner == principal.
func Relation(name, field string) Option {
	return Option{func(o *listing.TableOptions) { o.Relations[name] = field }}
}
