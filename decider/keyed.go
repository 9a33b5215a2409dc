package decider

import (
	"maps"
	"slices"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/model/personal"
)

// KeyedBoundary is like [Boundary], but spreads the streams over all partitions by a partition key, so that several
// processes decide the boundary's commands. All aggregate types of the boundary need this option.
//
// The partition key is the part of a stream's ID before the first colon, or the whole ID if it has no colon (see
// event.StreamID.PartitionKey). For example, the concert "c17" and its order "c17:order-9" have the key "c17". Each
// tenant has separate keys. A key does not restrict permissions.
//
//   - A [Transaction] can use only streams with the key of its target. Otherwise, it changes nothing, and is invalid
//     with the code "outside_partition_key".
//   - [UniquePerKey] replaces [Unique].
//   - Each personal field must name its subject, because the erasure of "u-1" would miss the stream "c17:u-1".
//
// A boundary that already has events cannot get a key, not even by a migration, because the log does not show which
// streams its transactions have read.
//
// A migration can remove the key, or change the number of partitions. Keys share processes, so a backlog of commands
// for one key can delay the other keys of the same process. A custom projection still runs in one process, unless it is
// parallel.
func KeyedBoundary(name string) Option {
	return optionFunc(func(d *definition) {
		d.typ.Boundary = name
		d.typ.Keyed = true
	})
}

// UniquePerKey is like [Unique], but applies only among the streams with the same partition key. For example, a seat
// is unique among the orders of one concert. The aggregate needs a [KeyedBoundary].
func UniquePerKey(field string, options ...UniqueOption) Option {
	return uniqueOption(uniqueConstraint{isPerKey: true}, field, options)
}

// checkUniqueScopes verifies that one processor owns all streams that each unique constraint compares.
func (d *definition) checkUniqueScopes() {
	for _, field := range slices.Sorted(maps.Keys(d.unique)) {
		switch isPerKey := d.unique[field].isPerKey; {
		case isPerKey && !d.typ.Keyed:
			d.addMistake("UniquePerKey(%q) needs decider.KeyedBoundary; in another boundary, use decider.Unique", field)
		case !isPerKey && d.typ.Keyed:
			d.addMistake("Unique(%q) cannot compare the streams of different partition keys: use "+
				"decider.UniquePerKey, or keep the value in an aggregate of another boundary", field)
		case d.typ.Boundary == "":
			d.addMistake("Unique needs all streams of a tenant on one partition: add decider.Boundary")
			return
		}
	}
}

// requireNamedSubjects records a mistake for each personal field of a message whose subject is the stream.
func (d *definition) requireNamedSubjects(message protoreflect.MessageDescriptor) {
	for _, field := range personal.Fields(message) {
		if personal.SubjectOf(field) == nil {
			d.addMistake("in a KeyedBoundary, the personal field %s must name the field with its subject, as in "+
				`[(cqrsflow.v1.personal).subject = "customer"], because the erasure of u-1 would miss the stream `+
				"k1:u-1", field.FullName())
		}
	}
}
