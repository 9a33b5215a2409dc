package listing

import (
	"encoding/hex"
	"fmt"
	"slices"
	"strings"
	"sync"

	"golang.org/x/text/collate"
	"golang.org/x/text/language"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/cqrsflow/cqrsflow/internal/base/bounded"
)

// collators is a pool, because a Collator is not safe for concurrent use.
var collators = sync.Pool{New: func() any { return collate.New(language.Und) }}

// maxSortKeyBytes keeps an index entry within PostgreSQL's limit. Few texts of PrefixLength need more.
const maxSortKeyBytes = 600

// AlphabeticalKey returns a text whose bytes sort as a dictionary sorts the given text: adam, de Vries, Émile, Zoe.
// The key is computed in Go, because the collations of PostgreSQL differ between servers.
func AlphabeticalKey(text string) string {
	collator := collators.Get().(*collate.Collator)
	defer collators.Put(collator)

	key := collator.KeyFromString(new(collate.Buffer), bounded.Runes(text, PrefixLength))
	return hex.EncodeToString(key[:min(len(key), maxSortKeyBytes)])
}

// OrderColumn returns the quoted name of the column with the AlphabeticalKey of an Alphabetical field. No field can
// have that name.
func (f Field) OrderColumn() string { return `"order of ` + f.Column + `"` }

// markAlphabetical marks the fields of a message that have the names, and returns them, sorted by name.
func markAlphabetical(message protoreflect.MessageDescriptor, fields []Field, names []string) ([]Field, error) {
	for _, name := range names {
		i, err := findField(message, fields, name)
		if err != nil {
			return nil, err
		}
		if i < 0 || fields[i].Kind != Text || fields[i].Repeated {
			return nil, fmt.Errorf("the field %q cannot be Alphabetical: it must be a string that is not repeated, "+
				"and in a list one of the fields of cqrsflow.List", name)
		}

		fields[i].Alphabetical = true
	}

	marked := slices.DeleteFunc(slices.Clone(fields), func(field Field) bool { return !field.Alphabetical })
	slices.SortFunc(marked, func(a, b Field) int { return strings.Compare(a.Name, b.Name) })
	return marked, nil
}

// OrderIn returns the value of the OrderColumn for the view of a stream.
func (f Field) OrderIn(view EncodedView) string {
	var text string
	f.path.eachEncoded(view, func(value string) { text = value })
	return AlphabeticalKey(text)
}
