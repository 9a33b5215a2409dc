package lists

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/base/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
)

// userSeparator joins the users of a relation, because PostgreSQL has no arrays of arrays with different lengths. It is
// not valid in an ID.
const userSeparator = ","

// columnType returns the SQL type of a relation's column.
func columnType(relation aggregates.Relation) string {
	if relation.Many {
		return "text[]"
	}

	return "text"
}

// usersOf returns the users in a relation for each row, joined by userSeparator.
func usersOf(relation aggregates.Relation, rows []*row) (joined []string, err error) {
	joined = make([]string, 0, len(rows))
	for _, r := range rows {
		users, err := r.users(relation)
		if err != nil {
			return nil, err
		}

		joined = append(joined, strings.Join(users, userSeparator))
	}

	return joined, nil
}

// users returns the row's users in a relation. It leaves out invalid IDs, because no caller can have such an ID, and
// because an index could not hold all of them.
func (r *row) users(relation aggregates.Relation) (users []string, err error) {
	if aggregates.IsDeleted(r.State) { // the application's function may not expect an empty state
		return nil, nil
	}

	err = usercode.Catch(func() error {
		users = relation.Users(r.id, r.State)
		return nil
	})
	if err != nil {
		return nil, readmodel.Reject(r.last, fmt.Errorf("the relation %q: %w", relation.Name, err))
	}

	users = slices.DeleteFunc(users, func(id string) bool { return event.CheckStreamID(id) != nil })
	slices.Sort(users) // a rebuild must result in the same row, even if the users come from a map
	return slices.Compact(users), nil
}
